#!/usr/bin/env bash
# Runs the tests of the workspace in two groups at the same time.
#
# Multi-process and network tests wait for timers half of the time. The long deterministic tests use that idle
# time: they run in the background at the lowest priority, and their output is printed at the end.
set -euo pipefail

# Prints the group of a crate. List a crate here only if its tests have no timeouts: they may get no CPU for minutes.
group_of() {
  case ${1#pyralog-} in
    chain | forks | primitives | sequencer | setup | sim | sql | tree | world | zk) echo background ;;
    *) echo foreground ;;
  esac
}

# Cargo calls `test.sh --runner GROUP BINARY...` for each test binary. Selecting the crates with `--package`
# instead would change the features of the dependencies, and compile them again.
if [[ ${1-} == --runner ]]; then
  [[ $(group_of "${CARGO_PKG_NAME:?set by cargo}") != "$2" ]] || exec "${@:3}"
  exit
fi

script=$(realpath "$0")
exec_group() { # exec_group GROUP [PREFIX...]
  exec "${@:2}" cargo test --locked --workspace --config "target.'cfg(all())'.runner = ['$script', '--runner', '$1']"
}

lowest_priority=(chrt --idle 0)
"${lowest_priority[@]}" true 2>/dev/null || lowest_priority=(nice -n 19)

log=$(mktemp)
exec_group background "${lowest_priority[@]}" </dev/null >"$log" 2>&1 &
background=$!
finish() {
  # Cargo does not pass a signal on to the running test binary.
  if [[ -n $(jobs -pr) ]]; then pkill -P "$background" || kill "$background" || true; fi
  printf '\n== Output of the background group\n'
  cat "$log"
  rm -f "$log"
}
trap finish EXIT

(exec_group foreground)
printf '\n== Waiting for the background group\n'
wait "$background"
