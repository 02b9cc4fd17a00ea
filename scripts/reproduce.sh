#!/usr/bin/env bash
# Builds the packages of the current commit twice from scratch, in different directories, and compares their checksums.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
commit=$(git rev-parse HEAD)

for build in first second-build; do
  git clone --quiet --no-checkout . "$work/$build-source"
  git -C "$work/$build-source" checkout --quiet "$commit"
  env PYRALOG_CACHE="$work/$build" make -C "$work/$build-source" package
done

printf '\n== Comparing two builds of %s\n' "$commit"
diff "$work"/{first,second-build}/target/package/SHA256SUMS
cat "$work/first/target/package/SHA256SUMS"
echo "Both builds have the same bytes."
