#!/usr/bin/env bash
# Runs tests with nextest: nextest.sh CARGO_SELECTION... -- NEXTEST_ARGUMENT...
#
# The tests are compiled from the copy of with-build, but run in the checkout, where they may write golden files.
set -euo pipefail

readonly version=0.9.132
tools=${PYRALOG_CACHE:?set by with-build}/nextest-$version
PATH=$tools/bin:$PATH
if ! cargo-nextest nextest show-config version >/dev/null 2>&1; then
  echo "Installing nextest into $tools"
  # conda-forge has it compiled.
  micromamba create --quiet --yes --prefix "$tools" --channel conda-forge "cargo-nextest=$version" 2>/dev/null ||
    cargo install --locked --debug --config profile.dev.debug=false --root "$tools" "cargo-nextest@$version"
  hash -r
fi

selection=()
while [[ $1 != -- ]]; do selection+=("$1") && shift; done

export PYRALOG_SQLLOGICTEST=$PYRALOG_CACHE/sqllogictest
scripts/sqllogictest.sh "$PYRALOG_SQLLOGICTEST" datafusion

metadata=$PYRALOG_TARGET/metadata.json binaries=$PYRALOG_TARGET/binaries.json
scripts/cargo metadata --locked --format-version 1 >"$metadata"
scripts/cargo nextest list --locked "${selection[@]}" --list-type binaries-only --message-format json >"$binaries"
exec cargo-nextest nextest run --workspace-remap . --cargo-metadata "$metadata" --binaries-metadata "$binaries" "${@:2}"
