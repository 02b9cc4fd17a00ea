# Commands for development. `make` lists them.
# `test` and `lint` write nothing into the checkout; `fix` does.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

# Outside the checkout, so that a fresh clone rebuilds only our own crates.
CACHE := $(HOME)/.cache/pyralog
export CARGO_TARGET_DIR ?= $(CACHE)/target
# RocksDB is compiled once for each version, not by cargo.
ifeq ($(shell uname -s),Linux)
ROCKSDB_VERSION := $(shell sed -n '/^name = "librocksdb-sys"/{n;s/.*"\(.*\)"/\1/p}' Cargo.lock)
ROCKSDB_SCRIPTS_CHECKSUM := $(firstword $(shell cat scripts/rocksdb.sh scripts/rocksdb_crc32c.cc | cksum))
export ROCKSDB_LIB_DIR ?= $(CACHE)/rocksdb-$(ROCKSDB_VERSION)-$(ROCKSDB_SCRIPTS_CHECKSUM)
export ROCKSDB_STATIC ?= 1
endif
# Proof verifier of the web console, which the node includes.
export PYRALOG_CONSOLE_VERIFIER ?= $(CARGO_TARGET_DIR)/console/verifier.js
# Arguments of the node for `make run`, and of `pyralog-testnet up` for `make testnet`.
FLAGS ?=
# Time for each decoder in `make fuzz`, in seconds.
FUZZ_SECONDS ?= 60

# SQL test suites of other projects. `make test` runs the small one, which cargo downloads.
SUITES := $(CACHE)/sqllogictest

# Minutes for which `make mirror` crashes servers under load; 0 means one crash of each.
MIRROR_MINUTES ?= 0

# Number of one-minute runs of `make cluster`.
CLUSTER_RUNS ?= 20

# Number of two-minute runs of `make chaos` for each engine.
CHAOS_SEEDS ?= 10

# Seconds for which `make gossip` writes to three sites.
GOSSIP_SECONDS ?= 3600

# Scale factor of `make tpch`: 1 is about 1 GB.
TPCH_SCALE ?= 1

# Number of networks that `make sim` simulates.
SIM_SEEDS ?= 20000

CARGO := cargo
say = @printf '\n== %s\n' "$(1)"

.PHONY: help
help: ## list all targets
	@printf 'Pyralog. Targets:\n\n'
	@grep -E '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sort | sed -E 's/^([a-z-]+):.*## (.*)/  \1\t\2/' | expand -t 16
	@printf '\nBuilds go to %s\n' "$(CARGO_TARGET_DIR)"

.PHONY: bootstrap
bootstrap: ## install missing packages on Debian and Ubuntu, or print their names
	@scripts/bootstrap.sh
	@$(if $(ROCKSDB_LIB_DIR),scripts/rocksdb.sh "$(ROCKSDB_LIB_DIR)")
	@scripts/console-verifier.sh "$(PYRALOG_CONSOLE_VERIFIER)"

.PHONY: env
env: ## print the environment in which plain cargo uses the same builds: eval "$(make env)"
	@printf 'export %s=%q\n' CARGO_TARGET_DIR "$(CARGO_TARGET_DIR)" PYRALOG_CONSOLE_VERIFIER "$(PYRALOG_CONSOLE_VERIFIER)"
	@$(if $(ROCKSDB_LIB_DIR),printf 'export %s=%q\n' ROCKSDB_LIB_DIR "$(ROCKSDB_LIB_DIR)" ROCKSDB_STATIC 1)

.PHONY: build
build: bootstrap ## build the node, the command line and the signer
	$(call say,Building the node and the command line)
	@$(CARGO) build --locked -p pyralog-node -p pyralog -p pyralog-signer
	@printf '\n  export PATH="%s:$$PATH"\n\n' "$(CARGO_TARGET_DIR)/debug"

.PHONY: run
run: bootstrap ## build and start a network of one node with funded accounts (FLAGS="…" for the node)
	$(call say,Building the node and the command line)
	@$(CARGO) build --locked -p pyralog-node -p pyralog
	@scripts/run.sh "$(CARGO_TARGET_DIR)/debug" $(FLAGS)

