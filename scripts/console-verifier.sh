#!/usr/bin/env bash
# Bundles the proof verifier of the web console from the TypeScript library: console-verifier.sh FILE [--required]
#
# Without npm, FILE is empty, and the console lacks only the verification of proofs. FILE is written only if its
# content changes, because that rebuilds the node.
set -euo pipefail

file=${1:?usage: console-verifier.sh FILE [--required]}
sdk=$(realpath "$(dirname "$0")/../sdk")
mkdir -p "$(dirname "$file")"
[[ -e $file ]] || : >"$file"

sources=$(cd "$sdk" && find package-lock.json typescript/src -type f | sort | xargs cat ../scripts/console-verifier.sh | cksum)
[[ -s $file && $(cat "$file.sources" 2>/dev/null) == "$sources" ]] && exit

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
bundle() {
  tar -C "$sdk" -c .npmrc package.json package-lock.json typescript/package.json typescript/src | tar -C "$work" -x &&
    cd "$work" &&
    npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null &&
    node_modules/.bin/esbuild --bundle --minify --format=esm --log-level=warning --outfile=verifier.js <<'ENTRY'
export { toHex } from "./typescript/src/bytes.ts";
export { AccountState } from "./typescript/src/generated/types.ts";
export { verifyProofFile } from "./typescript/src/proof-file.ts";
export { TrustAnchor } from "./typescript/src/trust-anchor.ts";
ENTRY
}

if command -v npm >/dev/null && (bundle); then
  cmp -s "$work/verifier.js" "$file" || cp "$work/verifier.js" "$file"
  echo "$sources" >"$file.sources"
elif [[ ${2:-} == --required ]]; then
  echo "error: cannot bundle the proof verifier of the console; install Node.js and npm" >&2
  exit 1
else
  [[ ! -s $file ]] || : >"$file"
  echo "Note: the web console will not verify proofs, because npm is missing or has failed."
fi
