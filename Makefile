# `make` lists the targets. Each prints what it runs; ARGS passes further arguments to those that run a program.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
# `make -j ci` keeps the order of its steps: the test totals come last.
.NOTPARALLEL:

TOOL := .ci/tool
# The linter caches findings by file content, with absolute paths. A finding cached by another checkout would match no exclusion.
export GOLANGCI_LINT_CACHE := $(CURDIR)/tmp/_lint-cache
ARGS ?=
# Packages of `make test`, `make test-full` and `make lint`.
PKGS ?= ./...
# The baseline of `make breaking`. In a linked work tree, .git is only a file.
AGAINST ?= $(shell git rev-parse --git-common-dir)\#branch=main

GENERATED := api/weirv1
OPENAPI := api/internal/gateway/openapi.json
# The underscore keeps it out of `./...`.
SCRATCH := tmp/_generated
# Where demo-soak keeps the whole output of each run.
SOAK := tmp/soak
DRIVERS := modernc.org/sqlite|github.com/jackc/pgx|github.com/lib/pq|github.com/go-sql-driver/mysql

# A line that begins with ##@ names a group, and ## after a target describes it.
.PHONY: help
help:
	@awk -F ':.*## ' '/^##@ /{print (groups++ ? "\n" : "") substr($$0, 5)} /^[a-z0-9-]+:.*## /{printf "  %-16s %s\n", $$1, $$2}' $(firstword $(MAKEFILE_LIST))

##@ Everyday work

.PHONY: run
run: ## start three servers, three agents and the shop demo locally (needs only Go and make)
	go run ./cmd/weir dev --demo shop $(ARGS)

.PHONY: build
build: ## build a static bin/weir
	CGO_ENABLED=0 go build -trimpath -o bin/weir ./cmd/weir

# The race detector needs a C compiler and the C library's headers. `make ci` requires it; `make test-full RACE=` turns it off.
RACE ?= $(shell $$(go env CC) -E -include stdlib.h - </dev/null >/dev/null 2>&1 && echo -race)

# -race also checks every unsafe pointer conversion, and the SQLite driver, translated from C, consists of them.
RACE_FLAGS := -race -gcflags=modernc.org/...=-d=checkptr=0

# The seed of the property tests; 0: random.
RAPID_SEED ?= 1

# The totals of each tier's last run.
TOTALS := tmp/_totals

# Formats the output of the `go test -json` command in $(1). $(2) names something that was left out.
report-tests = mkdir -p $(TOTALS) && \
	"$$($(TOOL) -n gotestsum)" --no-color --format pkgname --ignore-non-json-output-lines --raw-command -- $(1) | \
	.ci/summarize-skips $(2) | tee $(TOTALS)/$@

# The group of .ci/test-packages that `make test` runs.
QUICK_GROUP ?= all

# Flags such as -exec and -shuffle would turn off the test cache. The cache does not see the seed, so other seeds bypass it.
# Most of a first run is compilation, which is faster with a larger heap and without information for debuggers. The flag is in
# GOFLAGS so that the tests which build weir share the compiled packages. `make lint` runs the analyzers that `go test` would repeat.
.PHONY: test
test: export GOFLAGS += -gcflags=all=-dwarf=false
test: ## run the quick tier: every package and the demo, cached, without the race detector or database servers
	export CGO_ENABLED=0 GOGC=400 RAPID_SEED=$(RAPID_SEED); packages=$$(.ci/test-packages $(QUICK_GROUP) $(PKGS)); \
	$(call report-tests,go test -json -short -vet=off -p 4 $$packages $(if $(filter 1,$(RAPID_SEED)),,-count=1) $(ARGS))

