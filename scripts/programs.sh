#!/usr/bin/env bash
# Builds programs, and links them into target/bin of this checkout, where the builds of other checkouts do not
# replace them: programs.sh PROGRAM...
set -euo pipefail

# Cargo links them here again, unless it is configured to build elsewhere.
rm -f "${@/#/$PYRALOG_TARGET/debug/}"
scripts/phase.sh "Compiling $*" scripts/cargo build --locked --workspace "${@/#/--bin=}"
mkdir -p target/bin
for program in "$@"; do
  rm -f "target/bin/$program"
  ln "$PYRALOG_TARGET/debug/$program" target/bin 2>/dev/null || cp "$PYRALOG_TARGET/debug/$program" target/bin
done
