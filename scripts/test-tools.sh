#!/usr/bin/env bash
# Installs the programs that tests run: Node.js with npm, psql, and Python with venv and the packages
# cryptography and psycopg. Prints nothing if nothing is missing.
set -euo pipefail

packages=()
command -v node >/dev/null || packages+=(nodejs)
command -v npm >/dev/null || packages+=(npm)
python3 -c "import ensurepip" 2>/dev/null || packages+=(python3-venv)
command -v psql >/dev/null || packages+=(postgresql-client)

# python_package MODULE DEBIAN_PACKAGE PIP_PACKAGE
python_package() {
  python3 -c "import $1" 2>/dev/null && return
  # Another Python than Debian's does not see Debian's packages.
  if [[ $(command -v python3 || echo /usr/bin/python3) == /usr/bin/python3 ]]; then
    packages+=("$2")
  else
    echo "== Installing $1"
    python3 -m pip install --quiet --disable-pip-version-check "$3"
  fi
}
python_package cryptography python3-cryptography cryptography
python_package psycopg python3-psycopg 'psycopg[binary]'

"$(dirname "$0")/install.sh" "${packages[@]}"
