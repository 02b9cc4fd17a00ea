#!/usr/bin/env bash
# Runs pgbench alternately on Pyralog and on the PostgreSQL server that PGHOST and PGPORT select, both over TCP,
# and adds the median ratios to the benchmark history: bench-pgbench.sh [SECONDS]
#
# Run it by `make bench-pgbench`: it replaces the `pgbench_*` tables of that server. Each run takes SECONDS (10).
# PYRALOG_BENCH_BIN selects a directory with a built `pyralog`;
# PYRALOG_BENCH_COMMIT then names the commit for the history.
set -euo pipefail

seconds=${1:-10}
rounds=5
bin=${PYRALOG_BENCH_BIN:-${PYRALOG_TARGET:?set by with-build}/release}
[[ -n ${PYRALOG_BENCH_BIN-} ]] || scripts/cargo build --locked --profile bench -p pyralog-node

base=$(mktemp -d)
ours=(-h 127.0.253.1 -p 25432 -U postgres pyralog)
"$bin/pyralog-node" --role pyramid --home "$base" --with-unused-ports --set database.listen=127.0.253.1:25432 >"$base/log" 2>&1 &
server=$!
finish() {
  kill "$server" 2>/dev/null || true
  wait "$server" || true
  rm -rf "$base"
}
trap finish EXIT
for attempt in {1..100}; do
  pg_isready --quiet "${ours[@]:0:6}" && break
  ((attempt < 100)) || { cat "$base/log" >&2 && exit 1; }
  sleep 0.1
done

# measure_tps SCRIPT [CONNECTION...]: prints the transactions per second of a built-in script.
measure_tps() {
  pgbench --no-vacuum --protocol=prepared --client=8 --jobs=2 --time="$seconds" --builtin "$@" |
    awk '/^tps/ { printf "%.0f\n", $3 }'
}

printf '== Importing a million rows into Pyralog, then into PostgreSQL\n'
pgbench --initialize --quiet --scale=10 "${ours[@]}" 2>&1 | grep -o '^done in [0-9.]* s'
pgbench --initialize --quiet --scale=10 2>&1 | grep -o '^done in [0-9.]* s'
for script in select-only tpcb-like; do
  printf '\n%-12s %10s %10s %6s\n' "$script" Pyralog PostgreSQL ratio
  # The first round fills the caches, and does not count.
  for round in $(seq 0 "$rounds"); do
    pyralog_tps=$(measure_tps "$script" "${ours[@]}")
    reference=$(measure_tps "$script")
    ((round > 0)) || continue
    ratio=$(awk "BEGIN { printf \"%.2f\", $pyralog_tps / $reference }")
    printf '%-12s %10s %10s %6s\n' "round $round" "$pyralog_tps" "$reference" "$ratio"
    echo "$ratio" >>"$base/$script"
  done
  median=$(sort -n "$base/$script" | sed -n "$((rounds / 2 + 1))p")
  printf 'pgbench %s ÷ PostgreSQL\tpyralog\t%s\n' "$script" "$median" >>"$base/results"
done
echo
"$(dirname "$0")/bench_history.py" record <"$base/results"
