#!/usr/bin/env bash
# Builds the image `pyralog` from the packages in FOLDER, and runs the tour of the README in it: container.sh FOLDER
# Then tests the clusters of the chart, of the compose file and of the service with deployments.py.
# CONTAINER_ENGINE=docker selects another engine than podman.
set -euo pipefail

folder=${1:?usage: container.sh FOLDER}
read -ra engine <<<"${CONTAINER_ENGINE:-podman}"

"${engine[@]}" build --tag pyralog --file "$folder/Containerfile" "$folder"

printf '\n== Running the tour in the image\n'
tour=$(sed -n '/^<!-- run/,/^```$/s/^\$ //p' README.md)
# The last command of the tour fails: its audit finds the changed row.
output=$("${engine[@]}" run --rm --network none --read-only --tmpfs /tmp --cap-drop ALL --entrypoint bash pyralog -ec "$tour" 2>&1) || true
printf '%s\n' "$output"
for expected in '^proved ' '^audit failed: 1 problem'; do
  grep -q "$expected" <<<"$output" || { echo "error: the tour has printed no line that matches '$expected'" >&2; exit 1; }
done

printf '\nThe image pyralog has %d MiB.\n' "$(($("${engine[@]}" image inspect --format '{{.Size}}' pyralog) >> 20))"

programs=$(mktemp -d)
trap 'rm -rf "$programs"' EXIT
tar -C "$programs" --strip-components=1 -xzf "$folder"/pyralog-*.tar.gz
scripts/deployments.py "$programs/bin"
