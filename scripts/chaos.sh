#!/usr/bin/env bash
# Runs chaos tests of two minutes: chaos.sh PROGRAM FOLDER SEEDS [SYSTEM...]
# A system is an engine, `participant`, `cluster` or `multisite`; the default is all. FOLDER gets the reports and the output of each run.
set -euo pipefail

program=${1:?usage: chaos.sh PROGRAM FOLDER SEEDS [SYSTEM...]} folder=$2 seeds=$3
shift 3
(($#)) || set -- solo tendermint pbft raft zoned pos pow pow-pos pos-pow-fallback participant cluster multisite
mkdir -p "$folder"

failures=0
for system in "$@"; do
  selection=(--engine "$system")
  [[ $system != participant && $system != cluster ]] || selection=("--$system" --pgbench)
  [[ $system != multisite ]] || selection=(--multisite)
  for seed in $(seq "$seeds"); do
    name=$folder/$system-$seed result=ok
    "$program" chaos "${selection[@]}" --seed "$seed" --report "$name.html" >"$name.txt" 2>&1 || result=FAIL
    [[ $result == ok ]] || failures=$((failures + 1))
    printf '%-4s  %s, seed %d: %s\n' "$result" "$system" "$seed" "$(grep -E '^[0-9]+ rounds' "$name.txt" || tail -n 1 "$name.txt")"
  done
done
echo "Reports are in $folder."
((failures == 0))
