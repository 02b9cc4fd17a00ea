#!/usr/bin/env bash
# Runs PostgreSQL's clients against the database: clients.sh PROGRAM [SUITE...]
#
#   psql                 its backslash commands
#   sqlalchemy, django   their own tests of dialects, queries and migrations
#   asyncpg, knex, …     programs in cluster/catalog/testdata/clients, one for each file in `expected`
#   dbeaver, grafana, metabase, pgadmin    the queries with which these tools browse a database
#
# Fails if a test fails that cluster/catalog/testdata/exceptions.txt does not list, or if one in the
# list passes.
set -euo pipefail

program=$(realpath "${1:?usage: clients.sh PROGRAM [SUITE...]}")
suites=("${@:2}")
testdata=$(realpath "$(dirname "$0")/../cluster/catalog/testdata")
if [[ ${#suites[@]} -eq 0 ]]; then
    suites=(psql sqlalchemy django)
    mapfile -t -O 3 suites < <(basename --suffix=.txt "$testdata"/clients/expected/*.txt)
fi
home=$(mktemp -d)
servers=()
trap 'kill "${servers[@]}" 2>/dev/null || true; wait; rm -rf "$home"' EXIT
export PGHOST=127.0.0.1 PGUSER=postgres PGDATABASE=pyralog PYTHONDONTWRITEBYTECODE=1

# serve NAME: starts a server with an empty database, and sets `port`.
serve() {
    : >"$home/$1.log"
    "$program" --role pyramid --home "$home/$1" --with-unused-ports >"$home/$1.log" 2>&1 &
    servers+=($!)
    until port=$(sed -n 's/.* -p \([0-9]*\) .*/\1/p' "$home/$1.log") && [[ -n $port ]]; do
        kill -0 $! || { cat "$home/$1.log"; exit 1; }
        sleep 0.1
    done
}

# Python packages of the suites, in an environment of their own.
python() {
    if [[ ! -e $home/python ]]; then
        python3 -m venv "$home/python"
        "$home/python/bin/pip" install --quiet --disable-pip-version-check \
            'SQLAlchemy==2.1.10' 'psycopg[binary]==3.3.10' 'pytest==9.2.0' 'Django==5.2.20' tblib
    fi
    "$home/python/bin/python" "$@"
}

# Writes the headings behind which `found` differs from the output of PostgreSQL 15 to `failed`.
compare() {
    python3 - "$recorded" "$home/found" >"$home/failed" <<'PYTHON'
import sys
outputs = [dict(part.split("\n", 1) for part in open(path).read().split("### ")[1:])
           for path in sys.argv[1:]]
for heading, output in outputs[0].items():
    if outputs[1].get(heading) != output:
        print(heading)
PYTHON
}

# check SUITE: compares the names in `failed` with the list of exceptions.
check() {
    sed -n "s/^$1 //p" "$testdata/exceptions.txt" | sort -u >"$home/expected"
    if diff --unchanged-line-format= --old-line-format='passes now: %L' \
        --new-line-format='fails: %L' "$home/expected" <(sort -u "$home/failed"); then
        printf '%s: as expected, with %s exceptions\n' "$1" "$(wc -l <"$home/expected")"
    else
        [[ -z $recorded ]] || diff "$recorded" "$home/found"
        return 1
    fi
}

is_failed=
for suite in "${suites[@]}"; do
    printf '== %s\n' "$suite"
    serve "$suite"
    recorded=
    case $suite in
    psql)
        recorded=$testdata/psql.out
        PGPORT=$port "$testdata/psql.sh" >"$home/found"
        compare
        ;;
    sqlalchemy)
        PGPORT=$port psql --quiet --command='CREATE SCHEMA test_schema'
        (cd "$testdata/sqlalchemy" && PYTHONPATH=. python -m pytest -q -rfE --maxfail=10000 \
            --dburi="postgresql+psycopg://postgres@127.0.0.1:$port/pyralog") >"$home/report" 2>&1 || true
        grep -E ' passed.* in ' "$home/report"
        sed -nE 's/ - .*//; s/^(FAILED|ERROR) test_suite.py:://p' "$home/report" >"$home/failed"
        ;;
    django)
        export DEFAULT_PORT=$port
        serve other
        export OTHER_PORT=$port
        if [[ ! -e $home/source ]]; then
            python -m pip download --quiet --no-binary :all: --no-deps --dest "$home" Django==5.2.20
            mkdir "$home/source"
            tar -C "$home/source" --strip-components=1 -xzf "$home"/[dD]jango-*.tar.gz
        fi
        (cd "$home/source/tests" && PYTHONPATH="..:.:$testdata/django" python runtests.py \
            --settings=own_settings --parallel=1 --noinput --keepdb basic transactions \
            select_for_update schema introspection migrations queries) >"$home/report" 2>&1 || true
        grep -E '^(Ran|OK|FAILED) ' "$home/report"
        sed -nE 's/^(FAIL|ERROR): [^ ]+ \(([^)]*)\).*/\2/p' "$home/report" >"$home/failed"
        ;;
    *)
        recorded=$testdata/clients/expected/$suite.txt
        PGPORT=$port "$testdata/clients/run.sh" "$suite" >"$home/found" 2>"$home/report" ||
            cat "$home/report"
        compare
        ;;
    esac
    check "$suite" || is_failed=1
done
[[ -z $is_failed ]]
