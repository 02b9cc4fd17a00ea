#!/usr/bin/env bash
# Runs a command with a new PostgreSQL 15 server, which ends with it: postgres.sh [--tcp] [--durable] COMMAND...
#
# The command reaches the server through PGHOST and PGUSER: a folder with a socket, or with `--tcp`
# 127.0.0.1 and a free port in PGPORT. Encoding and collation are those that
# recorded answers need: UTF8 and C. The server syncs its commits only with `--durable`.
set -euo pipefail

address=
port=5432
if [[ ${1-} == --tcp ]]; then
  shift
  address=127.0.0.1
  port=$(python3 -c 'import socket; s = socket.create_server(("127.0.0.1", 0)); print(s.getsockname()[1])')
fi
fsync=off
if [[ ${1-} == --durable ]]; then shift && fsync=on; fi
(($#)) || { echo 'usage: postgres.sh [--tcp] [--durable] COMMAND...' >&2; exit 2; }

# Debian keeps the programs of the server out of PATH.
programs=/usr/lib/postgresql/15/bin
[[ -x $programs/initdb ]] || "$(dirname "$0")/install.sh" postgresql-15
[[ -x $programs/initdb ]] || programs=$(dirname "$(command -v initdb)")

folder=$(mktemp -d)
# The server refuses to run as root.
as_owner=()
if ((EUID == 0)); then
  chown postgres "$folder"
  as_owner=(runuser -u postgres --)
fi
stop() {
  cd /
  "${as_owner[@]}" "$programs/pg_ctl" --pgdata="$folder/data" --mode=immediate stop >/dev/null || true
  rm -rf "$folder"
}
trap stop EXIT

cd "$folder"
"${as_owner[@]}" "$programs/initdb" --pgdata="$folder/data" --username=postgres --auth=trust \
  --locale=C --encoding=UTF8 >/dev/null
"${as_owner[@]}" "$programs/pg_ctl" --pgdata="$folder/data" --log="$folder/log" --wait start \
  --options="-k $folder -p $port -c listen_addresses='$address' -c fsync=$fsync" >/dev/null
cd "$OLDPWD"

export PGHOST=${address:-$folder} PGPORT=$port PGUSER=postgres PGDATABASE=postgres
unset PGOPTIONS PGSERVICE
found=$(psql -XAt -F ' ' -c "select current_setting('server_version_num')::int / 10000, \
  datcollate, pg_encoding_to_char(encoding) from pg_database where datname = 'postgres'")
if [[ $found != '15 C UTF8' ]]; then
  echo "expected PostgreSQL 15 with collation C and encoding UTF8, found $found" >&2
  exit 1
fi
"$@"
