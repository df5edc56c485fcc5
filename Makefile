# `make` lists the targets. Three variables adjust them: PKGS selects packages, ONLY selects parts of a target, and ARGS passes further
# arguments to the program that a target runs.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
# Tests in real time must have the machine to themselves, also under `make -j`.
.NOTPARALLEL:

PKGS ?= ./...
ONLY ?=
ARGS ?=
# A script that calls make for another target must not inherit this call's selection.
unexport PKGS ONLY ARGS
MAKEOVERRIDES :=

# Go's build cache is keyed by these settings. Every target, and every build that a test starts, uses the same ones, so each package
# is compiled once. -trimpath lets other checkouts and the builds of releases share the cache too. Information for debuggers would
# take a sixth of the compiler's time; a plain `go build` still has it. `make lint` runs the analyzers that `go test` would repeat.
BUILD_FLAGS := -trimpath -gcflags=all=-dwarf=false -vet=off
export GOFLAGS := $(filter-out $(BUILD_FLAGS),$(or $(GOFLAGS),$(shell go env GOFLAGS))) $(BUILD_FLAGS)
export CGO_ENABLED := 0
# The compiler and the linker are faster with a larger heap. The programs that are tested or measured keep the default.
COMPILE := GOGC=400 go

# Tests that start weir use this binary, and so their targets depend on `build`.
export WEIR_BINARY := $(CURDIR)/bin/weir
# A binary that is built with -trimpath does not know the standard library's directory, which the tests that read source need.
export GOROOT := $(shell go env GOROOT)

TOOL := .ci/tool
# The linter caches findings by file content, with absolute paths. A finding cached by another checkout would match no exclusion.
export GOLANGCI_LINT_CACHE := $(CURDIR)/tmp/_lint-cache

# A target with alternatives has a variable TARGET.NAME for each. $(call part,DEFAULT) expands to the one that ONLY names.
part = $(or $($@.$(or $(ONLY),$(1))),$(error make $@ needs ONLY=NAME, with one of: $(sort $(patsubst $@.%,%,$(filter $@.%,$(.VARIABLES))))))

# A line that begins with ##@ names a group, and ## after a target describes it.
.PHONY: help
help:
	@awk -F ':.*## ' '/^##@ /{print (groups++ ? "\n" : "") substr($$0, 5)} /^[a-z0-9-]+:.*## /{printf "  %-14s %s\n", $$1, $$2}' $(firstword $(MAKEFILE_LIST))

##@ Everyday work

.PHONY: run
run: build ## start three servers, three agents and the shop demo locally (needs only Go and make)
	bin/weir dev --demo shop $(ARGS)

.PHONY: build
build: ## build a static bin/weir
	$(COMPILE) build -o bin/weir ./cmd/weir

.PHONY: test
test: ## run the quick tier: pure code and clusters under fake time, with no process or database
	ARGS='$(subst ','\'',$(ARGS))' .ci/test quick $(PKGS)

.PHONY: test-full
test-full: build ## run the quick tier with the race detector, then real processes and databases (ONLY=race or ONLY=real)
	ARGS='$(subst ','\'',$(ARGS))' .ci/test $(or $(ONLY),full) $(PKGS)

.PHONY: lint
lint: ## lint the Go and protobuf files (ONLY=all: also generated code, import rules, scripts, the console, Python and the site)
	PKGS='$(PKGS)' .ci/lint $(or $(ONLY),go)

.PHONY: fmt
fmt: ## run gofumpt, goimports and buf format
	$(TOOL) golangci-lint fmt
	$(TOOL) buf format --write