# $(1) is a group of .ci/test-packages, and $(2) turns on the race detector. The compiler and the linker have no deadlines, so they
# get a lower priority than any test; see also .ci/run-test. They are faster with a larger heap.
full-test = set -- $$(.ci/test-packages $(1) $(PKGS)); [ $$\# = 0 ] || CGO_ENABLED=$(if $(2),1,0) RAPID_SEED=$(RAPID_SEED) \
	go test -json $(if $(2),$(RACE_FLAGS)) -p 2 "$$@" -toolexec="nice -n 15 env GOGC=400" -exec="'$(CURDIR)/.ci/run-test'" \
	-shuffle=on -count=1 -timeout 12m $(ARGS)

# Both groups have tests with deadlines, so neither gets a lower priority.
.PHONY: test-full
test-full: export NICENESS = 0
test-full: export WITH_RACE = $(call full-test,race,$(RACE))
test-full: export WITHOUT_RACE = $(call full-test,no-race)
test-full: ## run what `make test` leaves out: database and slow tests, and the race detector if gcc is installed
	$(call report-tests,.ci/overlap "$$WITH_RACE" "$$WITHOUT_RACE", \
		$(if $(RACE),,'the race detector (install packages gcc and libc6-dev)'))

.PHONY: lint
lint: ## compile, vet and lint every module and build tag; lint the protobuf files; check the import rules
	$(if $(filter ./...,$(PKGS)),.ci/lint-all,$(TOOL) golangci-lint run --allow-parallel-runners $(PKGS))
	go run ./internal/statementlint
	$(TOOL) buf lint
	$(TOOL) buf format --diff --exit-code
	deps=$$(go list -deps ./dispatcher ./dispatcher/control); \
		! grep -E '^($(DRIVERS))(/|$$)' <<<"$$deps" || { echo "importing dispatcher links a SQL driver"; exit 1; }
	! go list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | grep -F testing/synctest | grep -vF internal/oneprocessor || \
		{ echo "tests with testing/synctest have to import internal/oneprocessor, which says why"; exit 1; }

.PHONY: fmt
fmt: ## run gofumpt, goimports and buf format
	$(TOOL) golangci-lint fmt
	$(TOOL) buf format --write

# Generate into a scratch directory first, so that a failure keeps the old code and obsolete files are removed.
.PHONY: generate
generate: ## generate Go code and the OpenAPI document from the protobuf files, and docs/errors.md
	rm -rf $(SCRATCH)
	$(TOOL) buf generate --output $(SCRATCH)
	mkdir -p $(GENERATED)
	rm -f $(GENERATED)/*.pb.go
	cp $(SCRATCH)/$(GENERATED)/*.pb.go $(GENERATED)/
	cp $(SCRATCH)/$(OPENAPI) $(OPENAPI)
	go run ./internal/errorcodes/generate

.PHONY: databases
databases: ## install the databases that some tests start and are skipped without (Debian or Ubuntu, as root)
	.ci/databases

# The order matters: the cheap checks first, the tests last, so that the output ends with their totals.
# The tools are built on first use, which takes minutes; .ci/run installs prebuilt ones.
.PHONY: ci
ci: RACE := -race
ci: tidy-check check-generate lint-proof ci-overlapped ci-tests ## run all checks that a change must pass

# STEPS selects steps. ARGS takes --status, --keep, --fresh and --skip STEP; see docs/testing.md#the-nightly-run.
.PHONY: nightly
nightly: ## run the long checks that CI leaves out, for hours; resumes after an interruption (as root; STEPS=, ARGS=--status)
	.ci/nightly $(ARGS) $(STEPS)

##@ The state machine

# Minimum statement coverage of package fsm, in percent.
COVERED ?= 97.7

.PHONY: coverage
coverage: ## check statement coverage of fsm, and that scripts reach every reason code and admission table cell
	go test ./fsm -count=1 -v -run '^(TestEveryReasonIsReached|TestScenarios)$$'
	go test ./fsm ./fsm/scenario -count=1 -short -coverpkg=./fsm -coverprofile=coverage.fsm
	go tool cover -func=coverage.fsm | awk -v least=$(COVERED) ' \
		$$1 == "total:" { sub("%", "", $$3); total = $$3; next } \
		$$3 != "100.0%" { print } \
		END { printf "fsm: %s %% of statements, %s %% needed\n", total, least; exit total + 0 < least + 0 }'

.PHONY: explore
explore: ## run bounded model checking of the state machine and its nodes (31 million states, about 20 minutes)
	go run ./internal/explore/cmd/explore $(ARGS)

# The reduced run: 2 million states.
.PHONY: explore-short
explore-short:
	go run ./internal/explore/cmd/explore -short $(ARGS)

# The mutants to run: all, sample, or comma-separated words from their ids or rules.
MUTANTS ?= all

.PHONY: mutants
mutants: ## run mutation tests of the state machine: a test that names the mutated rule must fail (MUTANTS=sample: five)
	go test ./fsm/mutants -count=1 -v -timeout 120m -args -mutants.run=$(MUTANTS) $(ARGS)

.PHONY: replay
replay: ## check state hash determinism: snapshot and restore at every index, then restart real servers
	WEIR_REPLAY=full go test ./fsm/scenario -count=1 -v -timeout 20m -run '^TestReplayFromEverySnapshot$$'
	go run ./jepsen/cmd/jepsen replay $(ARGS)

.PHONY: fuzz
fuzz: ## fuzz every fuzz target for FUZZTIME=30s (ARGS=DIRECTORY:TARGET: only that one)
	.ci/fuzz $(ARGS)

##@ Simulation

# Seeds of `make sim`: FIRST=20001 continues an earlier run, and FIRST=5 SCHEDULES=1 replays one seed.
FIRST ?= 1
SCHEDULES ?= 100000
CLUSTERS ?= 2500
LEASES ?= all

.PHONY: sim
sim: sim-schedules sim-clusters ## simulate leases and fencing: 100,000 protocol schedules and 2,500 clusters (2,000 aged)

.PHONY: sim-schedules
sim-schedules: ## simulate the lease protocol deterministically (FIRST=, SCHEDULES=)
	GOGC=400 GODEBUG=asyncpreemptoff=1 go test ./dispatcher/control -count=1 -v -timeout 0 -run '^TestSimulation$$' -sim.first=$(FIRST) -sim.seeds=$(SCHEDULES)

.PHONY: sim-clusters
sim-clusters: ## simulate whole clusters on a seeded Go runtime (FIRST=, CLUSTERS=; ARGS=-h lists more)
	go run ./cmd/weir/internal/simulate -first $(FIRST) -seeds $(CLUSTERS) $(ARGS)

# The reduced run, about 2 minutes on 2 idle cores. It uses the unmodified Go runtime, to avoid rebuilding
# the standard library.
.PHONY: sim-short
sim-short:
	$(MAKE) sim-schedules FIRST=1 SCHEDULES=5000
	$(MAKE) sim-clusters FIRST=1 CLUSTERS=40 ARGS=-plain

.PHONY: sim-mutants
sim-mutants: ## mutate the lease, order and fencing rules: the simulation or a test that names the rule must fail
	go test ./fsm/mutants -count=1 -v -timeout 120m -run '^TestLeaseMutantsAreCaught$$' -args -mutants.leases=$(LEASES) $(ARGS)

##@ Real processes under faults

# The minimum duration of `make jepsen` and `make jepsen-long` (0: each workload once), and their seed: by default the commit.
JEPSEN_HOURS ?= 0
LONG_HOURS ?= 4
JEPSEN_SEED ?= $(shell printf '%d' "0x$$(git rev-parse --short=8 HEAD 2>/dev/null || echo 1)")

.PHONY: jepsen
jepsen: ## run the short Jepsen suite: each workload under faults and operator procedures, and a small pg-e2e (most faults need root)
	rm -rf jepsen/store/share
	go run ./jepsen/cmd/jepsen soak --hours $(JEPSEN_HOURS) --min-runs 1 --each 14s --seed $(JEPSEN_SEED) --dir jepsen/store/share $(ARGS)

.PHONY: jepsen-long
jepsen-long: ## run the Jepsen suite for LONG_HOURS=4 hours; resumes after an interruption
	go run ./jepsen/cmd/jepsen soak --hours $(LONG_HOURS) --seed $(JEPSEN_SEED) --dir jepsen/store/long $(ARGS)

# The number of simulated races, and how many of them must lose the leader between the two verdicts.
RACES ?= 1000
LOST ?= 300

.PHONY: admit-race
admit-race: ## race Add against Move and check that exactly one is admitted (simulated cluster, then real processes)
	go test ./cmd/weir/internal/bubble -count=1 -v -timeout 30m -run '^TestField_B01_TwoRacingAdmissions$$' -bubble.races=$(RACES) -bubble.lost=$(LOST)
	go run ./jepsen/cmd/jepsen admit-race $(ARGS)

.PHONY: kills
kills: ## kill -9 leaders, followers and owners under load and check that acknowledged requests are durable
	go run ./jepsen/cmd/jepsen kills $(ARGS)

# ARGS=--short runs 3 trials of each kind and drains 60 dispatchers.
.PHONY: failover
failover: ## measure replication stalls after kills, moves and drains against the protocol's bounds
	go run ./jepsen/cmd/jepsen failover $(ARGS)

STALL_TIME ?= 10m

.PHONY: disk-stalls
disk-stalls: build ## check that leases of 500 ms survive disk stalls of 400 ms under load, for STALL_TIME=10m (as root)
	cd bench && go run ./speed -weir ../bin/weir -stalls $(STALL_TIME) $(ARGS)

.PHONY: fence-faults
fence-faults: ## check for overlapping owners and stale writes under 200 partitions and 200 pauses (needs `make databases`)
	go run ./jepsen/cmd/jepsen fence-faults $(ARGS)

.PHONY: shard-faults
shard-faults: ## run Go workers, Python workers and `weir run` under faults for 30 minutes (as root; ARGS=--short: each fault once)
	go run ./jepsen/cmd/jepsen shard-faults $(ARGS)

.PHONY: lockout
lockout: ## keep one agent at a time from the source or the sink while it sends heartbeats (ARGS=--short: one fault instead of four)
	go run ./jepsen/cmd/jepsen lockout $(ARGS)

.PHONY: pg-e2e
pg-e2e: ## replicate pgbench and migrations under faults (ARGS=--short: reduced run; ARGS='--postgres 18')
	go run ./jepsen/cmd/jepsen pg-e2e $(ARGS)

.PHONY: replication
replication: ## run the compatibility matrix, all recorded migrations and the large inputs (needs `make databases`)
	WEIR_REPLICATION=full go test ./jepsen/internal/replication -count=1 -v -timeout 60m $(ARGS)
	go test ./dispatcher -count=1 -run RandomMigrations -migrations.seeds 20
	go test ./dispatcher/sink/mysql -count=1 -mysql

# The seeded bugs to run: all, sample, or words from their ids or levels. RESULTS records progress, so that an interrupted
# run resumes. Delete the file to start over.
BUGS ?= all
RESULTS ?= jepsen/store/seeded.json

.PHONY: seeded-bugs
seeded-bugs: ## check that cluster and process tests detect seeded bugs and pass a clean build (BUGS=processes: a subset)
	go test ./fsm/mutants -count=1 -v -timeout 240m -run '^TestSeededBugsAreFound$$' -args \
		-mutants.seeded='$(BUGS)' -mutants.results=$(RESULTS) $(ARGS)

.PHONY: demo
demo: ## run the shop demo to completion five times
	for i in 1 2 3 4 5; do echo "== demo run $$i of 5"; go run ./cmd/weir dev --demo shop --exit $(ARGS); done

.PHONY: demo-soak
demo-soak: ## run the shop demo ten times with random faults; check that tables match and each barrier is written once
	mkdir -p $(SOAK) && go build -o $(SOAK)/weir ./cmd/weir
	for i in 1 2 3 4 5 6 7 8 9 10; do \
		echo "== demo run $$i of 10"; \
		$(SOAK)/weir dev --demo shop --exit $(ARGS) >$(SOAK)/$$i.log 2>&1 || { cat $(SOAK)/$$i.log; exit 1; }; \
		sed -n '/^the replica/,/^[0-9]* write permissions/p; /^faults injected/,/smallest gap/p; /^passed:/p' $(SOAK)/$$i.log; \
	done

.PHONY: jepsen-killed
jepsen-killed: ## kill the harness at 20 random times and check that no process, mount, network, device or cgroup leaks
	go test ./jepsen/cmd/jepsen -count=1 -v -timeout 20m -run '^TestAKilledHarnessLeavesNothing$$' -killed.tries 20 -killed.within 20s

##@ Operating procedures (as root, after `make databases`)

# Operating procedures on real processes, as root and after `make databases`. Both test tiers skip these tests. Those with
# deadlines run one at a time; the others mostly wait, and run together.
OPERATE := WEIR_OPERATIONS=1 go test -count=1 -v -timeout 30m -parallel 8
OPERATIONS := ./jepsen/internal/operations $(ARGS)

.PHONY: operations
operations: grpc-client disk-full certificates ## run the tests of all operating procedures, from three-machines to operations-page (as root)
	$(OPERATE) $(OPERATIONS)

.PHONY: three-machines
three-machines: ## run examples/three-machines verbatim in network namespaces
	$(OPERATE) $(OPERATIONS) -run '^Test(ThreeMachines|ExampleTakesTenCommands)$$'

.PHONY: grpc-client
grpc-client: ## manage a PostgreSQL changefeed from a generated Python client (packages: see examples/python)
	$(OPERATE) ./cmd/weir -run '^Test(PythonClientLeavesNoSlot|CLINeedsNoDatabaseAccess)$$'

.PHONY: rolling-upgrade
rolling-upgrade: ## upgrade each release, roll back and upgrade again under 500 admissions/s
	$(OPERATE) $(OPERATIONS) -run '^TestRollingUpgrade$$'

.PHONY: old-clients
old-clients: ## run the CLI and an agent of release 6a412ac beside a shard group
	go test ./jepsen/internal/upgrade -count=1 -timeout 30m -run '^TestOldClientsBesideAGroup$$' -upgrade.old-clients $(ARGS)

.PHONY: membership
membership: ## go from 3 to 5 to 3 servers and replace each one under 500 admissions/s
	$(OPERATE) $(OPERATIONS) -run '^TestMembership$$'

.PHONY: backup-restore
backup-restore: ## back up under load, destroy the cluster and restore it twice
	$(OPERATE) $(OPERATIONS) -run '^TestRestoreTwice$$'

.PHONY: recovery
recovery: ## recover from one of three data directories
	$(OPERATE) $(OPERATIONS) -run '^TestRecoverFromOneDirectory$$'

.PHONY: disk-full
disk-full: ## fill and free the disk of the leader, a follower, and both
	$(OPERATE) ./cmd/weir -run '^TestDiskFull'

.PHONY: certificates
certificates: ## reject expired, foreign and misnamed certificates; check every role against every method
	$(OPERATE) ./internal/identity ./api/server ./raftnode ./cmd/weir/internal/serve -run 'BadCertificates|EveryRole'

.PHONY: http-checks
http-checks: ## exceed the HTTP limits under a memory cap; open a TLS server in Chromium (needs chromium and libnss3-tools)
	$(OPERATE) ./cmd/weir -run '^Test(HTTPLimitsUnderAMemoryCap|ChromiumAuthenticatesWithTLS)$$'

.PHONY: operations-page
operations-page: ## run the commands of docs/operations.md verbatim in network namespaces
	$(OPERATE) $(OPERATIONS) -run '^Test(OperationsPage|EveryCommandBlockHasAScenario)$$'

##@ Packages

.PHONY: packages
packages: ## build .deb, .rpm, tarballs and SBOMs for amd64 and arm64 in dist/ (VERSION=, ARCHES=, FORMATS=)
	rm -rf dist
	deploy/packages/build dist

# A fresh Debian, kept for later runs. The underscore keeps it out of `./...`.
DEBIAN := tmp/_debian

$(DEBIAN)/root:
	rm -rf $@.partial && mkdir -p $(DEBIAN)
	debootstrap --variant=minbase --include=systemd bookworm $@.partial >$(DEBIAN)/debootstrap.log || { tail $(DEBIAN)/debootstrap.log; exit 1; }
	mv $@.partial $@

.PHONY: packages-test systemd-test test-debs
packages-test: $(DEBIAN)/root test-debs ## install, run, upgrade and remove the .deb on a fresh Debian (as root; needs debootstrap)
	deploy/packages/test-deb $(DEBIAN)/root $(DEBIAN)/weir_0.0.{1,2}_*.deb

systemd-test: $(DEBIAN)/root test-debs ## crash, reload, upgrade and reboot the packaged units under systemd (as root; needs systemd-container too)
	deploy/packages/test-systemd $(DEBIAN)/root $(DEBIAN)/weir_0.0.{1,2}_*.deb

test-debs:
	for version in 0.0.1 0.0.2; do VERSION=$$version ARCHES=$$(go env GOHOSTARCH) FORMATS=deb deploy/packages/build $(DEBIAN); done

.PHONY: go-install-test
go-install-test: ## check that `go install` of the last commit from a Git remote works and reports a version
	deploy/packages/test-go-install

.PHONY: compose-test
compose-test: ## run the services of the compose file as processes in network namespaces (needs docker compose, but no engine)
	$(OPERATE) $(OPERATIONS) -run '^TestCompose$$' -operations.compose

##@ The console and the Python example

CONSOLE := cmd/weir/internal/console

$(CONSOLE)/node_modules: $(CONSOLE)/package-lock.json
	cd $(CONSOLE) && npm ci && touch node_modules

# The console embeds a copy of its chart library, because `go install` cannot run npm.
UPLOT_FILES := $(addprefix $(CONSOLE)/node_modules/uplot/,LICENSE dist/uPlot.esm.js dist/uPlot.min.css)

.PHONY: console-uplot
console-uplot: $(CONSOLE)/node_modules ## copy the locked version of uPlot into the console
	cp $(UPLOT_FILES) $(CONSOLE)/web/uplot

.PHONY: lint-console
lint-console: $(CONSOLE)/node_modules ## lint the console and type-check it against the protobuf API (needs Node.js 20 and npm)
	diff -q --to-file=$(CONSOLE)/web/uplot $(UPLOT_FILES) || { echo "run: make console-uplot"; exit 1; }
	go run ./$(CONSOLE)/apitypes >$(CONSOLE)/api.d.ts
	cd $(CONSOLE) && npx biome ci --error-on-warnings && npx tsc

.PHONY: console-test
console-test: $(CONSOLE)/node_modules ## work through an incident in the console, on a real cluster (needs Node.js 20, npm and chromium)
	go build -o tmp/console/weir ./cmd/weir
	WEIR=$(CURDIR)/tmp/console/weir node --test-reporter=spec $(CONSOLE)/test/incident.test.js
	node --test-reporter=spec $(CONSOLE)/test/time.test.js

.PHONY: console-postgres
console-postgres: $(CONSOLE)/node_modules ## create, chart, verify and repair a changefeed in the console (also needs PostgreSQL)
	go build -o tmp/console/weir ./cmd/weir
	WEIR=$(CURDIR)/tmp/console/weir node --test-reporter=spec $(CONSOLE)/test/postgres.test.js

.PHONY: console-incidents
console-incidents: $(CONSOLE)/node_modules ## stage incidents and follow the console's advice; ONLY=REGEXP selects some (also needs PostgreSQL)
	go build -o tmp/console/weir ./cmd/weir
	WEIR=$(CURDIR)/tmp/console/weir node --test-reporter=spec --test-name-pattern='$(or $(ONLY),.)' $(CONSOLE)/test/oncall.test.js

.PHONY: history-test
history-test: $(CONSOLE)/node_modules ## find a day-old incident after a leader change, in the console and the CLI (needs what console-test does)
	go build -o tmp/console/weir ./cmd/weir
	WEIR=$(CURDIR)/tmp/console/weir node --test-reporter=spec $(CONSOLE)/test/history.test.js

.PHONY: bench-console
bench-console: $(CONSOLE)/node_modules ## measure the console with 100,000 dispatchers (needs what console-test does)
	go build -o tmp/console/weir ./cmd/weir
	cd bench && WEIR=$(CURDIR)/tmp/console/weir go test ./speed -run '^$$' -bench '^BenchmarkConsole$$' -benchtime 1x

.PHONY: lint-python
lint-python: ## lint and type-check examples/python (needs its packages, flake8 and mypy)
	cd examples/python && ./generate && flake8 . ../../jepsen/internal/shardworker && mypy

##@ Benchmarks

.PHONY: compare-speed
compare-speed: build ## compare the control plane's speed with etcd's and update docs/performance.md (Linux; ARGS=-h lists more)
	cd bench && go test -count=1 ./internal/... && go run ./speed -weir ../bin/weir -etcd "$$(go tool -n server)" -docs ../docs $(ARGS)

.PHONY: compare-rows
compare-rows: build ## compare row replication with a PostgreSQL subscription and update docs/performance.md (needs `make databases`)
	cd bench && go run ./rows -weir ../bin/weir -docs ../docs $(ARGS)

.PHONY: compare-etcd
compare-etcd: ## count overlapping owners for Weir and for etcd elections under the same faults (as root, 12 minutes)
	cd bench && go test -count=1 ./election && go run ./election $(ARGS)

.PHONY: bench-apply
bench-apply: ## benchmark the state machine at 1,000 to 1,000,000 dispatchers (needs valgrind; ARGS=-short: reduced run)
	command -v valgrind >/dev/null || { apt-get update -qq && apt-get install -y -qq --no-install-recommends valgrind; }
	cd bench && go test -count=1 ./apply && go run ./apply $(ARGS)

.PHONY: bench-scheduler
bench-scheduler: ## compare the scheduler's quality and cost with those of release 6a412ac, in 200 seeded worlds (ARGS=-h lists more)
	mkdir -p tmp/scheduler-6a412ac
	git archive 6a412ac:dispatcher/scheduler | tar -x -C tmp/scheduler-6a412ac --exclude '*_test.go'
	go run ./internal/schedbench/testdata/compare $(ARGS)

.PHONY: bench-triggers
bench-triggers: ## measure what the event triggers cost the application's DDL (Linux; needs `make databases`)
	go test ./dispatcher/source/postgres -run '^$$' -bench '^BenchmarkEventTriggers$$' -benchtime 1x -timeout 20m

##@ Further checks, and cleanup

.PHONY: compatibility
compatibility: ## compare the Go API, the protobuf API and the CLI with every release (RELEASES=newest: only that one)
	.ci/compatibility $(RELEASES)

.PHONY: breaking
breaking: ## compare the protobuf API with AGAINST, by default branch main
	$(TOOL) buf breaking --against '$(AGAINST)'

.PHONY: tidy-check
tidy-check: ## check that go.mod and go.sum are tidy and verify the modules
	go mod tidy -diff
	go mod verify

.PHONY: check-generate
check-generate: ## check that the generated code is up to date, without changing it
	rm -rf $(SCRATCH)
	$(TOOL) buf generate --output $(SCRATCH)
	diff -ru --exclude=doc.go --exclude='*_test.go' $(GENERATED) $(SCRATCH)/$(GENERATED) || { echo "$(GENERATED) is not what api/proto generates: run make generate and commit"; exit 1; }
	diff -u $(OPENAPI) $(SCRATCH)/$(OPENAPI) || { echo "$(OPENAPI) is not what api/proto generates: run make generate and commit"; exit 1; }

.PHONY: lint-proof
lint-proof: ## check that the linter detects a violation of each import rule
	.ci/depguard-proof

.PHONY: upstream-bugs
upstream-bugs: ## reproduce open bugs in dependencies and test Weir's guards against them
	go test ./raftnode -count=1 -v -run '^(TestTrap|TestStore_that_hangs)'
	cd jepsen/upstream && go vet ./... && go test -count=1 -v ./...

.PHONY: race-all
race-all: ## run `make test-full` with the race detector in all packages that it can take, and the harness's quick tests with it
	RACE_ALL=1 $(MAKE) test-full RACE=-race
	CGO_ENABLED=1 go test $(RACE_FLAGS) -short ./jepsen/...

# The test tiers already run smaller samples of the model checker, the simulations and the replay test, and the Jepsen suite
# kills processes too.
.PHONY: ci-extended
ci-extended: ## run reduced versions of the main steps of `make nightly`; use it after a change to fsm, leases or the harness
	$(MAKE) explore-short sim-short mutants MUTANTS=sample
	$(MAKE) replay kills ARGS=--short
	$(MAKE) compatibility rolling-upgrade membership operations-page
	$(MAKE) race-all

.PHONY: nightly-test
nightly-test: ## test the runner of `make nightly` with stand-in steps
	.ci/nightly-test

.PHONY: clean
clean: ## remove build and test output
	rm -rf bin dist tmp jepsen/store coverage.*

# The remaining targets are parts of `make ci` and .ci/run.

# .ci/run starts this in the background, to use the processor time that the fault runs leave idle.
.PHONY: compile-race-tests
compile-race-tests:
	CGO_ENABLED=1 GOGC=400 go list -p 1 $(RACE_FLAGS) -export -test $$(.ci/test-packages race $(PKGS)) >/dev/null

# Real processes spend minutes waiting for leases to expire. Checks that do not depend on timing use that time.
.PHONY: ci-overlapped
ci-overlapped:
	.ci/overlap '$(MAKE) ci-processes' '$(MAKE) lint lint-python lint-console nightly-test'

# `make test-full` includes the certificate tests. Each rolling upgrade builds a release, so only the first release's runs here.
# `make ci-extended` runs the procedures that are skipped.
.PHONY: ci-processes
ci-processes:
	$(MAKE) operations --assume-old=certificates ARGS='-skip "RestoreTwice|Membership|RollingUpgrade/6a412ac|OperationsPage/^re"'
	NICENESS=0 .ci/overlap '$(MAKE) ci-faults' '$(MAKE) backup-restore'

# These run while the restored clusters of backup-restore wait for the leases of their predecessors.
.PHONY: ci-faults
ci-faults:
	$(MAKE) console-test http-checks
	$(MAKE) admit-race ARGS=--short RACES=200 LOST=60
	$(MAKE) jepsen ARGS='--clusters 2'
	go test ./jepsen/cmd/jepsen -count=1 -run KilledHarness -killed.tries 1

# `make test-full` runs every test of its packages, so the quick tier gets only the others.
.PHONY: ci-tests
ci-tests:
	$(MAKE) --no-print-directory test QUICK_GROUP=quick-only
	$(MAKE) --no-print-directory test-full
	@awk '/^DONE / { tests += $$2; if ($$5 ~ /^skipped/) skipped += $$4 } \
		END { printf "DONE %d tests, %d skipped, in make test and make test-full\n", tests, skipped }' $(TOTALS)/test $(TOTALS)/test-full
