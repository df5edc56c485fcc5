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
    # Import rules, which enforce the layers of docs/internals/design.md. The lists work around three depguard pitfalls:
    #   - `dir/**/*.go` does not match files directly in dir, so a rule for a directory tree needs both patterns.
    #     A pattern that matches nothing silently disables its rule.
    #   - An entry is a prefix of the import path unless it ends in `$`: a bare `math` would let math/rand in.
    #   - Only the nearest entry in sort order is compared. An entry that is a prefix of another one of the same list
    #     therefore opens a hole, and no list here has such a pair.
    # A new rule needs a planted violation in .ci/depguard-proof.
    depguard:
      rules:
        fsm-is-pure:
          list-mode: strict
          files:
            - "${base-path}/fsm/*.go"
            - "${base-path}/fsm/**/*.go"
            - "!${base-path}/fsm/logcodec/**"
            - "!${base-path}/fsm/scenario/**"
            - "!$test"
          allow:
            - bytes$
            - cmp$
            - container/heap$
            - encoding/binary$
            - errors$
            - fmt$
            - hash/fnv$
            - io$
            - iter$
            - maps$
            - math$
            - math/bits$
            - slices$
            - sort$
            - strconv$
            - strings$
            - unicode/utf8$
            - github.com/weir-project/weir/fsm/internal/
        explorer-knows-only-fsm:
          list-mode: strict
          files:
            - "${base-path}/internal/testing/explore/*.go"
            - "${base-path}/internal/testing/explore/**/*.go"
            - "!$test"
          allow:
            - cmp$
            - context$
            - encoding/binary$
            - errors$
            - flag$
            - fmt$
            - io$
            - iter$
            - maps$
            - math/bits$
            - os$
            - os/signal$
            - runtime$
            - runtime/debug$
            - slices$
            - strconv$
            - strings$
            - sync$
            - sync/atomic$
            - syscall$
            - time$
            - github.com/weir-project/weir/fence/clock$
            - github.com/weir-project/weir/fsm$
            - github.com/weir-project/weir/internal/testing/explore$
            - github.com/weir-project/weir/fsm/scenario$
        logcodec-knows-only-fsm:
          list-mode: strict
          files:
            - "${base-path}/fsm/logcodec/*.go"
            - "${base-path}/fsm/logcodec/**/*.go"
            - "!$test"
          allow:
            - bufio$
            - bytes$
            - cmp$
            - encoding/binary$
            - errors$
            - fmt$
            - hash$
            - hash/crc32$
            - hash/crc64$
            - github.com/weir-project/weir/fsm/internal/wire$
            - hash/fnv$
            - io$
            - iter$
            - maps$
            - math$
            - math/bits$
            - slices$
            - strconv$
            - strings$
            - unicode/utf8$
            - github.com/weir-project/weir/fsm$
            - github.com/weir-project/weir/fsm/logcodec/
        scenario-knows-only-fsm:
          list-mode: strict
          files:
            - "${base-path}/fsm/scenario/*.go"
            - "${base-path}/fsm/scenario/**/*.go"
            - "!$test"
          allow:
            - bufio$
            - bytes$
            - cmp$
            - encoding/hex$
            - errors$
            - fmt$
            - io$
            - iter$
            - maps$
            - math$
            - slices$
            - strconv$
            - strings$
            - text/tabwriter$
            - unicode$
            - unicode/utf8$
            - github.com/weir-project/weir/fsm$
            - github.com/weir-project/weir/fsm/internal/wording$
            - github.com/weir-project/weir/fsm/logcodec$
            - github.com/weir-project/weir/fsm/scenario/
        fence-is-pure:
          list-mode: strict
          files:
            - "${base-path}/fence/*.go"
            - "${base-path}/fence/internal/**/*.go"
            - "!$test"
          allow:
            - cmp$
            - context$
            - errors$
            - fmt$
            - iter$
            - maps$
            - math$
            - math/bits$
            - slices$
            - strconv$
            - strings$
            - sync$
            - sync/atomic$
            - time$
            - github.com/weir-project/weir/fence/clock$
            - github.com/weir-project/weir/fence/internal/
        fence-clock-reads-only-clocks:
          list-mode: strict
          files:
            - "${base-path}/fence/clock/*.go"
            - "${base-path}/fence/clock/**/*.go"
            - "!$test"
          allow:
            - cmp$
            - context$
            - errors$
            - fmt$
            - math$
            - math/bits$
            - runtime$
            - strconv$
            - sync$
            - sync/atomic$
            - time$
            - unsafe$
            - golang.org/x/sys/unix$
        sqltoken-knows-only-sql:
          list-mode: strict
          files:
            - "${base-path}/fence/sqltoken/*.go"
            - "${base-path}/fence/sqltoken/**/*.go"
            - "!$test"
          allow:
            - bytes$
            - cmp$
            - context$
            - crypto/rand$
            - database/sql$
            - database/sql/driver$
            - encoding/hex$
            - errors$
            - fmt$
            - iter$
            - maps$
            - math$
            - slices$
            - strconv$
            - strings$
            - sync$
            - sync/atomic$
            - time$
            - github.com/weir-project/weir/fence$
            - github.com/weir-project/weir/fence/clock$
            - github.com/weir-project/weir/fence/sqltoken/
        core-knows-nothing-above: # includes the tests of the pure packages
          list-mode: lax
          files:
            - "${base-path}/fsm/*.go"
            - "${base-path}/fsm/**/*.go"
            - "${base-path}/fence/*.go"
            - "${base-path}/fence/**/*.go"
          deny:
            - {pkg: github.com/hashicorp/raft, desc: fsm and fence must not depend on the adapters}
            - {pkg: google.golang.org/grpc, desc: fsm and fence must not depend on the adapters}
            - {pkg: github.com/weir-project/weir/api, desc: fsm and fence must not depend on the adapters}
            - {pkg: github.com/weir-project/weir/dispatcher, desc: fsm and fence must not depend on the adapters}
            - {pkg: github.com/weir-project/weir/raftnode, desc: fsm and fence must not depend on the adapters}
        raft-only-in-raftnode:
          list-mode: lax
          files:
            - "!${base-path}/raftnode/*.go"
            - "!${base-path}/raftnode/**/*.go"
            - "!${base-path}/cmd/**/*.go"
            - "!${base-path}/internal/testing/**"
            - "!$test"
          deny:
            - {pkg: github.com/hashicorp/raft, desc: only raftnode knows raft}
            - {pkg: go.etcd.io/bbolt, desc: only raftnode knows the store}
        raftnode-knows-no-work:
          list-mode: lax
          files:
            - "${base-path}/raftnode/*.go"
            - "${base-path}/raftnode/**/*.go"
          deny:
            - {pkg: google.golang.org/grpc, desc: raftnode does not know gRPC}
            - {pkg: github.com/weir-project/weir/api, desc: the adapters do not import each other}
            - {pkg: github.com/weir-project/weir/dispatcher, desc: raftnode does not know what a dispatcher is}
        dispatcher-knows-no-raft: # includes tests
          list-mode: lax
          files:
            - "${base-path}/dispatcher/*.go"
            - "${base-path}/dispatcher/**/*.go"
          deny:
            - {pkg: github.com/hashicorp/raft, desc: a dispatcher does not know Raft}
            - {pkg: github.com/weir-project/weir/raftnode, desc: the adapters do not import each other}
        dispatcher-links-no-driver:
          list-mode: lax
          files:
            - "${base-path}/dispatcher/*.go"
            - "${base-path}/leader/**"
            - "!$test"
          deny:
            - {pkg: database/sql, desc: sinks are packages of their own so that importing dispatcher links no driver}
            - {pkg: github.com/go-sql-driver/mysql, desc: drivers belong to dispatcher/sink/mysql}
            - {pkg: github.com/jackc/pgx, desc: drivers belong to dispatcher/sink/postgres}
            - {pkg: github.com/lib/pq, desc: drivers belong to dispatcher/sink/postgres}
            - {pkg: modernc.org/sqlite, desc: drivers belong to dispatcher/sink/sqlite}
            - {pkg: github.com/weir-project/weir/dispatcher/sink, desc: sinks import dispatcher and never the reverse}
            - {pkg: github.com/weir-project/weir/dispatcher/source, desc: sources import dispatcher and never the reverse}
            - {pkg: github.com/weir-project/weir/fence/sqltoken, desc: only SQL sinks know the token guard}
        control-knows-no-transport: # dispatcher-knows-no-raft already denies raft
          list-mode: lax
          files:
            - "${base-path}/leader/*.go"
            - "${base-path}/leader/**/*.go"
          deny:
            - {pkg: google.golang.org/grpc, desc: the leader's loop works over small interfaces}
            - {pkg: github.com/weir-project/weir/api, desc: the leader's loop works over small interfaces}
        scheduler-is-pure:
          list-mode: strict
          files:
            - "${base-path}/leader/scheduler/*.go"
            - "${base-path}/leader/scheduler/**/*.go"
            - "${base-path}/leader/policy/crashpolicy/*.go"
            - "${base-path}/leader/policy/warmup/*.go"
            - "!$test"
          allow:
            - bytes$
            - cmp$
            - container/heap$
            - errors$
            - fmt$
            - iter$
            - maps$
            - math$
            - math/bits$
            - slices$
            - sort$
            - strconv$
            - strings$
            - github.com/weir-project/weir/fsm$
            - github.com/weir-project/weir/leader/scheduler/
            - github.com/weir-project/weir/leader/policy/crashpolicy$
            - github.com/weir-project/weir/leader/policy/warmup$
        api-knows-no-raft:
          list-mode: lax
          files:
            - "${base-path}/api/*.go"
            - "${base-path}/api/**/*.go"
          deny:
            - {pkg: github.com/hashicorp/raft, desc: the API does not know Raft's internals}
            - {pkg: go.etcd.io/bbolt, desc: the API does not know Raft's store}
        base-is-below-the-core:
          list-mode: lax
          files:
            - "${base-path}/internal/base/**"
            - "!$test"
          allow:
            - github.com/weir-project/weir/internal/base/address$ # redact finds the secrets in URIs with this released parser, which imports nothing of Weir
            - github.com/weir-project/weir/fence/clock$ # it is the only package that may read a clock
            - github.com/weir-project/weir/internal/base/
          deny:
            - {pkg: github.com/weir-project/weir, desc: every layer imports these packages}
        core-and-replication-know-no-groups:
          list-mode: lax
          files:
            - "${base-path}/api/**"
            - "${base-path}/dispatcher/**"
            - "${base-path}/internal/core/**"
            - "${base-path}/internal/replication/**"
            - "${base-path}/raftnode/**"
            - "!${base-path}/api/internal/history/*.go" # the released history has the changes of a group's health
            - "!${base-path}/api/internal/render/*.go" # the released weir.v1.Group and Shard have its health
            - "!${base-path}/api/server/*.go" # the released Server serves weir.v1.Groups
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/internal/groups, desc: groups are a layer above the core and beside replication}
        internal-is-below-api: # includes tests
          list-mode: lax
          files:
            - "${base-path}/internal/*.go"
            - "${base-path}/internal/**/*.go"
            - "!${base-path}/internal/plane/*.go" # it is in the top layer
            - "!${base-path}/internal/base/position/*.go" # converts to weir.v1
            - "!${base-path}/dispatcher/changefeed/sourcestatus/*.go" # converts to weir.v1
            - "!${base-path}/dispatcher/agent/tasks/**" # an agent fetches its tasks with the client
            - "!${base-path}/internal/testing/**" # it is outside the layers
          deny:
            - {pkg: github.com/weir-project/weir/api, desc: api imports internal and never the reverse}
        shared-values-know-only-the-core:
          list-mode: lax
          files:
            - "${base-path}/dispatcher/session/*.go"
            - "${base-path}/dispatcher/schema/*.go"
            - "${base-path}/internal/base/address/*.go"
            - "${base-path}/internal/*.go"
            - "${base-path}/internal/**/*.go"
            - "!${base-path}/internal/replication/**" # it has rules of its own
            - "!${base-path}/internal/node/noderuntime/**" # it has the next rule
            - "!${base-path}/internal/plane/*.go" # it is in the top layer
            - "!${base-path}/internal/testing/**" # it is outside the layers
            - "!$test"
          allow:
            - github.com/weir-project/weir/internal/base/address$ # it is a part of the core under a released path
            - github.com/weir-project/weir/dispatcher/session$ # it is a part of the core under a released path
          deny:
            - {pkg: github.com/weir-project/weir/dispatcher, desc: every layer above the core imports these packages}
            - {pkg: github.com/weir-project/weir/internal/replication, desc: every layer above the core imports these packages}
            - {pkg: github.com/weir-project/weir/internal/node/noderuntime, desc: every layer above the core imports these packages}
            - {pkg: github.com/weir-project/weir/raftnode, desc: every layer above the core imports these packages}
        noderuntime-knows-no-workload:
          list-mode: lax
          files:
            - "${base-path}/internal/node/noderuntime/*.go"
            - "${base-path}/internal/node/noderuntime/**/*.go"
            - "!$test"
          allow:
            - github.com/weir-project/weir/dispatcher/session$
          deny:
            - {pkg: database/sql, desc: the runtime runs any kind of work through its Runner interface}
            - {pkg: github.com/weir-project/weir/dispatcher, desc: the runtime runs any kind of work through its Runner interface}
            - {pkg: github.com/weir-project/weir/internal/replication, desc: the runtime runs any kind of work through its Runner interface}
            - {pkg: github.com/weir-project/weir/raftnode, desc: the runtime runs any kind of work through its Runner interface}
        control-knows-no-node-side:
          list-mode: lax
          files:
            - "${base-path}/leader/*.go"
            - "${base-path}/leader/**/*.go"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/internal/node/noderuntime, desc: the leader and the nodes share only dispatcher/session}
        replication-knows-no-leader-side:
          list-mode: lax
          files:
            - "${base-path}/dispatcher/*.go"
            - "${base-path}/dispatcher/keycode/*.go"
            - "${base-path}/dispatcher/keycode/**/*.go"
            - "${base-path}/dispatcher/internal/cast/*.go"
            - "${base-path}/dispatcher/internal/cast/**/*.go"
            - "!$test"
          allow:
            - github.com/weir-project/weir/dispatcher/changefeed/keyformat$ # the API shares it, and may not import dispatcher
          deny:
            - {pkg: github.com/weir-project/weir/api, desc: replication imports only the node runtime and shared values}
            - {pkg: github.com/weir-project/weir/leader, desc: replication imports only the node runtime and shared values}
            - {pkg: github.com/weir-project/weir/leader/scheduler, desc: replication imports only the node runtime and shared values}
            - {pkg: github.com/weir-project/weir/internal/replication, desc: replication imports only the node runtime and shared values}
        connectors-know-no-other-adapter:
          list-mode: lax
          files:
            - "${base-path}/dispatcher/sink/*.go"
            - "${base-path}/dispatcher/sink/**/*.go"
            - "${base-path}/dispatcher/source/*.go"
            - "${base-path}/dispatcher/source/**/*.go"
            - "${base-path}/internal/replication/**/*.go"
            - "!${base-path}/dispatcher/changefeed/sourcestatus/*.go" # converts to weir.v1
            - "!${base-path}/dispatcher/agent/tasks/**" # an agent fetches its tasks with the client
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/api, desc: cmd/weir connects the adapters}
            - {pkg: github.com/weir-project/weir/leader, desc: cmd/weir connects the adapters}
            - {pkg: github.com/weir-project/weir/leader/scheduler, desc: cmd/weir connects the adapters}
            - {pkg: github.com/weir-project/weir/raftnode, desc: cmd/weir connects the adapters}
        api-knows-no-other-adapter:
          list-mode: lax
          files:
            - "${base-path}/api/*.go"
            - "${base-path}/api/**/*.go"
            - "!$test"
          deny:
            - {pkg: database/sql, desc: cmd/weir connects the adapters}
            - {pkg: github.com/weir-project/weir/dispatcher/sink, desc: cmd/weir connects the adapters}
            - {pkg: github.com/weir-project/weir/dispatcher/source, desc: cmd/weir connects the adapters}
            - {pkg: github.com/weir-project/weir/raftnode, desc: cmd/weir connects the adapters}
        api-internals-are-below-the-handlers:
          list-mode: lax
          files:
            - "${base-path}/api/internal/*.go"
            - "${base-path}/api/internal/**/*.go"
            - "!${base-path}/api/internal/apitest/*.go"
            - "!${base-path}/api/internal/apitest/**/*.go"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/api/client, desc: the server and the client import these packages}
            - {pkg: github.com/weir-project/weir/api/server, desc: the server and the client import these packages}
        plain-requests-know-no-planning:
          list-mode: lax
          files:
            - "${base-path}/internal/rpc/apierror/*.go"
            - "${base-path}/internal/rpc/apierror/**/*.go"
            - "${base-path}/internal/rpc/commands/*.go"
            - "${base-path}/internal/rpc/commands/**/*.go"
            - "${base-path}/internal/rpc/host/*.go"
            - "${base-path}/internal/rpc/host/**/*.go"
            - "${base-path}/api/internal/render/*.go"
            - "${base-path}/api/internal/render/**/*.go"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/dispatcher/coordinator/jobs, desc: a request that needs no agent touches no planning code}
            - {pkg: github.com/weir-project/weir/dispatcher/coordinator/planning, desc: a request that needs no agent touches no planning code}
            - {pkg: github.com/weir-project/weir/dispatcher/coordinator/taskboard, desc: a request that needs no agent touches no planning code}
        planning-knows-no-runner:
          list-mode: lax
          files:
            - "${base-path}/dispatcher/coordinator/planning/*.go"
            - "${base-path}/dispatcher/coordinator/planning/**/*.go"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/internal/rpc/host, desc: the local and the remote runner share the sequence}
            - {pkg: github.com/weir-project/weir/dispatcher/coordinator/jobs, desc: the local and the remote runner share the sequence}
            - {pkg: github.com/weir-project/weir/dispatcher/coordinator/taskboard, desc: the local and the remote runner share the sequence}
        handlers-plan-through-jobs:
          list-mode: lax
          files:
            - "${base-path}/api/server/*.go"
            - "${base-path}/api/server/**/*.go"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/dispatcher/coordinator/planning, desc: package jobs runs the planning sequence}
        # The released API serves changefeeds too, so a server needs the few packages of replication that only describe it. The
        # rule also covers those packages, which makes it hold for indirect imports.
        core-links-no-replication-runtime:
          list-mode: lax
          files:
            - "${base-path}/api/**"
            - "${base-path}/leader/**"
            - "${base-path}/internal/plane/**"
            - "${base-path}/dispatcher/changefeed/feeduri/**"
            - "${base-path}/dispatcher/changefeed/health/**"
            - "${base-path}/dispatcher/changefeed/inspection/**"
            - "${base-path}/dispatcher/changefeed/keyformat/**"
            - "${base-path}/dispatcher/changefeed/slotname/**"
            - "${base-path}/dispatcher/changefeed/sourcestatus/**"
            - "${base-path}/dispatcher/changefeed/tablepattern/**"
            - "${base-path}/dispatcher/changefeed/taskreason/**"
            - "!${base-path}/api/internal/apitest/*.go" # it is a test harness, and runs agents
            - "!$test"
          allow:
            - github.com/weir-project/weir/dispatcher/changefeed/feeduri$ # requests carry the URIs of sources and sinks
            - github.com/weir-project/weir/dispatcher/changefeed/health$ # control.Leader.Health and weir.v1.Changefeed return it
            - github.com/weir-project/weir/dispatcher/changefeed/inspection$ # control.Leader records the findings of inspections
            - github.com/weir-project/weir/dispatcher/changefeed/keyformat$ # responses show the keys of spans
            - github.com/weir-project/weir/dispatcher/changefeed/slotname$ # client.Client plans a changefeed's slot itself on request
            - github.com/weir-project/weir/dispatcher/changefeed/sourcestatus$ # weir.v1.Changefeed has the status of its source
            - github.com/weir-project/weir/dispatcher/changefeed/tablepattern$ # requests select tables by patterns
            - github.com/weir-project/weir/dispatcher/changefeed/taskreason$ # errors carry the reason codes of tasks
          deny:
            - {pkg: github.com/weir-project/weir/dispatcher$, desc: only agents link the replication runtime}
            - {pkg: github.com/weir-project/weir/dispatcher/keycode, desc: only agents link the replication runtime}
            - {pkg: github.com/weir-project/weir/dispatcher/schema, desc: only agents link the replication runtime}
            - {pkg: github.com/weir-project/weir/dispatcher/sink, desc: only agents link the replication runtime}
            - {pkg: github.com/weir-project/weir/dispatcher/source, desc: only agents link the replication runtime}
            - {pkg: github.com/weir-project/weir/internal/replication, desc: only agents link the replication runtime}
        # The released client can plan a changefeed without an agent, so it imports the planning. The rule covers the client and all
        # packages of api/internal that it needs.
        client-links-no-changefeed-health:
          list-mode: lax
          files:
            - "${base-path}/api/client/**"
            - "${base-path}/internal/rpc/apierror/**"
            - "${base-path}/internal/rpc/commands/**"
            - "${base-path}/api/internal/conns/**"
            - "${base-path}/internal/rpc/nodewire/**"
            - "${base-path}/internal/rpc/outcome/**"
            - "${base-path}/dispatcher/coordinator/planning/**"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/dispatcher/changefeed/health, desc: every worker links the client}
            - {pkg: github.com/weir-project/weir/dispatcher/changefeed/inspection, desc: every worker links the client}
            - {pkg: github.com/weir-project/weir/dispatcher/changefeed/keyformat, desc: every worker links the client}
            - {pkg: github.com/weir-project/weir/dispatcher/changefeed/sourcestatus, desc: every worker links the client}
        shards-import-no-replication:
          list-mode: lax
          files:
            - "${base-path}/shards/**"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/dispatcher$, desc: groups and replication share only the core}
            - {pkg: github.com/weir-project/weir/internal/base/address, desc: groups and replication share only the core}
            - {pkg: github.com/weir-project/weir/dispatcher/keycode, desc: groups and replication share only the core}
            - {pkg: github.com/weir-project/weir/dispatcher/schema, desc: groups and replication share only the core}
            - {pkg: github.com/weir-project/weir/internal/replication, desc: groups and replication share only the core}
        shards-link-no-raft-or-driver:
          list-mode: lax
          files:
            - "${base-path}/shards/*.go"
            - "${base-path}/shards/**/*.go"
            - "!${base-path}/shards/shardmysql/*.go"
            - "!${base-path}/shards/shardpgx/*.go"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/shards/shardmysql, desc: it links a driver}
            - {pkg: github.com/weir-project/weir/shards/shardpgx, desc: it links a driver}
            - {pkg: github.com/go-sql-driver/mysql, desc: an application chooses its own driver}
            - {pkg: github.com/jackc, desc: an application chooses its own driver}
            - {pkg: github.com/lib/pq, desc: an application chooses its own driver}
            - {pkg: modernc.org/sqlite, desc: an application chooses its own driver}
            - {pkg: github.com/weir-project/weir/dispatcher/sink, desc: sinks link drivers}
            - {pkg: github.com/weir-project/weir/dispatcher/source, desc: sources link drivers}
            - {pkg: github.com/weir-project/weir/raftnode, desc: an application links no Raft}
        shards-know-no-server:
          list-mode: lax
          files:
            - "${base-path}/shards/*.go"
            - "${base-path}/shards/**/*.go"
            - "!${base-path}/shards/shardstest/*.go"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/api/server, desc: only the test cluster runs a server}
            - {pkg: github.com/weir-project/weir/leader, desc: only the test cluster runs a server}
            - {pkg: github.com/weir-project/weir/leader/scheduler, desc: only the test cluster runs a server}
        shards-are-above-the-adapters:
          list-mode: lax
          files:
            - "${base-path}/api/**"
            - "${base-path}/dispatcher/**"
            - "${base-path}/internal/**"
            - "${base-path}/raftnode/**"
            - "!${base-path}/internal/testing/**"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/shards, desc: shards imports the client and the node runtime and never the reverse}
        plane-and-test-cluster-link-no-driver:
          list-mode: lax
          files:
            - "${base-path}/internal/plane/*.go"
            - "${base-path}/internal/testing/cluster/*.go"
            - "!$test"
          deny:
            - {pkg: database/sql, desc: every test that uses the test cluster would compile the drivers}
            - {pkg: github.com/go-sql-driver/mysql, desc: every test that uses the test cluster would compile the drivers}
            - {pkg: github.com/jackc, desc: every test that uses the test cluster would compile the drivers}
            - {pkg: modernc.org/sqlite, desc: every test that uses the test cluster would compile the drivers}
            - {pkg: github.com/weir-project/weir/dispatcher/sink, desc: sinks link drivers}
            - {pkg: github.com/weir-project/weir/dispatcher/source, desc: sources link drivers}
        plane-is-above-the-adapters:
          list-mode: lax
          files:
            - "!${base-path}/cmd/**/*.go"
            - "!${base-path}/internal/testing/**"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/internal/plane, desc: only the binary and the test cluster run a whole server}
        only-tests-import-testing:
          list-mode: lax
          files:
            - "!${base-path}/internal/testing/**"
            - "!${base-path}/api/internal/apitest/*.go" # the harness of the API's tests
            - "!${base-path}/internal/testing/simulate/*.go" # the runner of make sim, which the binary does not link
            - "!${base-path}/dispatcher/internal/sinktest/*.go" # the sinks' shared tests
            - "!${base-path}/raftnode/raftnodetest/*.go" # a released test harness
            - "!${base-path}/shards/shardstest/*.go" # the released harness for users' tests
            - "!${base-path}/jepsen/**" # the black-box tests
            - "!${base-path}/bench/**" # the benchmarks
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/internal/testing, desc: only tests and their helper packages import it}
        black-box-jepsen: # includes tests
          list-mode: lax
          files:
            - "${base-path}/jepsen/*.go"
            - "${base-path}/jepsen/**/*.go"
          deny:
            - {pkg: github.com/weir-project/weir/dispatcher, desc: drive the product through its public API}
            - {pkg: github.com/weir-project/weir/fence, desc: the model must not share code with the system}
            - {pkg: github.com/weir-project/weir/fsm, desc: the model must not share code with the system}
            - {pkg: github.com/weir-project/weir/raftnode, desc: drive the product through its public API}
        nobody-imports-cmd:
          list-mode: lax
          files:
            - "!${base-path}/cmd/**/*.go"
          deny:
            - {pkg: github.com/weir-project/weir/cmd, desc: cmd is the top}
        nobody-imports-jepsen:
          list-mode: lax
          files:
            - "!${base-path}/jepsen/*.go"
            - "!${base-path}/jepsen/**/*.go"
            - "!${base-path}/bench/**/*.go"
            - "!$test"
          deny:
            - {pkg: github.com/weir-project/weir/jepsen, desc: the product does not know its tests}
        tests-take-only-launchers-from-jepsen:
          list-mode: lax
          files:
            - "!${base-path}/jepsen/*.go"
            - "!${base-path}/jepsen/**/*.go"
            - "!${base-path}/bench/**/*.go"
            - "$test"
          allow:
            - github.com/weir-project/weir/jepsen/cluster$
            - github.com/weir-project/weir/jepsen/database$
          deny:
            - {pkg: github.com/weir-project/weir/jepsen, desc: tests of the product take only the launchers of processes and databases from the harness}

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
        linters: [exhaustive, funlen, gocognit, gochecknoglobals, gosec, forbidigo, noctx]
      - path: _test\.go$ # tests build short strings
        linters: [modernize]
        text: stringsbuilder
      - path: deprecated_test\.go$ # deprecated names must keep working
        linters: [staticcheck]
        text: SA1019
      - linters: [unparam] # a function literal usually has the signature that its user requires
        text: \$\d
      - path: ^(bench|cmd|jepsen|examples)/
        linters: [forbidigo, gochecknoglobals]
      - path: ^fence/clock/ # the only production package that reads clocks and creates timers
        linters: [forbidigo]
        text: take a clock or a ticker
      - path: ^(bench|cmd|jepsen)/ # these start subprocesses and use seeded, reproducible randomness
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
