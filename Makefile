# Commands for development. `make` lists them.
# They write only to the cache and to `target`, except `fix`, `oracle`, `regress`, `docs`, `install` and the benchmarks.

# Each recipe is one script, which owns the build directory while it runs.
SHELL := scripts/with-build
.SHELLFLAGS := bash -eu -o pipefail -c
.ONESHELL:
.SILENT:
.DEFAULT_GOAL := help
# These compile nothing there, or must not block other builds while their servers run.
help test-tools run testnet sim chaos reproduce docs deny: private SHELL := /usr/bin/env

# For `make t` and `make check`: a crate, one of its test binaries or `lib`, and a part of the names of tests.
P :=
T :=
F :=
# Part of the long tier, such as 3/32: `make test` adds it, and `make test-long` runs only it.
SHARE :=
# `make install` puts the programs into PREFIX/bin.
PREFIX ?= $(HOME)/.local
# Arguments of the node for `make run`, of `pyralog-testnet up` for `make testnet`, and of nextest for `make t`.
FLAGS ?=
# Time for each decoder in `make fuzz` and each generator in `make fuzz-sql`, in seconds.
FUZZ_SECONDS ?= 60

# Number of two-minute runs of `make chaos` for each system, and the systems: engines, cluster or multisite.
CHAOS_SEEDS ?= 10
SYSTEMS ?=

# Scale factor of `make tpch`: 1 is about 1 GB.
TPCH_SCALE ?= 1

# Number of networks that `make sim` simulates.
SIM_SEEDS ?= 20000

ifneq ($(and $(P)$(T)$(F),$(filter test test-long,$(MAKECMDGOALS))),)
$(error this target tests all crates; for one crate or test, run `make t P=… T=… F=…`)
endif

CARGO := scripts/cargo
say = printf '\n== %s\n' "$(1)"

.PHONY: help
help: ## list all targets
	printf 'Pyralog. Targets:\n\n'
	grep -E '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sort | sed -E 's/^([a-z-]+):.*## (.*)/  \1\t\2/' | expand -t 16

.PHONY: test-tools
test-tools:
	scripts/tools.sh --tests

.PHONY: build
build: ## build all programs into target/bin
	scripts/programs.sh pyralog-node pyralog pyralog-signer pyralog-testnet
	printf '\n  export PATH="%s:$$PATH"\n\n' "$$PWD/target/bin"

.PHONY: run
run: ## build and start a network of one node with funded accounts (FLAGS="…" for the node)
	scripts/with-build scripts/programs.sh pyralog-node pyralog
	exec scripts/run.sh "$$PWD/target/bin" $(FLAGS)

.PHONY: testnet
testnet: ## build, and start four validators in the background (FLAGS="…" for `up`)
	scripts/with-build scripts/programs.sh pyralog-node pyralog pyralog-testnet
	exec scripts/testnet.sh "$$PWD/target/bin" $(FLAGS)

.PHONY: install
install: ## build the release programs, and install them in PREFIX/bin (~/.local/bin)
	scripts/install-programs.sh "$(PREFIX)/bin"

.PHONY: test
test: test-tools ## run the short tier of tests, and the lints
	scripts/test.sh short $(SHARE)

.PHONY: test-long
test-long: test-tools ## run all tests and guides at full size
	scripts/test.sh long $(SHARE)

.PHONY: t
t: test-tools ## test one crate: make t P=sql [T=queries] [F=name]
	scripts/crate.sh test "$(P)" "$(T)" $(F) $(FLAGS)

.PHONY: check
check: ## run clippy on one crate: make check P=sql
	scripts/crate.sh check "$(P)"

.PHONY: sqllogictest
sqllogictest: ## run the SQL tests of SQLite and DataFusion (downloads them from crates.io and Maven)
	scripts/sqllogictest.sh "$$PYRALOG_CACHE/sqllogictest" sqlite
	scripts/crate.sh test sql writes --run-ignored all --no-capture suite_passes

.PHONY: regress
regress: ## run PostgreSQL's regression suite, and update the compatibility page (F="…" for some files; needs Debian 12)
	scripts/programs.sh pyralog-node
	scripts/postgres-suites.sh "$$PYRALOG_CACHE/postgres-suites"
	scripts/regress.py target/bin/pyralog-node "$$PYRALOG_CACHE/postgres-suites" $(if $(F),--only $(F))