.PHONY: testnet
testnet: bootstrap ## build, and start four validators in the background (FLAGS="…" for `up`)
	$(call say,Building the node and the programs for test networks)
	@$(CARGO) build --locked -p pyralog-node -p pyralog -p pyralog-testnet
	@scripts/testnet.sh "$(CARGO_TARGET_DIR)/debug" $(FLAGS)

.PHONY: test
test: bootstrap lint ## run lints and all tests, as in CI
	@scripts/test-tools.sh
	@scripts/console-verifier.sh "$(PYRALOG_CONSOLE_VERIFIER)" --required
	@scripts/alerts.sh "$(CACHE)/promtool"
	$(call say,Building all tests (the first time takes longest))
	@$(CARGO) test --locked --workspace --no-run
	$(call say,Running all tests)
	@scripts/test.sh
	@scripts/sqllogictest.sh "$(SUITES)" datafusion
	@PYRALOG_SQLLOGICTEST="$(SUITES)" $(CARGO) test --locked --workspace --test writes -- --ignored datafusion_suite
	@scripts/sdk.sh "$(CARGO_TARGET_DIR)/debug" unit network
	$(call say,Everything passed)

.PHONY: sqllogictest
sqllogictest: bootstrap ## run the SQL tests of SQLite and DataFusion (downloads them from crates.io and Maven)
	@scripts/sqllogictest.sh "$(SUITES)" datafusion
	@scripts/sqllogictest.sh "$(SUITES)" sqlite
	@PYRALOG_SQLLOGICTEST="$(SUITES)" $(CARGO) test --locked --workspace --test writes -- --ignored --nocapture suite_passes

.PHONY: oracle
oracle: bootstrap ## record the results of PostgreSQL 15 for the SQL tests again
	$(call say,Building the tests)
	@$(CARGO) test --locked --workspace --test queries --test writes --test sessions --test engines --no-run
	$(call say,Recording (about five minutes))
	@scripts/postgres.sh cluster/sql/testdata/record.sh
	@scripts/postgres.sh $(CARGO) test --locked --workspace --test queries --test writes --test sessions --test engines -- --ignored --test-threads 1 record_

.PHONY: sim
sim: bootstrap ## simulate SIM_SEEDS networks with faults (20000), and the time to finality
	$(call say,Building the simulator)
	@$(CARGO) build --locked -p pyralog-testnet
	@scripts/sim.sh "$(CARGO_TARGET_DIR)/debug/pyralog-testnet" $(SIM_SEEDS)
	$(call say,Simulating proof of work and proof of stake)
	@$(CARGO) test --locked --release -p pyralog-forks in_many_seeds -- --ignored --nocapture

.PHONY: clients
clients: bootstrap ## run PostgreSQL clients against the database (needs Node.js, Java, Maven, Go)
	$(call say,Building the command line)
	@$(CARGO) build --locked -p pyralog
	@scripts/clients.sh "$(CARGO_TARGET_DIR)/debug/pyralog"

.PHONY: mirror
mirror: bootstrap ## test copies of PostgreSQL tables, with crashes for MIRROR_MINUTES (needs PostgreSQL 15)
	$(call say,Building the command line and the tests)
	@$(CARGO) build --locked -p pyralog
	@MIRROR_MINUTES=$(MIRROR_MINUTES) $(CARGO) test --locked -p pyralog-mirror -- --ignored

.PHONY: cluster
cluster: bootstrap ## check CLUSTER_RUNS histories (20) of a cluster under faults (needs pgbench)
	$(call say,Building the tests)
	@$(CARGO) test --locked --workspace --test cli --test program --no-run
	@for run in $$(seq $(CLUSTER_RUNS)); do \
		PYRALOG_SECONDS=60 PYRALOG_PGBENCH=1 $(CARGO) test --quiet --locked --workspace --test cli -- --nocapture under_faults; \
	done

.PHONY: chaos
chaos: bootstrap ## run CHAOS_SEEDS chaos tests (10) of each engine, and of a cluster (needs pgbench; four hours)
	$(call say,Building the node and the programs for test networks)
	@$(CARGO) build --locked -p pyralog-node -p pyralog -p pyralog-testnet
	@scripts/chaos.sh "$(CARGO_TARGET_DIR)/debug/pyralog-testnet" "$(CARGO_TARGET_DIR)/chaos" $(CHAOS_SEEDS)

