#!/usr/bin/env bash
# Builds the release programs, and packages them in $PYRALOG_TARGET/package: a
# tarball, a Debian package, a Containerfile that installs the tarball, a software
# bill of materials and checksums.
#
# PYRALOG_PROGRAMS=DIR packages the programs of DIR and builds nothing.
# PYRALOG_FAST=1 hardly compresses, for tests.
# The same commit and compilers give the same bytes, in any directory and at any time:
# reproduce.sh checks that.
set -euo pipefail
umask 022

output=${PYRALOG_TARGET:?set by with-build}/package
readonly programs=(pyralog pyralog-node pyralog-signer)
readonly packages=(pyralog pyralog-node pyralog-signer)
gzip_level=9 deb_compression=xz
[[ -z ${PYRALOG_FAST:-} ]] || gzip_level=1 deb_compression=none
# Every Debian system has these, except perhaps libstdc++6.
readonly libraries='^(ld-linux.*|libc|libdl|libgcc_s|libm|libpthread|librt|libstdc\+\+)\.so'

if [[ -z ${SOURCE_DATE_EPOCH:-} ]]; then
  SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
fi
export SOURCE_DATE_EPOCH

# Builds in a directory of its own, because other flags would rebuild everything in the usual one. The flags keep
# the paths of this machine out of the programs.
build() (
  local target=$PYRALOG_TARGET/dist registry rust_flags=() c_flags=()
  cargo fetch --locked
  for registry in "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*; do
    rust_flags+=("--remap-path-prefix=$registry=/crates")
    c_flags+=("-ffile-prefix-map=$registry=/crates")
  done
  # With the component rust-src, paths of the standard library point into the toolchain.
  rust_flags+=("--remap-path-prefix=$(rustc --print sysroot)/lib/rustlib/src/rust=/rustc/$(rustc -vV | sed -n 's/^commit-hash: //p')")
  export RUSTFLAGS="${rust_flags[*]} --remap-path-prefix=$target=/target"
  export CFLAGS="${c_flags[*]} -ffile-prefix-map=$target=/target"
  export CXXFLAGS=$CFLAGS ROCKSDB_LIB_DIR=$target/$(basename "${ROCKSDB_LIB_DIR:?set by with-build}")
  scripts/rocksdb.sh "$ROCKSDB_LIB_DIR"
  scripts/cargo build --locked --release --target-dir "$target" "${packages[@]/#/--package=}"
)
if [[ -z ${PYRALOG_PROGRAMS:-} ]]; then
  printf '\n== Building the release programs (optimized: the first time takes over an hour of one core)\n'
  build
  PYRALOG_PROGRAMS=$PYRALOG_TARGET/dist/release
fi

version=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"/\1/p' Cargo.toml)
name=pyralog-$version-linux-$(uname -m)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The tarball: folders as below /usr or /usr/local, and /etc.
tree=$work/$name
mkdir -p "$tree/bin"
for program in "${programs[@]}"; do
  strip -o "$tree/bin/$program" "$PYRALOG_PROGRAMS/$program"
  missing=$(objdump -p "$tree/bin/$program" | awk '$1 == "NEEDED" { print $2 }' | grep -vE "$libraries" || true)
  if [[ -n $missing ]]; then
    echo "error: $program needs libraries that other machines may lack: ${missing//$'\n'/, }" >&2
    exit 1
  fi
done
complete_for() { # complete_for SHELL FILE
  mkdir -p "$(dirname "$tree/share/$2")"
  "$tree/bin/pyralog" completions "$1" >"$tree/share/$2"
}
complete_for bash bash-completion/completions/pyralog
complete_for fish fish/vendor_completions.d/pyralog.fish
complete_for zsh zsh/site-functions/_pyralog
install -m 644 LICENSE packaging/{NOTICE,README.md} "$tree"
install -Dm 644 packaging/pyralog-node.service "$tree/lib/systemd/system/pyralog-node.service"
install -Dm 644 packaging/sysusers.conf "$tree/lib/sysusers.d/pyralog.conf"
install -Dm 644 -t "$tree/share/pyralog/monitoring" packaging/monitoring/{alerts.yml,dashboard.json,prometheus.yml}
install -Dm 644 packaging/node.env "$tree/etc/pyralog/node.env"

mkdir -p "$output"
# The Containerfile takes whatever tarball is beside it.
rm -f "$output"/pyralog[-_]*
tar -C "$work" -c --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$name" |
  gzip -n "-$gzip_level" >"$output/$name.tar.gz"
install -m 644 packaging/Containerfile "$output"

# The Debian package: the same files where Debian has them.
depends() {
  if command -v dpkg-shlibdeps >/dev/null; then
    echo 'Source: pyralog' >"$work/debian/control"
    (cd "$work" && dpkg-shlibdeps -O "$package"/usr/bin/*) | sed 's/^shlibs:Depends=//'
  else # At least the versions of this machine.
    # shellcheck disable=SC2016 # dpkg-query replaces the variables.
    dpkg-query --show --showformat '${Package} (>= ${Version})\n' libc6 libgcc-s1 libstdc++6 |
      sed 's/-[^-]*)$/)/' | paste -sd , | sed 's/,/, /g'
  fi
}
if command -v dpkg-deb >/dev/null; then
  package=$work/debian/pyralog
  architecture=$(dpkg --print-architecture)
  mkdir -p "$package/usr/share/doc/pyralog" "$package/DEBIAN"
  cp -r "$tree"/{bin,lib,share} "$package/usr"
  cp -r "$tree/etc" "$package"
  mv "$package/usr/share/zsh/site-functions" "$package/usr/share/zsh/vendor-completions"
  install -m 644 packaging/{NOTICE,README.md} "$package/usr/share/doc/pyralog"
  install -m 644 LICENSE "$package/usr/share/doc/pyralog/copyright"
  kib=$(find "$package" -type f -printf '%s\n' | awk '{ kib += int(($1 + 1023) / 1024) } END { print kib }')
  needs=$(depends)
  sed -e "s/@VERSION@/$version/" -e "s/@ARCHITECTURE@/$architecture/" -e "s/@KIB@/$kib/" -e "s/@DEPENDS@/$needs/" \
    packaging/debian/control >"$package/DEBIAN/control"
  install -m 644 packaging/debian/conffiles "$package/DEBIAN"
  install packaging/debian/{postinst,prerm,postrm} "$package/DEBIAN"
  dpkg-deb --build --root-owner-group "-Z$deb_compression" "$package" "$output/pyralog_${version}_$architecture.deb" >/dev/null
else
  echo "No Debian package: dpkg-deb is missing."
fi
scripts/sbom.py "$version" "${packages[@]}" >"$output/$name.cdx.json"
(cd "$output" && LC_ALL=C && sha256sum Containerfile pyralog[-_]* >SHA256SUMS)
printf '\n== Packaged in %s\n' "$output"
ls -sh1 "$output"
