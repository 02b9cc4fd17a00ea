#!/usr/bin/env bash
# Builds the release programs, and installs them: install-programs.sh FOLDER
set -euo pipefail

folder=${1/#\~\//$HOME/}
if ! mkdir -p "$folder" || [[ ! -w $folder ]]; then
  echo "error: cannot write to $folder; choose another directory with PREFIX" >&2
  exit 1
fi
scripts/phase.sh "Compiling the release programs (the first time takes about an hour on two cores)" \
  scripts/cargo build --locked --release --package=pyralog{,-node,-signer}
install --verbose "$PYRALOG_TARGET"/release/pyralog{,-node,-signer} "$folder"
[[ $(command -v pyralog-node) -ef $folder/pyralog-node ]] || echo "To use them: export PATH=\"$folder:\$PATH\""