.PHONY: gossip
gossip: bootstrap ## simulate gossip replication, then write to three sites under faults for GOSSIP_SECONDS (an hour)
	$(call say,Building the tests)
	@PYRALOG_SEEDS=20000 $(CARGO) test --locked -p pyralog-gossip --lib -- --nocapture
	@PYRALOG_SECONDS=$(GOSSIP_SECONDS) $(CARGO) test --locked --workspace --test cli -- --nocapture gossip_faults

.PHONY: abci
abci: bootstrap ## run the ledger under CometBFT, and its kvstore and a Cosmos SDK application under our engines (needs Go)
	$(call say,Building the node and the command line)
	@$(CARGO) build --locked -p pyralog-node -p pyralog
	@scripts/abci.sh "$(CARGO_TARGET_DIR)/debug"

.PHONY: sdk
sdk: bootstrap ## test the client libraries, their examples and the web console, also in Chromium
	$(call say,Building the programs)
	@$(CARGO) test --locked --workspace --test program --test cli --test zk --test guides --no-run
	@scripts/sdk.sh "$(CARGO_TARGET_DIR)/debug" all

.PHONY: lint
lint: bootstrap ## check formatting, clippy and rustdoc
	$(call say,Checking the formatting)
	@$(CARGO) fmt --all --check
	$(call say,Running clippy)
	@$(CARGO) clippy --locked --workspace --all-targets -- -D warnings
	$(call say,Checking the documentation of the code)
	@RUSTDOCFLAGS="-D warnings" $(CARGO) doc --locked --workspace --no-deps --document-private-items

.PHONY: fix
fix: ## format the code, and apply the fixes of clippy
	@$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	@$(CARGO) fmt --all

.PHONY: bench
bench: bootstrap ## run the benchmarks, each compared with a reference
	@scripts/bench.sh

.PHONY: tpch
tpch: bootstrap ## run the TPC-H queries, and compare answers and times with DuckDB (needs Python)
	@scripts/tpch.sh "$(CACHE)/tpch" $(TPCH_SCALE)

.PHONY: bench-network
bench-network: bootstrap ## load-test a network of four processes, and compare it with CometBFT and Cosmos SDK (needs Go)
	@scripts/bench-network.sh

.PHONY: bench-pgbench
bench-pgbench: bootstrap ## run pgbench here and on PostgreSQL 15, alternately
	@scripts/postgres.sh --tcp --durable scripts/bench-pgbench.sh

.PHONY: bench-cluster
bench-cluster: bootstrap ## measure durable writes of three members, and compare them with etcd (needs Go)
	@scripts/bench-cluster.sh

.PHONY: docs
docs: bootstrap ## build the book into docs/book
	@command -v mdbook >/dev/null || { printf '\n== Installing mdbook\n'; $(CARGO) install --locked mdbook; }
	@mdbook build docs

.PHONY: package
package: bootstrap ## build the release programs, and package them for Linux, Debian and containers
	@scripts/console-verifier.sh "$(PYRALOG_CONSOLE_VERIFIER)" --required
	@scripts/package.sh

.PHONY: reproduce
reproduce: bootstrap ## build the packages twice from scratch, and compare their checksums (hours)
	@scripts/reproduce.sh

.PHONY: container
container: package ## build the container image, and run the tour of the README in it (needs podman)
	@scripts/container.sh "$(CARGO_TARGET_DIR)/package"

.PHONY: deny
deny: ## check the dependencies for vulnerabilities, licenses and sources
	@command -v cargo-deny >/dev/null || { printf '\n== Installing cargo-deny\n'; $(CARGO) install --locked cargo-deny; }
	@cargo-deny --locked check

.PHONY: fuzz
fuzz: bootstrap ## fuzz every decoder for FUZZ_SECONDS each (60)
	@fuzz/run.sh $(FUZZ_SECONDS)

.PHONY: fuzz-api
fuzz-api: bootstrap ## fuzz REST and GraphQL with Schemathesis, five minutes each
	$(call say,Building the node and the command line)
	@$(CARGO) build --locked -p pyralog-node -p pyralog
	@scripts/fuzz-api.sh "$(CARGO_TARGET_DIR)/debug" 300
