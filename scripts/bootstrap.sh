#!/usr/bin/env bash
# Provides what cargo needs and does not build: tools, RocksDB, and the proof verifier of the web console.
# with-build calls it. Prints nothing if all is there.
set -euo pipefail
cd "$(dirname "$0")/.."

scripts/tools.sh
if [[ -n ${ROCKSDB_LIB_DIR-} && ! -f $ROCKSDB_LIB_DIR/librocksdb.a ]]; then
  echo "The first build downloads crates, compiles RocksDB, and then compiles the Rust code."
  echo "That takes about 25 minutes on two cores. Later builds, also of other clones, reuse $PYRALOG_CACHE."
  scripts/phase.sh "Downloading crates" cargo fetch --locked
  scripts/phase.sh "Compiling RocksDB" scripts/rocksdb.sh "$ROCKSDB_LIB_DIR"
  tail -n 1 "$PYRALOG_TARGET/phases" >"$ROCKSDB_LIB_DIR/phase"
fi
scripts/console-verifier.sh "$PYRALOG_CONSOLE_VERIFIER"
