#!/usr/bin/env bash
# Checks the configuration for Prometheus, and tests its alert rules: alerts.sh FOLDER
#
# If promtool is missing, unpacks it from Debian's package into FOLDER. Installing the package would start a server.
set -euo pipefail

folder=${1:?usage: alerts.sh FOLDER}
PATH=$PATH:$folder/usr/bin
if ! command -v promtool >/dev/null; then
  if ! command -v apt-get >/dev/null; then
    echo "Missing: promtool, a part of Prometheus. Install it with your package manager, then try again." >&2
    exit 1
  fi
  echo "== Downloading promtool"
  mkdir -p "$folder"
  as_root=()
  ((EUID == 0)) || as_root=(sudo)
  "${as_root[@]}" apt-get update -qq
  (cd "$folder" && apt-get download -qq -o APT::Sandbox::User="$(id -un)" prometheus)
  # Ubuntu and later versions of Debian have a package for it.
  (cd "$folder" && apt-get download -qq -o APT::Sandbox::User="$(id -un)" promtool 2>/dev/null) || true
  for package in "$folder"/*.deb; do dpkg-deb -x "$package" "$folder" && rm "$package"; done
fi

printf '\n== Testing the alert rules\n'
cd "$(dirname "$0")/../packaging/monitoring"
promtool check config prometheus.yml
promtool test rules alerts.test.yml
