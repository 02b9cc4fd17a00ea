#!/bin/sh
# Starts a member of a cluster in a container, for the chart and for compose.cluster.yaml:
#   member.sh HOST [FLAG...]
# HOST is the name by which the others reach it. Its first label ends with a number N, as in pyralog-2.pyralog-headless.
# docs/src/run/containers.md describes the files in $secrets.
set -eu
umask 077

host=$1
shift
name=${host%%.*}
number=${name##*-}
secrets=/run/secrets/pyralog
data=$PYRALOG_HOME/member

if [ -e "$data/member.key" ]; then
  :
elif [ -e "$secrets/$number.token" ]; then
  set -- --join="$secrets/$number.token" --member="$host:25432,$host:26659" "$@"
elif [ -e "$secrets/members.tar" ]; then
  # The directory appears atomically, so a crash leaves no half of it.
  tar --no-same-owner -C "$PYRALOG_HOME" -xf "$secrets/members.tar" "./member-$number"
  sync -f "$PYRALOG_HOME"
  mv -T "$PYRALOG_HOME/member-$number" "$data"
else
  echo "error: the volume of $name is empty; remove its old member, and add the secret $number.token from pyralog cluster token" >&2
  exit 78
fi

if [ -e "$secrets/validator.json" ]; then
  mkdir -p "$PYRALOG_HOME/keys"
  install -m 600 "$secrets/validator.json" "$PYRALOG_HOME/keys"
  set -- --validator-key=validator --password-file="$secrets/validator.password" "$@"
fi

# Variables, so that --set overrides them.
export PYRALOG_CLUSTER__LISTEN=0.0.0.0:26659
export PYRALOG_DATABASE__LISTEN=0.0.0.0:25432
export PYRALOG_DATABASE__AUTH=scram-sha-256
export PYRALOG_DATABASE__PASSWORD_FILE=$secrets/postgres.password
export PYRALOG_DATABASE__TLS_CERT=$secrets/tls.crt
export PYRALOG_DATABASE__TLS_KEY=$secrets/tls.key
exec pyralog-node --data-dir="$data" "$@"
