#!/usr/bin/env bash
# Tests the client libraries: scripts/with-build scripts/sdk.sh BIN_DIR [unit|network|browser|console|all]...
#
#   unit      generated code, formatting, types, test vectors; needs no programs
#   network   Node and Python against real nodes and a malicious proxy, and the code of the guide
#   browser   the TypeScript tests and the examples in Chromium
#   console   the web console of the node in Chromium
#
# BIN_DIR has pyralog and pyralog-node. Works on a copy, and writes nothing into the checkout.
set -euo pipefail

PYRALOG_BIN=$(realpath "${1:?usage: sdk.sh BIN_DIR [unit|network|browser|console|all]...}")
PYRALOG_SOURCE=$(realpath "$(dirname "$0")/..")
export PYRALOG_BIN PYRALOG_SOURCE PYTHONDONTWRITEBYTECODE=1
suites=("${@:2}")
[[ ${suites[*]:-all} != all ]] || suites=(unit network browser console)

work=${PYRALOG_TARGET:?set by with-build}/sdk
mkdir -p "$work"
cd "$work"
rm -rf typescript python tests examples screenshots
tar -C "$PYRALOG_SOURCE/sdk" --exclude={node_modules,dist,__pycache__,anchor.json} -c . | tar -x

if ! cmp -s package-lock.json node_modules/.installed; then
    npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
    cp package-lock.json node_modules/.installed
fi
if ! cmp -s python/requirements.txt venv/.installed; then
    python3 -m venv --clear venv
    venv/bin/pip install --quiet --disable-pip-version-check -r python/requirements.txt
    cp python/requirements.txt venv/.installed
fi
PATH=$PWD/venv/bin:$PWD/node_modules/.bin:$PATH
pip install --quiet --disable-pip-version-check --no-index --no-build-isolation './python[range]'
tsc -p typescript

for suite in "${suites[@]}"; do
    printf '== SDK: %s\n' "$suite"
    case $suite in
    unit)
        python "$PYRALOG_SOURCE/sdk/generate.py" --check
        prettier --log-level=warn --check typescript/{src,test} tests examples '!**/generated'
        prettier --log-level=warn --check --print-width 120 "$PYRALOG_SOURCE"/node/console/*.{js,css,html}
        ruff check --quiet --config python/pyproject.toml python generate.py
        ruff format --quiet --check --config python/pyproject.toml python generate.py
        mypy --strict --no-error-summary python/src
        node --test-reporter=spec typescript/test/run.js node unit
        pytest -q python/tests/test_unit.py
        ;;
    network)
        node tests/with-networks.js \
            'node --test-reporter=spec typescript/test/run.js node network' \
            'pytest -q python/tests/test_network.py' \
            'node --test-reporter=spec tests/guide.js'
        ;;
    browser)
        command -v chromium >/dev/null || "$PYRALOG_SOURCE/scripts/install.sh" chromium
        node tests/with-networks.js \
            'node --test-reporter=spec typescript/test/run.js chromium unit network' \
            'node --test-reporter=spec tests/examples.js'
        ;;
    console)
        command -v chromium >/dev/null || "$PYRALOG_SOURCE/scripts/install.sh" chromium
        no_proxy='*' node --test-reporter=spec tests/console.js
        ;;
    *)
        echo "unknown suite $suite; expected unit, network, browser, console or all" >&2
        exit 2
        ;;
    esac
done
