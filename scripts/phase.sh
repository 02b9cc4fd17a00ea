#!/usr/bin/env bash
# Runs a command under a heading, and records its result and times for test-report.py: phase.sh TITLE COMMAND...
set -uo pipefail

[[ -z ${IS_NESTED_PHASE-} ]] || exec "${@:2}"
printf '\n== %s\n' "$1"
TIMEFORMAT='%0R %0U %0S'
{ times=$({ time "${@:2}" >&3 2>&4 3>&- 4>&-; } 2>&1); } 3>&1 4>&2
status=$?
read -r elapsed user system <<<"${times##*$'\n'}"
printf '%s\t' "$1" "$status" "$elapsed" >>"${PYRALOG_TARGET:?set by with-build}/phases"
echo "$((user + system))" >>"$PYRALOG_TARGET/phases"
((elapsed < 10)) || printf '   took %d:%02d\n' "$((elapsed / 60))" "$((elapsed % 60))"
exit "$status"
