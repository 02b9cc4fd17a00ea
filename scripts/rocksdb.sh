#!/usr/bin/env bash
# Compiles RocksDB into FOLDER/librocksdb.a, unless it is there. So the name of
# FOLDER must change with the version, and with the contents of scripts/rocksdb*.
#
# Cargo would compile each of its 300 files alone, and again whenever features or
# flags change. Here they are compiled in a few large units, once for each version:
# a third of the time.
#
# The sources are those that cargo fetched, and the flags those of the build script
# of librocksdb-sys on Linux. rocksdb_crc32c.cc wraps one of the sources.
set -euo pipefail

folder=${1:?usage: rocksdb.sh FOLDER}
[[ -f $folder/librocksdb.a ]] && exit

# Two gibibytes of memory for each compiler.
readonly unit_count=8 kib_per_job=2097152

source_of() { # source_of CRATE: the folder of the version in Cargo.lock
  local version
  version=$(sed -n "/^name = \"$1\"\$/{n;s/^version = \"\(.*\)\"/\1/p}" Cargo.lock)
  echo "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$1-$version"
}
[[ -d $(source_of librocksdb-sys) ]] || cargo fetch --locked --quiet
rocksdb=$(source_of librocksdb-sys)

build=$(mktemp -d)
trap 'rm -rf "$build"' EXIT

# Optional layers above the database. If our code starts to call one, the linker names the missing function.
unused='^tools/|transaction_test|^utilities/(backup|blob_db|cache_dump|env_mirror|persistent_cache|simulator_cache'
unused+='|sorted_run_builder|transactions/(lock|optimistic|pessimistic|transaction|write))'
grep -vE "build_version.cc|util/crc32c.cc|$unused" "$rocksdb/rocksdb_lib_sources.txt" |
  sed 's/.*/#include "&"/' >"$build/files"
split --number="l/$unit_count" --numeric-suffixes --additional-suffix=.cc "$build/files" "$build/unit"
cp "$rocksdb/build_version.cc" "$(dirname "$0")/rocksdb_crc32c.cc" "$build/"

flags=(
  -O2 -std=c++20 -fPIC -ffunction-sections -fdata-sections -w -include cstdint
  -I"$rocksdb/rocksdb/include" -I"$rocksdb/rocksdb"
  -I"$(source_of lz4-sys)/liblz4/lib" -I"$(source_of zstd-sys)/zstd/lib"
  -ffile-prefix-map="$(dirname "$rocksdb")=/crates" -ffile-prefix-map="$build=/rocksdb"
  -DLZ4=1 -DZSTD=1 -DNDEBUG=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX
  -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT
  -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT
)
free_kib=$(awk '/^MemAvailable/ { print $2 }' /proc/meminfo)
jobs=$((free_kib / kib_per_job))
jobs=$((jobs < 1 ? 1 : jobs > $(nproc) ? $(nproc) : jobs))
units=("$build"/*.cc) compiled_count=0
# shellcheck disable=SC2016 # The inner shell expands them.
printf '%s\n' "${units[@]}" |
  xargs -P "$jobs" -I{} sh -c '"$@" -c "$0" -o "$0.o" && echo' {} "${CXX:-c++}" "${flags[@]}" |
  while read -r; do echo "    Compiled $((++compiled_count)) of ${#units[@]} units"; done

mkdir -p "$folder"
ar crsD "$build/librocksdb.a" "$build"/*.o
# The last step is a rename, so that an interrupted copy does not count as the library.
mv "$build/librocksdb.a" "$folder/incomplete"
mv "$folder/incomplete" "$folder/librocksdb.a"
