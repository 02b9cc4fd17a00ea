#!/usr/bin/env bash
# Runs rustc for cargo, and leaves the code of most tests unoptimized: rustc.sh RUSTC ARGUMENT...
#
# Tests are half of our code, and most of them only call a library or wait for a server. Level 0 compiles them three
# times as fast, but a profile cannot give the tests of a crate another level than its library.

# Crates whose tests have models, simulators or provers of their own.
readonly computing='chain|crashes|driver|forks|keys|light|multisite|primitives|query|raft|rollup|sim|store|tree|work|world|zk'
if [[ " $* " == *" --test "* && ! $CARGO_PKG_NAME =~ ^pyralog-($computing)$ ]]; then
  exec "${@/#opt-level=1/opt-level=0}"
fi
exec "$@"
