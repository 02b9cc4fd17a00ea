#!/usr/bin/env bash
# Installs the missing tools of a build, or also those of the tests: tools.sh [--tests]
#
# Prints nothing if all are there.
set -euo pipefail

readonly RUST_MIN=1.95

packages=()
need() { # COMMAND PACKAGE
  command -v "$1" >/dev/null || packages+=("$2")
}
need git git
need cc gcc
need c++ g++
need pgrep procps
need rsync rsync
# A library without a command; it generates the bindings of RocksDB.
has_libclang() {
  local folder library
  for folder in "${LIBCLANG_PATH:-}" /usr/lib/llvm-*/lib /usr/lib/*-linux-gnu /usr/lib /usr/lib64 /usr/local/lib; do
    # `libclang-cpp` is another library.
    for library in "$folder" "$folder"/libclang.so* "$folder"/libclang-[0-9]*.so*; do
      [[ -f $library ]] && return
    done
  done
  return 1
}
has_libclang || packages+=(libclang-dev)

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
if [[ ${1-} == --tests ]]; then
  need curl curl
  need ip iproute2
  need node nodejs
  need npm npm
  need openssl openssl
  need psql postgresql-client
  python3 -c "import ensurepip" 2>/dev/null || packages+=(python3-venv)
  python_package cryptography python3-cryptography cryptography
  python_package psycopg python3-psycopg 'psycopg[binary]'
fi

"$(dirname "$0")/install.sh" "${packages[@]}"

if ! command -v cargo >/dev/null; then
  echo "Missing: Rust $RUST_MIN or newer. Install it by rustup (see rustup.rs), open a new shell, then try again." >&2
  exit 1
fi

version=$(rustc --version | cut -d ' ' -f 2)
if [[ $(printf '%s\n' "$RUST_MIN" "$version" | sort -V | head -n 1) != "$RUST_MIN" ]]; then
  echo "Rust $version is too old: $RUST_MIN or newer is needed. Run 'rustup update stable', then try again." >&2
  exit 1
fi

for component in fmt:rustfmt clippy:clippy; do
  if ! cargo "${component%%:*}" --version >/dev/null 2>&1; then
    echo "== Installing ${component##*:}"
    rustup component add "${component##*:}"
  fi
done
