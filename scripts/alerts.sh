#!/usr/bin/env bash
# Checks the configuration for Prometheus, and tests its alert rules.
#
# If promtool is missing, unpacks it from Debian's package into the cache. Installing the package would start a server.
set -euo pipefail

folder=${PYRALOG_CACHE:?set by with-build}/promtool
PATH=$PATH:$folder/usr/bin
if ! command -v promtool >/dev/null; then
  if ! command -v apt-get >/dev/null; then
    echo "Missing: promtool, a part of Prometheus. Install it with your package manager, then try again." >&2
    exit 1
  fi
  echo "== Downloading promtool"
  mkdir -p "$folder"
  ((EUID != 0)) || apt-get update -qq
  if ! (cd "$folder" && apt-get download -qq -o APT::Sandbox::User="$(id -un)" prometheus); then
    echo "Missing: promtool. As root, run 'apt-get update' or install the package prometheus, then try again." >&2
    exit 1
  fi
  # Ubuntu and later versions of Debian have a package for it.
  (cd "$folder" && apt-get download -qq -o APT::Sandbox::User="$(id -un)" promtool 2>/dev/null) || true
  for package in "$folder"/*.deb; do dpkg-deb -x "$package" "$folder" && rm "$package"; done
fi

printf '\n== Testing the alert rules\n'
cd "$(dirname "$0")/../packaging/monitoring"
promtool check config prometheus.yml
promtool test rules alerts.test.yml
