#!/usr/bin/env bash
# Records what PostgreSQL 15 answers to each input in postgres/*.jsonl, in place.
#
# The first line of a file names the type. Each other line is `[rank, input, output]`, in the
# order of ORDER BY, or `[SQLSTATE, input]`. To add an input, add a line `[null, input]`.
#
# Connects like psql, by PGHOST and other variables. The database must have been created with
# `initdb --encoding=UTF8 --locale=C`.
set -euo pipefail
cd "$(dirname "$0")"

version=$(psql -XAt -c 'show server_version_num')
collation=$(psql -XAt -c 'select datcollate from pg_database where datname = current_database()')
if [[ $version != 15* || $collation != C ]]; then
    echo "expected PostgreSQL 15 with collation C, found $version with $collation" >&2
    exit 1
fi

for file in postgres/*.jsonl; do
    type=$(head -1 "$file" | sed 's/.*"type": *"\(.*\)".*/\1/')
    psql -XAtq -v type="$type" -f record.sql < "$file" > "$file.new"
    mv "$file.new" "$file"
done
