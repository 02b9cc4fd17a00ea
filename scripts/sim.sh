#!/usr/bin/env bash
# Simulates many networks and reports which faults occurred. Stops at the first
# violation and prints the command that replays it.
set -euo pipefail

testnet=${1:?usage: sim.sh PROGRAM SEEDS}
seeds=${2:?usage: sim.sh PROGRAM SEEDS}
some=$(((seeds + 9) / 10))

for engine in pbft tendermint; do
    printf '\n== %s: faults of all kinds, 4 and 7 validators\n' "$engine"
    "$testnet" sim --engine "$engine" --validators 4 --seeds "$seeds"
    "$testnet" sim --engine "$engine" --validators 7 --seeds "$some"
    printf '\n== %s: the same with ed25519 signatures\n' "$engine"
    "$testnet" sim --engine "$engine" --validators 4 --seeds "$(((some + 9) / 10))" --signatures ed25519
    printf '\n== %s: twins, two processes with the same validator key\n' "$engine"
    "$testnet" sim --engine "$engine" --validators 4 --twins 1 --seeds "$some"
    "$testnet" sim --engine "$engine" --validators 7 --twins 2 --seeds "$some"
    printf '\n== %s: complete nodes, with ledgers and disks\n' "$engine"
    "$testnet" sim --engine "$engine" --validators 1,4 --full-nodes --seeds "$(((some + 9) / 10))"
done
printf '\n== raft: crashes and faults of the network\n'
"$testnet" sim --engine raft --validators 3,5 --seeds "$seeds"
for engine in raft pow pos pow-pos pos-pow-fallback; do
    printf '\n== %s: complete nodes, with ledgers and disks\n' "$engine"
    "$testnet" sim --engine "$engine" --full-nodes --seeds "$(((some + 9) / 10))"
done
for engine in pbft tendermint raft pow pos pow-pos pos-pow-fallback; do
    printf '\n== %s: complete nodes, one of which replays and recombines messages\n' "$engine"
    "$testnet" sim --engine "$engine" --full-nodes --byzantine 1 --seeds "$(((some + 1) / 2))"
done
printf '\n== A single validator\n'
"$testnet" sim --engine solo --validators 1 --seeds "$some"
printf '\n== Time to finality, without faults and with crashed validators\n'
"$(dirname "$0")/finality-latency.sh" "$testnet"
