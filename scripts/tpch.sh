#!/usr/bin/env bash
# Runs the TPC-H queries in Pyralog and DuckDB, and compares answers and times:
# tpch.sh CACHE SCALE_FACTOR
set -euo pipefail

cache=${1:?usage: tpch.sh CACHE SCALE_FACTOR}
scale=${2:?usage: tpch.sh CACHE SCALE_FACTOR}
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT

if [[ ! -e $cache/python ]]; then
    python3 -m venv "$cache/python"
fi
"$cache/python/bin/pip" install --quiet --disable-pip-version-check duckdb==2.0.1
TPCH_SCALE=$scale TPCH_EXPORT=$home scripts/cargo bench --locked -p pyralog-session --bench tpch |
    tee "$home/times"
"$cache/python/bin/python" "$(dirname "$0")/tpch.py" "$home" "$home/times"
