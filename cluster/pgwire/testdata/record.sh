#!/usr/bin/env bash
# Records the binary format of PostgreSQL 15 for all values of the test data of `cluster/types`.
#
# Each line of binary.jsonl is `[type, text format, hexadecimal binary format]`. Connects like
# psql, by PGHOST and other variables. The database must have the encoding UTF8.
set -euo pipefail
cd "$(dirname "$0")"

for file in ../../types/testdata/postgres/*.jsonl; do
    type=$(head -1 "$file" | sed 's/.*"type": *"\(.*\)".*/\1/')
    case $type in
        # Other files have the same types without modifiers; enums have no fixed OID.
        numeric\(* | varchar\(* | time\(* | timestamp\(* | timestamptz\(* | mood*) continue ;;
    esac
    psql -XAtq -v type="$type" -f record.sql < "$file"
done > binary.jsonl
