#!/usr/bin/env bash
# Tests or lints one crate, with the features and the build of `make test`:
#
#   crate.sh test CRATE [TEST_BINARY|lib|'' [NEXTEST_ARGUMENT...]]
#   crate.sh check CRATE
#
# CRATE is a folder or a package; `pyralog-` may be left out.
set -euo pipefail

action=$1 crate=${2%/} binary=${3-}
packages=$(sed -n 's/^name = "\(pyralog.*\)"/\1/p' Cargo.lock)
if [[ -f $crate/Cargo.toml ]]; then
  crate=$(sed -n '/^name = /{s/.*"\(.*\)"/\1/p;q}' "$crate/Cargo.toml")
fi
if ! package=$(grep -Fx -e "$crate" -e "pyralog-$crate" <<<"$packages"); then
  echo "error: P='$2' is not a crate; give its folder, or one of: $(xargs <<<"${packages//pyralog-/}")" >&2
  exit 2
fi
selection=(--package "$package" --package pyralog-deps)

if [[ $action == check ]]; then
  exec scripts/cargo clippy --locked "${selection[@]}" --all-targets -- -D warnings
fi

case $binary in
  '') ;;
  lib) selection+=(--lib --bins) ;;
  *) selection+=(--test "$binary") ;;
esac
# The integration tests of these crates start the programs of other crates, which cargo does not know.
if [[ $package =~ ^pyralog-(e2e|mirror|testnet)$ && $binary != lib ]]; then
  scripts/cargo build --locked --workspace --bins --example verified_balance
fi
readonly no_tests_status=4
status=0
scripts/nextest.sh "${selection[@]}" -- --profile one --filterset "package(=$package)" "${@:4}" || status=$?
if ((status == no_tests_status)); then
  echo "No test of $package matches '${*:4}'. Give a shorter part of its name, or FLAGS=--run-ignored=all." >&2
fi
exit "$status"
