#!/usr/bin/env bash
# Runs four tuned validators of a Cosmos SDK application on this machine, sends them signed transfers, and prints
# the number that they commit per second. At the end it stops the validators and removes their files.
set -euo pipefail

usage='usage: cosmos.sh PROGRAM RATE COUNT'
program=${1:?$usage} rate=${2:?$usage} count=${3:?$usage}
home=$(mktemp -d)
pids=()

finish() {
  for pid in "${pids[@]}"; do kill -9 "$pid" 2>/dev/null || true; done
  wait 2>/dev/null || true
  rm -rf "$home"
}
trap finish EXIT

"$program" network "$home"
for index in 0 1 2 3; do
  GOGC=200 "$program" start --home "$home/$index" --optimistic-execution --log_level error >"$home/$index.log" 2>&1 &
  pids+=($!)
  disown
done
"$program" load "$rate" "$count" || { tail -n 5 "$home"/*.log >&2 && false; }