# Generate into a scratch directory first, so that a failure keeps the old code and obsolete files are removed.
.PHONY: generate
generate: ## generate Go and Python code and the OpenAPI document from the protobuf files, and the reference pages from the code
	rm -rf tmp/_generated
	$(TOOL) buf generate --output tmp/_generated
	rm -f api/weirv1/*.pb.go
	cp -R tmp/_generated/api .
	sdk/python/generate
	cp deploy/monitoring/alerts.yaml deploy/helm/weir/
	go run ./internal/base/errorcodes/generate
	go test ./api/server ./cmd/weir/internal/cli ./internal/metrics ./docs -run '^TestReferenceOf' -update

.PHONY: docs
docs: ## build the manual as a site in tmp/site (needs MkDocs Material; ONLY=serve: serve it on loopback)
	$(call part,site)

docs.site = mkdocs build --strict --config-file docs/site/mkdocs.yml
docs.serve = mkdocs serve --config-file docs/site/mkdocs.yml

.PHONY: databases
databases: ## install the databases that `make test-full` starts (Debian or Ubuntu, as root)
	.ci/databases

.PHONY: clean
clean: ## remove build and test output
	rm -rf bin dist tmp jepsen/store coverage.*

##@ CI and the nightly run

.PHONY: ci
ci: ## run the steps of CI: test, test-full, jepsen, upgrade, lint, compatibility and mutants (as root)
	.ci/steps $(ONLY)

.PHONY: compatibility
compatibility: build ## check the newest release's examples, protobuf API, CLI and chart against this tree; upgrade.md must name each break (ONLY=go)
	.ci/compatibility $(ONLY)

.PHONY: jepsen
jepsen: build ## run replication, a shard group and generated programs under faults for a few minutes (as root; ARGS=--help lists the longer runs)
	go run ./jepsen/cmd/jepsen $(or $(ARGS),run --workload barriers --short --time 45s --seed 1)
	$(if $(ARGS),,go run ./jepsen/cmd/jepsen shard-fencing --short --seed 1)
	$(if $(ARGS),,go run ./jepsen/cmd/jepsen shard-faults --short --seed 1 --parallel 1)

.PHONY: upgrade
upgrade: build ## upgrade a working cluster from the newest release, roll back and upgrade again (as root)
	.ci/test upgrade

.PHONY: kubernetes-test
kubernetes-test: ## take the Helm chart and workers through the guides on a one-node Kubernetes (as root; needs micromamba)
	deploy/kubernetes-test/run $(ARGS)

.PHONY: nightly
nightly: build ## run the long checks, for hours; resumes after an interruption (as root; ONLY=STEP, ARGS=--short or --status)
	.ci/nightly $(ARGS) $(ONLY)

##@ Searches for bugs

.PHONY: explore
explore: ## run bounded model checking of the state machine and its nodes, for about 20 minutes (ARGS=-short: a reduced run)
	go run ./internal/testing/explore/cmd/explore $(ARGS)

sim.schedules = GOGC=400 GODEBUG=asyncpreemptoff=1 go test ./leader -count=1 -v -timeout 0 -run '^TestSimulation$$' -runs 100000
sim.failsafe = go test ./leader -count=1 -v -timeout 0 -run '^TestSimulationOfFailsafe$$' -runs 5000
sim.clusters = go run ./internal/testing/simulate -seeds 2500
sim.worlds = go run ./internal/testing/simulate -worlds -seeds 250
sim.services = go run ./internal/testing/simulate -services -seeds 1000

.PHONY: sim
sim: ## simulate 100,000 schedules of the lease protocol (ONLY=failsafe: 5,000 in failsafe mode; ONLY=clusters: 2,500 whole clusters; ONLY=worlds: 250 worlds of shard groups; ONLY=services: 1,000 of services)
	$(call part,schedules) $(ARGS)

mutants.fsm = TestMutantsAreCaught
mutants.leases = TestLeaseMutantsAreCaught
mutants.seeded = TestSeededBugsAreFound

.PHONY: mutants
mutants: ## break rules of the state machine, and check that tests fail (ONLY=leases or ONLY=seeded; ARGS=-mutants=sample)
	go test -tags nightly ./fsm/mutants -count=1 -v -timeout 4h -run '^$(call part,fsm)$$' $(ARGS)

.PHONY: fuzz
fuzz: ## fuzz every fuzz target for FUZZTIME=30s (ONLY=DIRECTORY:TARGET)
	.ci/fuzz $(ONLY)

##@ Benchmarks and packages

bench.speed = cd bench && go run ./speed -weir ../bin/weir -etcd "$$(go tool -n server)" -docs ../docs/internals
bench.rows = cd bench && go run ./rows -weir ../bin/weir -docs ../docs/internals
bench.apply = go test ./fsm -run '^$$' -bench '^Benchmark(Move|View)$$'
bench.console = $(NODE_MODULES) && cd bench && go test -tags full,nightly ./speed -run '^$$' -bench '^BenchmarkConsole$$' -benchtime 1x
bench.hot-path = go test -tags full ./shards/internal/hotpath -run '^$$' -bench . -benchtime 1x -timeout 30m
bench.triggers = go test -tags full ./dispatcher/source/postgres -run '^$$' -bench '^BenchmarkEventTriggers$$' -benchtime 1x -timeout 20m
bench.checkpoints = go test ./shards -run '^$$' -bench '^BenchmarkCheckpoints$$' -benchtime 20x
bench.wake = go test -tags full ./examples/outbox -run '^$$' -bench '^BenchmarkWake$$' -benchtime 200x
bench.tenants = cd examples/tenants && go test -tags full . -run '^$$' -bench '^BenchmarkTenants$$' -benchtime 1x
bench.scheduler = go test ./leader/scheduler/internal/schedbench -run '^$$' -bench . -benchtime 1x -timeout 30m -seed 1
NODE_MODULES = npm ci --prefix api/console

.PHONY: bench
bench: build ## run a benchmark of docs/internals/performance.md (ONLY=hot-path, wake, tenants, checkpoints, speed, rows, apply, console, triggers or scheduler)
	$(call part) $(ARGS)

.PHONY: packages
packages: ## build .deb, .rpm, tarballs, images and SBOMs for amd64 and arm64 in dist/ (VERSION=, ARCHES=, FORMATS=, IMAGE=)
	rm -rf dist
	deploy/packages/build dist
