#!/usr/bin/env bash
# Measures a network of four validator processes on this machine: throughput, time to finality and network
# traffic, compared with the hardware limit, CometBFT and a Cosmos SDK application in the same run. Writes the
# report to the target directory, and adds the ratios to the benchmark history: bench-network.sh [SECONDS]
#
# Run it by `make bench-network`. Each load phase takes SECONDS (30).
# PYRALOG_BENCH_BIN selects a directory with a built `pyralog-node` and `pyralog-testnet`;
# PYRALOG_BENCH_COMMIT then names the commit for the history.
set -euo pipefail

scripts=$(dirname "$0")
target=${PYRALOG_TARGET:?set by with-build}
bin=${PYRALOG_BENCH_BIN:-$target/release}
tools=$target/cometbft
version=v0.38.26
seconds=${1:-30}
report=$target/bench-network.txt

base=$(mktemp -d)
finish() {
  "$bin/pyralog-testnet" down --net bench --base "$base" >/dev/null 2>&1 || true
  rm -rf "$base"
}
trap finish EXIT

say() { printf '\n== %s\n' "$1"; }

# Prints a row of the table: the name of a run and its four results.
row() { printf '%-26s %10s %10s %10s %10s\n' "$@"; }

build_references() {
  local module=github.com/cometbft/cometbft
  for program in cmd/cometbft test/loadtime/cmd/load test/loadtime/cmd/report; do
    [ -x "$tools/${program##*/}" ] || GOBIN=$tools go install "$module/$program@$version"
  done
  # The tag selects libsecp256k1, which is faster than the default implementation in Go.
  go build -C "$scripts/../testnet/abci/cosmos" -buildvcs=false -tags libsecp256k1_sdk -o "$tools/cosmos" .
}

# Runs CometBFT, and sets `cometbft_rate` to the highest rate of the tuned runs.
run_cometbft() {
  local line settings rate
  row "CometBFT $version, kvstore" 'final/s' 'p50 ms' 'p99 ms' 'received'
  while read -r settings rate; do
    line=$("$scripts/cometbft.sh" "$tools" "$settings" "$rate" "$seconds")
    # shellcheck disable=SC2086 # four results
    row "$settings, offered $rate/s" $line
    if [ "$settings" = tuned ] && ((${line%% *} > cometbft_rate)); then cometbft_rate=${line%% *}; fi
  done <<'RUNS'
default 2000
tuned 4000
tuned 6000
tuned 8000
RUNS
}

# Runs the Cosmos SDK application, and sets `cosmos_rate` to its highest rate.
run_cosmos() {
  # The load generator has accounts for 20,000 transfers.
  local rate final load_seconds=18
  printf '\n%-26s %10s\n' 'Cosmos SDK, transfers' 'final/s'
  for rate in 550 1100; do
    final=$("$scripts/cosmos.sh" "$tools/cosmos" "$rate" $((rate * load_seconds)))
    printf '%-26s %10s\n' "tuned, offered $rate/s" "$final"
    if ((final > cosmos_rate)); then cosmos_rate=$final; fi
  done
}

# Prints the ratios of a report of `load`, in the input format of bench_history.py.
ratios() {
  awk -v engine="$1" -v cometbft="$cometbft_rate" -v cosmos="$cosmos_rate" '
    function result(name, value) { printf "%s\t%s\t%.2f\n", name, engine, value }
    /^phase +offered/ { table = "rates" }
    /^phase +p50/ { table = "latencies" }
    table == "rates" && /^10 %/ { result("CPU cores at 10 % load", $9) }
    table == "latencies" && /^50 %/ { result("p99 ÷ p50 at 50 % load", $4 / $3) }
    /^highest final rate: / && cometbft { result("throughput ÷ CometBFT kvstore", $4 / cometbft) }
    /^highest final rate: / && cosmos { result("throughput ÷ Cosmos SDK", $4 / cosmos) }
    /^final rate ÷ hardware limit/ { result("throughput ÷ hardware limit", $NF) }
    /^final rate at 200 %/ { result("goodput at 200 % ÷ 100 % load", $NF) }
    /^received ÷ unique bytes at 100? %/ { result("received ÷ unique bytes at " $6 " % load", $NF) }'
}

run_pyralog() {
  local engine=$1 network=(--net bench --base "$base")
  "$bin/pyralog-testnet" up "${network[@]}" -n 4 --engine "$engine" >/dev/null
  printf '\nPyralog, %s, signed transfers\n\n' "$engine"
  "$bin/pyralog-testnet" load "${network[@]}" --levels 10,50,100,130,200 --seconds "$seconds" | tee "$base/load"
  "$bin/pyralog-testnet" check "${network[@]}"
  "$bin/pyralog-testnet" down "${network[@]}" >/dev/null
  ratios "$engine" <"$base/load" >>"$base/results"
}

if [ -z "${PYRALOG_BENCH_BIN-}" ]; then
  say 'Building the node (optimized: the first time takes half an hour)'
  scripts/cargo build --locked --profile bench -p pyralog-node -p pyralog-testnet
fi
if command -v go >/dev/null; then
  say 'Building CometBFT and the Cosmos SDK application (the first time takes minutes)'
  build_references
else
  printf 'Go is missing, so CometBFT and Cosmos SDK are skipped; install Go to compare with them\n' >&2
fi
say 'Measuring (a quarter of an hour; close other programs)'
{
  cometbft_rate=0 cosmos_rate=0
  if command -v go >/dev/null; then
    run_cometbft
    run_cosmos
  fi
  run_pyralog tendermint
  run_pyralog pbft
  echo
  "$scripts/bench_history.py" record <"$base/results"
} | tee "$report"
printf 'The report is in %s\n' "$report"
