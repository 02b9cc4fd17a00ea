#!/usr/bin/env bash
# Downloads the test suites of PostgreSQL 15 from Debian's source package into FOLDER, unless it has them:
# postgres-suites.sh FOLDER
#
# FOLDER then has `regress`, `isolation`, and the version in `version`.
set -euo pipefail

folder=$(realpath -m "${1:?usage: postgres-suites.sh FOLDER}")
[[ -f $folder/version ]] && exit

echo "== Downloading the test suites of PostgreSQL 15"
download=$(mktemp -d)
trap 'rm -rf "$download"' EXIT
cd "$download"
mkdir -p lists/partial
# Lists of its own, so that it needs no privileges and leaves those of the system as they are.
# shellcheck disable=SC2016 # apt-get expands the fields.
apt-get indextargets --no-release-info --format 'deb-src $(REPO_URI) $(RELEASE) main' 'Identifier: Packages' |
  grep -E ' (bookworm|bookworm-security|[a-z]+-pgdg) ' | sort -u >sources.list || true
apt_get=(apt-get -qq -o "Dir::Etc::SourceList=$PWD/sources.list" -o Dir::Etc::SourceParts=/dev/null
  -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD" -o "APT::Sandbox::User=$(id -un)")
if ! { "${apt_get[@]}" update && "${apt_get[@]}" source --download-only postgresql-15; }; then
  echo "error: no source of apt has postgresql-15; use Debian 12, or add the apt repository of PostgreSQL" >&2
  exit 1
fi
archive=$(echo postgresql-15_*.orig.tar.bz2)
mkdir -p "$folder"
tar --extract --file="$archive" --directory="$folder" --strip-components=3 --wildcards \
  '*/src/test/regress' '*/src/test/isolation'
basename "${archive#*_}" .orig.tar.bz2 >"$folder/version"
