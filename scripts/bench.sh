#!/usr/bin/env bash
# Runs the benchmarks that compare Pyralog with a reference in the same run, and
# writes their results as one table to the target directory.
set -euo pipefail

table=${PYRALOG_TARGET:?set by with-build}/bench-table.md
rows=$(mktemp)
trap 'rm -f "$rows"' EXIT

printf '\n== Building the benchmarks (optimized: the first time takes minutes)\n'
scripts/cargo bench --locked --workspace --bench ratios --bench replica --no-run
printf '\n== Measuring (a quarter of an hour, and 6 GB of memory for the longest proofs; close other programs)\n'
PYRALOG_BENCH_ROWS=$rows scripts/cargo bench --locked --workspace --bench ratios --bench replica --quiet

{
  printf '| what | ours | reference | ratio | range | floor | goal |\n'
  printf '|---|---|---|---|---|---|---|\n'
  cat "$rows"
} >"$table"
printf '\n'
column -t -s '|' <"$table" | sed -E '2d; s/^ +//'
printf '\nRatio: our speed ÷ speed of the reference, median of alternating rounds; 1.00 means equal speed.\n'
printf 'The table is in %s\n' "$table"

printf '\n== Simulating the time to finality\n'
scripts/cargo build --locked --quiet --profile bench -p pyralog-testnet
"$(dirname "$0")/finality-latency.sh" "$PYRALOG_TARGET/release/pyralog-testnet"

printf '\n== Measuring finality and throughput of four nodes, compared with the hardware limit\n'
PYRALOG_MEASURE=1 scripts/cargo test --locked --quiet --profile bench -p pyralog-core --lib several_nodes_are_measured -- --nocapture |
  grep -E '^(finality|throughput)'

printf '\n== Measuring the sync of a new node, compared with executing the same blocks from disk\n'
PYRALOG_MEASURE=1 scripts/cargo test --locked --quiet --profile bench -p pyralog-core --lib syncing_is_measured -- --nocapture |
  grep -E '^syncing'
