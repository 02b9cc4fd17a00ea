#!/usr/bin/env bash
# Runs a tier of tests. Continues after a failure, and reports all failures at the end.
#
#   test.sh short [SHARE]   lints and the short tier; then SHARE, such as 3/32, of the long tier
#   test.sh long [SHARE]    the long tier, or a share of it
set -euo pipefail

tier=$1 share=${2-}
if [[ -n $share ]] && ! { [[ $share =~ ^([1-9][0-9]*)/([1-9][0-9]*)$ ]] && ((BASH_REMATCH[1] <= BASH_REMATCH[2])); }; then
  echo "error: SHARE='$share' is not a share; write 3/32 for the third of 32" >&2
  exit 2
fi

status=0
phase() { scripts/phase.sh "$@" || status=1; }

# Fails if `make run` or `make t` would compile another variant of something that the tests have just compiled.
check_build_is_shared() {
  local log
  log=$(
    exec 2>&1
    export CARGO_TERM_COLOR=never
    IS_NESTED_PHASE=1 scripts/programs.sh pyralog-node pyralog &&
      scripts/crate.sh test io '' --no-run &&
      scripts/crate.sh test sql queries --no-run
  ) && ! grep -q ' Compiling [^ ]* v' <<<"$log" && return
  echo "$log"
  return 1
}
export -f check_build_is_shared

# Prints the packages whose documentation has Rust code. Rustdoc needs seconds to find that a crate has none.
packages_with_doctests() {
  local file
  grep -rE --include='*.rs' '^\s*//[/!] *(```|~~~)' "$PYRALOG_TARGET/source" |
    awk -F : 'count[$1]++ % 2 == 0 && $1 ~ /\/src\// && !/```(text|json|sql|console|toml|sh)$/ { print $1 }' |
    cat - <(grep -rlE --include='*.rs' '^\s*#!?\[doc = include_str' "$PYRALOG_TARGET/source") |
    while read -r file; do sed -n '/^name = /{s/.*"\(.*\)"/\1/p;q}' "${file%/src/*}/Cargo.toml"; done | sort -u
}

scripts/console-verifier.sh "$PYRALOG_CONSOLE_VERIFIER" --required
rm -f target/nextest/*/junit.xml
scripts/phase.sh "Compiling programs and tests" scripts/cargo build --locked --workspace --lib --bins --example verified_balance --tests --keep-going

if [[ $tier == short ]]; then
  phase "Checking that make run and make t compile nothing" bash -c check_build_is_shared
  phase "Running the short tier" scripts/nextest.sh --workspace --tests --
  mapfile -t packages < <(packages_with_doctests)
  phase "Running doctests" scripts/cargo test --locked --doc --no-fail-fast -p pyralog-deps "${packages[@]/#/--package=}"
  scripts/lint.sh rustfmt clippy || status=1
fi
if [[ $tier == long || -n $share ]]; then
  PYRALOG_TEST_SCALE=${PYRALOG_TEST_SCALE:-1} phase "Running the long tier${share:+, share $share}" \
    scripts/nextest.sh --workspace --tests -- --profile long --partition "slice:${share:-1/1}"
  # Rustdoc belongs to the first share.
  [[ ${share:-1/1} != 1/* ]] || scripts/lint.sh rustdoc || status=1
fi
exec scripts/test-report.py "$status"