.PHONY: isolation
isolation: ## run PostgreSQL's isolation specs (downloads them from Debian)
	scripts/programs.sh pyralog-node
	scripts/postgres-suites.sh "$$PYRALOG_CACHE/postgres-suites"
	scripts/isolation.py target/bin/pyralog-node "$$PYRALOG_CACHE/postgres-suites"

.PHONY: record-chains
record-chains: ## record the chains that the tests replay again
	PYRALOG_RECORD_CHAINS="$$PWD/chain/testdata/chains" scripts/nextest.sh --workspace --tests -- \
	  $(basename $(notdir $(wildcard chain/testdata/chains/*.chain)))

.PHONY: oracle
oracle: ## record the results of PostgreSQL 15 for the SQL tests again
	$(call say,Recording (about five minutes))
	scripts/postgres.sh cluster/types/testdata/record.sh
	scripts/postgres.sh scripts/nextest.sh --workspace --test queries --test writes --test sessions --test engines -- \
		--profile one --run-ignored only --test-threads 1 record_

.PHONY: extremes
extremes: ## call every SQL function with extreme arguments on a server with 1 GB of memory (F="…" for some)
	scripts/programs.sh pyralog-node
	scripts/extremes.py target/bin/pyralog-node --only "$(F)" $(FLAGS)

.PHONY: sim
sim: ## simulate SIM_SEEDS networks with faults (20000), and the time to finality
	scripts/with-build scripts/programs.sh pyralog-testnet
	scripts/sim.sh "$$PWD/target/bin/pyralog-testnet" $(SIM_SEEDS)
	$(call say,Simulating proof of work and proof of stake)
	$(CARGO) test --locked --release -p pyralog-forks in_many_seeds -- --ignored --nocapture

.PHONY: clients
clients: ## run PostgreSQL clients against the database (needs Node.js, Java, Maven, Go)
	scripts/programs.sh pyralog-node
	scripts/clients.sh "$$PYRALOG_TARGET/debug/pyralog-node"

.PHONY: mirror
mirror: ## test copies of PostgreSQL tables, with crashes (needs PostgreSQL 15)
	scripts/crate.sh test mirror mirror --run-ignored only

.PHONY: chaos
chaos: ## run CHAOS_SEEDS chaos tests (10) of each engine, a participant, a cluster and three sites, or of SYSTEMS (needs pgbench; four hours)
	scripts/with-build scripts/programs.sh pyralog-node pyralog pyralog-testnet
	scripts/chaos.sh "$$PWD/target/bin/pyralog-testnet" "$$PWD/target/chaos" $(CHAOS_SEEDS) $(SYSTEMS)

.PHONY: links
links: ## run networks over cut, slow and lossy links and behind NAT, in network namespaces (needs root and nft; half an hour)
	scripts/programs.sh pyralog-node pyralog pyralog-testnet
	scripts/links.py target/bin

.PHONY: multisite
multisite: ## simulate multi-site replication, then write to three sites under faults for an hour
	PYRALOG_TEST_SCALE=$${PYRALOG_TEST_SCALE:-120} scripts/crate.sh test multisite lib --no-capture
	scripts/programs.sh pyralog-node pyralog pyralog-testnet
	target/bin/pyralog-testnet chaos --multisite --seconds 3600 --report target/chaos-multisite.html

.PHONY: abci
abci: ## run the ledger under CometBFT, and its kvstore and a Cosmos SDK application under our engines (needs Go)
	scripts/programs.sh pyralog-node pyralog
	scripts/abci.sh "$$PYRALOG_TARGET/debug"

.PHONY: sdk
sdk: ## test the client libraries, their examples and the web console, also in Chromium
	scripts/programs.sh pyralog-node pyralog pyralog-testnet
	scripts/sdk.sh "$$PYRALOG_TARGET/debug" all

.PHONY: lint
lint: ## check formatting, clippy and rustdoc
	scripts/lint.sh rustfmt clippy rustdoc

.PHONY: fix
fix: ## format the code, and apply the fixes of clippy
	# Clippy changes the copy. As a patch, its changes cannot overwrite an edit of the checkout.
	rsync --archive --checksum --delete "$$PYRALOG_TARGET"/{source,before}/
	$(CARGO) clippy --locked --workspace --all-targets --fix --allow-no-vcs --allow-dirty
	(cd "$$PYRALOG_TARGET" && diff -ru before source || true) | git apply --allow-empty
	cargo fmt --all

.PHONY: bench
bench: ## run the benchmarks, each compared with a reference
	scripts/bench.sh

.PHONY: tpch
tpch: ## run the TPC-H queries, and compare answers and times with DuckDB (needs Python)
	scripts/tpch.sh "$$PYRALOG_CACHE/tpch" $(TPCH_SCALE)

.PHONY: bench-network
bench-network: ## load-test a network of four processes, and compare it with CometBFT and Cosmos SDK (needs Go)
	scripts/bench-network.sh

.PHONY: bench-pgbench
bench-pgbench: ## run pgbench here and on PostgreSQL 15, alternately
	scripts/postgres.sh --tcp --durable scripts/bench-pgbench.sh

.PHONY: bench-tables
bench-tables: ## in a release build: replay the recorded chains, and search for the worst inputs of shared databases
	scripts/cargo test --locked --release -p pyralog-chain --test ledger --config=profile.release.package.pyralog-{sql,parser,prover}.opt-level=0 \
	  -- --include-ignored --nocapture --test-threads 1 replay:: golden_results worst_inputs

.PHONY: bench-cluster
bench-cluster: ## measure durable writes of three members, and compare them with etcd (needs Go)
	scripts/bench-cluster.sh

.PHONY: bench-participant
bench-participant: ## measure rates and failover of a participant with one and three members (needs psql, pgbench)
	scripts/with-build scripts/programs.sh pyralog-node pyralog pyralog-testnet
	scripts/participant.py target/bin

.PHONY: docs

docs: ## build the book into docs/book
	command -v mdbook >/dev/null || { printf '\n== Installing mdbook\n'; cargo install --locked mdbook; }
	mdbook build docs

.PHONY: package
package: ## build the release programs, and package them for Linux, Debian and containers
	scripts/console-verifier.sh "$$PYRALOG_CONSOLE_VERIFIER" --required
	scripts/package.sh

.PHONY: reproduce
reproduce: ## build the packages twice from scratch, and compare their checksums (hours)
	scripts/reproduce.sh

.PHONY: container
container: package ## build the container image, and run the tour of the README in it, and test the deployments (needs podman, helm, docker-compose)
	scripts/container.sh "$$PYRALOG_TARGET/package"

.PHONY: deny
deny: ## check the dependencies for vulnerabilities, licenses and sources
	command -v cargo-deny >/dev/null || { printf '\n== Installing cargo-deny\n'; cargo install --locked cargo-deny; }
	cargo-deny --locked check

.PHONY: fuzz
fuzz: ## fuzz every decoder for FUZZ_SECONDS each (60)
	fuzz/run.sh $(FUZZ_SECONDS)

.PHONY: fuzz-sql
fuzz-sql: ## run SQLsmith, then the checks TLP and NoREC, on both engines and PostgreSQL, for FUZZ_SECONDS each (60)
	scripts/programs.sh pyralog-node
	for mode in sqlsmith logic; do scripts/fuzz-sql.py target/bin/pyralog-node $$mode --seconds $(FUZZ_SECONDS); done

.PHONY: fuzz-tables
fuzz-tables: ## fuzz the compiled commands of shared databases for FUZZ_SECONDS (60), from FUZZ_SEED
	FUZZ_SEED=$${FUZZ_SEED:-$$(date +%s)} FUZZ_SECONDS=$(FUZZ_SECONDS) scripts/cargo test --locked -p pyralog-deps -p pyralog-chain \
	  --test ledger -- --ignored --nocapture fuzz_compiled_commands

.PHONY: fuzz-api
fuzz-api: ## fuzz REST and GraphQL with Schemathesis, five minutes each
	scripts/programs.sh pyralog-node pyralog
	scripts/fuzz-api.sh "$$PYRALOG_TARGET/debug" 300
