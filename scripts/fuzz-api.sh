#!/usr/bin/env bash
# Runs Schemathesis against the REST and GraphQL interfaces of a development node, each for a number of seconds.
# Fails on a server error, on a REST response that differs from the OpenAPI document, and on a panic.
set -euo pipefail

usage='usage: fuzz-api.sh DIRECTORY_WITH_PROGRAMS SECONDS'
programs=${1:?$usage} seconds=${2:?$usage}
hooks=$(cd "$(dirname "$0")" && pwd)/fuzz_api_hooks.py
venv=${PYRALOG_TARGET:?set by with-build}/schemathesis
if [ ! -x "$venv/bin/schemathesis" ]; then
  python3 -m venv "$venv"
  "$venv/bin/pip" install --quiet --disable-pip-version-check 'schemathesis==4.*'
fi

work=$(mktemp -d)
cd "$work"
export PYRALOG_HOME=$work/home PYTHONDONTWRITEBYTECODE=1 SCHEMATHESIS_HOOKS=$hooks
"$programs/pyralog-node" --dev --with-unused-ports >node.log 2>&1 &
node=$!
trap 'kill "$node" 2>/dev/null || true; wait; rm -rf "$work"' EXIT
url=$("$programs/pyralog" node wait | awk '/^node / { print $2 }')
"$programs/pyralog" tx put a b c --from dev-0 --wait >/dev/null
"$programs/pyralog" sql -c "CREATE TABLE a (a int PRIMARY KEY, b text)" -c "INSERT INTO a VALUES (1, 'b')" >/dev/null

# fuzz ARGUMENTS: repeats runs with new seeds until the time is over.
fuzz() {
  local end=$((SECONDS + seconds))
  while [ "$SECONDS" -lt "$end" ]; do
    "$venv/bin/schemathesis" run "$@" --max-examples 50 --suppress-health-check all --no-color >run.log 2>&1 || {
      cat run.log
      exit 1
    }
    grep -E '^ +[0-9]+ generated' run.log
  done
}
echo '== REST'
fuzz "$url/openapi.json" --checks not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance
echo '== GraphQL'
fuzz "$url/graphql" --checks no_internal_error --header "Authorization: Bearer $(cat home/admin-token)"
if grep -E 'panicked|ERROR' node.log; then exit 1; fi
"$programs/pyralog" node status >/dev/null
echo 'no server error'
