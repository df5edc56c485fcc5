# `make lint` runs these rules. `make lint ONLY=imports` checks that each import rule detects a violation.
version: "2"

run:
  timeout: 60m # with an empty cache, the linter first compiles every dependency, and CI gives it only idle time
  build-tags: [full, nightly] # lint the tests of every tier

linters:
  default: none
  enable:
    - containedctx
    - copyloopvar
    - depguard
    - errcheck
    - errname
    - errorlint
    - exhaustive
    - forbidigo
    - funlen
    - gochecknoglobals
    - gochecknoinits
    - gocognit
    - gocritic
    - gosec
    - govet
    - ineffassign
    - misspell
    - modernize
    - nilerr
    - noctx
    - nolintlint
    - protogetter
    - revive
    - staticcheck
    - testifylint
    - thelper
    - unconvert
    - unparam
    - unused
    - usetesting

  settings:
    thelper: # allow the conventional name t for a testing.TB
      test: {first: true, name: true, begin: false}
      tb: {first: true, name: false, begin: false}
      fuzz: {first: true, name: true, begin: false}
      benchmark: {first: true, name: true, begin: false}
    # Import rules, which enforce the tree of docs/internals/design.md. An entry is a prefix of the import path unless it ends in `$`.
    # depguard compares only the nearest entry in sort order, so no entry may be a prefix of another one in its list. A pattern that
    # matches nothing silently disables its rule, so each rule needs a planted violation in .ci/depguard-proof.
    depguard:
      rules:
        # The state machine and the scheduler have no clock, I/O, locks or randomness.
        decisions-are-pure:
          list-mode: strict
          files:
            - "${base-path}/fsm/**"
            - "${base-path}/leader/scheduler/**"
            - "!${base-path}/leader/scheduler/internal/schedbench/**" # its benchmark
            - "${base-path}/leader/policy/crashpolicy/**"
            - "${base-path}/leader/policy/warmup/**"
            - "!$test"
          allow:
            - bufio$
            - bytes$
            - cmp$
            - encoding/binary$
            - errors$
            - fmt$
            - hash$
            - hash/crc64$
            - io$
            - iter$
            - maps$
            - math$
            - math/bits$
            - slices$
            - strconv$
            - strings$
            - unicode$
            - unicode/utf8$
            - golang.org/x/text/unicode/rangetable$
            - github.com/weir-project/weir/fsm
            - github.com/weir-project/weir/leader/policy/crashpolicy$
            - github.com/weir-project/weir/leader/policy/warmup$
            - github.com/weir-project/weir/leader/scheduler
        # Users can take the lease protocol by itself.
        fence-stands-alone:
          list-mode: strict
          files:
            - "${base-path}/fence/**"
            - "!$test"
          allow:
            - $gostd
            - golang.org/x/sys/unix$
            - github.com/weir-project/weir/fence
        # The core imports only plain values from the products. The rule covers those too, so it holds for indirect imports.
        core-knows-no-product:
          list-mode: lax
          files:
            - "${base-path}/api/**"
            - "${base-path}/leader/**"
            - "${base-path}/raftnode/**"
            - "${base-path}/internal/base/**"
            - "${base-path}/internal/node/**"
            - "${base-path}/internal/rpc/**"
            - "${base-path}/dispatcher/changefeed/**"
            - "${base-path}/dispatcher/session/**"
            - "!${base-path}/api/internal/apitest/**" # a test harness, which runs agents
            - "!$test"
          allow:
            - github.com/weir-project/weir/dispatcher/changefeed/
            - github.com/weir-project/weir/dispatcher/session$
          deny:
            - {pkg: github.com/weir-project/weir/dispatcher}
            - {pkg: github.com/weir-project/weir/internal/metrics}
            - {pkg: github.com/weir-project/weir/internal/plane}
            - {pkg: github.com/weir-project/weir/shards}
        # Replication reaches a server only through the client, or through internal/rpc.
        replication-knows-no-server:
          list-mode: lax
          files:
            - "${base-path}/dispatcher/**"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/api/server}
            - {pkg: github.com/weir-project/weir/internal/plane}
            - {pkg: github.com/weir-project/weir/leader}
            - {pkg: github.com/weir-project/weir/raftnode}
            - {pkg: github.com/weir-project/weir/shards}
        # An application links neither replication nor a server.
        shards-know-no-replication:
          list-mode: lax
          files:
            - "${base-path}/shards/**"
            - "!${base-path}/shards/shardstest/**" # it runs a server for the tests of users
            - "!$test"
          allow:
            - github.com/weir-project/weir/dispatcher/session$
          deny:
            - {pkg: github.com/weir-project/weir/api/server}
            - {pkg: github.com/weir-project/weir/dispatcher}
            - {pkg: github.com/weir-project/weir/internal/plane}
            - {pkg: github.com/weir-project/weir/leader}
            - {pkg: github.com/weir-project/weir/raftnode}
        # Nor does it link the servers' side of a request. These are the packages of a worker that could reach it.
        workers-know-no-commands:
          list-mode: lax
          files:
            - "${base-path}/api/client/**"
            - "${base-path}/internal/node/**"
            - "${base-path}/internal/rpc/nodewire/**"
            - "${base-path}/internal/rpc/outcome/**"
            - "${base-path}/internal/rpc/unresolved/**"
            - "${base-path}/shards/**"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/internal/rpc/commands}
            - {pkg: github.com/weir-project/weir/internal/rpc/host}
        # A server links no worker. The rule for the core covers the packages that this one wires.
        servers-know-no-shards:
          list-mode: lax
          files:
            - "${base-path}/internal/metrics/**"
            - "${base-path}/internal/plane/**"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/shards}
        # The leader, the nodes and Raft work over small interfaces.
        protocols-know-no-transport:
          list-mode: lax
          files:
            - "${base-path}/leader/**"
            - "${base-path}/internal/node/**"
            - "${base-path}/raftnode/**"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/api}
            - {pkg: google.golang.org/grpc}
        # Only the wiring of a server knows its consensus.
        raft-stays-in-raftnode:
          list-mode: lax
          files:
            - "!${base-path}/raftnode/**"
            - "!${base-path}/cmd/**"
            - "!${base-path}/deploy/**"
            - "!${base-path}/internal/metrics/**"
            - "!${base-path}/internal/plane/**"
            - "!${base-path}/internal/testing/**"
            - "!$test"
          deny:
            - {pkg: github.com/hashicorp/raft}
            - {pkg: github.com/weir-project/weir/raftnode}
            - {pkg: go.etcd.io/bbolt}
        # Only tests and their harnesses import the fixtures.
        product-knows-no-tests:
          list-mode: lax
          files:
            - "!${base-path}/api/internal/apitest/**"
            - "!${base-path}/bench/**"
            - "!${base-path}/internal/testing/**"
            - "!${base-path}/jepsen/**"
            - "!${base-path}/shards/shardstest/**"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/internal/testing}
            - {pkg: github.com/weir-project/weir/jepsen}
        # The checkers share no code with what they check. This rule includes tests.
        jepsen-is-a-black-box:
          list-mode: lax
          files:
            - "${base-path}/jepsen/**"
          deny:
            - {pkg: github.com/weir-project/weir/dispatcher}
            - {pkg: github.com/weir-project/weir/fence}
            - {pkg: github.com/weir-project/weir/fsm}
            - {pkg: github.com/weir-project/weir/leader}
            - {pkg: github.com/weir-project/weir/raftnode}

    exhaustive:
      default-signifies-exhaustive: false

    forbidigo:
      analyze-types: true
      forbid:
        - pattern: '^time\.(Now|Since|Until|Sleep|After|AfterFunc|Tick|NewTimer|NewTicker)$'
          pkg: ^time$
          msg: take a clock or a ticker as a dependency
        - pattern: '^(fmt\.Print.*|print|println)$'
          msg: log through hclog
        - pattern: '^fsm\.Level[1-7]$'
          msg: only fsm replays the levels below MinLevel

    funlen:
      lines: 70
      statements: 45
      ignore-comments: true

    gocognit:
      min-complexity: 20

    gosec:
      excludes:
        - G115 # it cannot see a bound checked elsewhere and fires on nearly every length and id conversion
        - G304 # opening paths from flags and changefeeds is intended
        - G602 # it does not follow a length checked before the loop, and the runtime checks every index anyway

    govet:
      enable-all: true
      disable:
        - fieldalignment
        - shadow

    nolintlint:
      require-explanation: true
      require-specific: true

    revive:
      rules:
        - name: context-as-argument
        - name: early-return
        - name: error-naming
        - name: error-strings
        - name: errorf
        - name: exported
        - name: indent-error-flow
        - name: package-comments
        - name: receiver-naming
        - name: unexported-return
        - name: var-naming

    testifylint:
      enable-all: true

  exclusions:
    generated: strict
    rules:
      - path: (_test\.go$|^dispatcher/internal/sinktest/|^internal/testing/(cluster|process)/)
        linters: [exhaustive, funlen, gocognit, gochecknoglobals, gosec, noctx]
      - path: (_test\.go$|^dispatcher/internal/sinktest/|^internal/testing/(cluster|process)/)
        linters: [forbidigo]
        text: take a clock or a ticker|log through hclog
      - path: ^fsm/
        linters: [forbidigo]
        text: below MinLevel
      - path: _test\.go$ # tests build short strings
        linters: [modernize]
        text: stringsbuilder
      - linters: [unparam] # a function literal usually has the signature that its user requires
        text: \$\d
      - path: ^(bench|cmd|deploy|jepsen|examples|api/console|shards/conformance|internal/metrics|internal/testing/simulate)/
        linters: [gochecknoglobals]
      - path: ^(bench|cmd|deploy|jepsen|examples|api/console|shards/conformance|internal/metrics|internal/testing/simulate)/
        linters: [forbidigo]
        text: take a clock or a ticker|log through hclog
      - path: ^fence/clock/ # the only production package that reads clocks and creates timers
        linters: [forbidigo]
        text: take a clock or a ticker
      - path: ^(bench|cmd|jepsen|shards/conformance|internal/testing/simulate)/ # these start subprocesses and use seeded, reproducible randomness
        linters: [gosec]
        text: G(204|404)
      - linters: [revive] # the comment of an enum constant need not start with its name
        text: comment on exported const \w+ should be of the form

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
  # With one finding per line, a style finding could hide an import violation.
  uniq-by-line: false

formatters:
  enable:
    - gofumpt
    - goimports
  settings:
    gofumpt:
      extra-rules: false
    goimports:
      local-prefixes:
        - github.com/weir-project/weir
  exclusions:
    generated: strict
