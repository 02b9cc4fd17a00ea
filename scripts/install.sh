#!/usr/bin/env bash
# Installs Debian packages, or names them if it cannot: install.sh PACKAGE...
set -euo pipefail

(($#)) || exit 0
if ! command -v apt-get >/dev/null; then
  echo "Missing: $* (Debian's names). Install them with your package manager, then try again." >&2
  exit 1
fi
echo "== Installing $*"
apt_get=(env DEBIAN_FRONTEND=noninteractive apt-get -qq)
((EUID == 0)) || apt_get=(sudo "${apt_get[@]}")
if ! { command -v "${apt_get[0]}" && "${apt_get[@]}" update && "${apt_get[@]}" install -y --no-install-recommends "$@"; } >/dev/null; then
  printf 'Packages are missing. Install them as root, then try again:\n  apt-get install %s\n' "$*" >&2
  exit 1
fi
