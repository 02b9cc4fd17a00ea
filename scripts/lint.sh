#!/usr/bin/env bash
# Runs lints, and continues after a failure: lint.sh rustfmt|clippy|rustdoc...
set -euo pipefail

export RUSTDOCFLAGS="-D warnings"
status=0
for lint in "$@"; do
  case $lint in
    rustfmt) command=(cargo fmt --all --check) ;;
    clippy) command=(scripts/cargo clippy --locked --workspace --all-targets --keep-going -- -D warnings) ;;
    rustdoc) command=(scripts/cargo doc --locked --workspace --no-deps --document-private-items --keep-going) ;;
    *) echo "error: unknown lint $lint; choose rustfmt, clippy or rustdoc" >&2 && exit 2 ;;
  esac
  scripts/phase.sh "Running $lint" "${command[@]}" || status=1
done
exit "$status"
