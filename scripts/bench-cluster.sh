#!/usr/bin/env bash
# Measures durable writes of three processes on this machine, and compares them with etcd in the same run.
# Also compares a cluster of one member with a single server.
set -euo pipefail

scripts=$(cd "$(dirname "$0")" && pwd)
target=${PYRALOG_TARGET:?set by with-build}
tools=$target/etcd
etcd_version=v3.7.4
pgx_version=v5.13.0
seconds=${1:-15}
host=127.0.254.1
home=$(mktemp -d "$target/bench-cluster.XXXXXX")
pids=()

stop() {
  for pid in "${pids[@]}"; do kill -9 "$pid" 2>/dev/null || true; done
  wait 2>/dev/null || true
  pids=()
  rm -rf "${home:?}"/*
  sync
}
trap 'stop; rmdir "$home"' EXIT

start() {
  "$@" >>"$home/log" 2>&1 &
  pids+=($!)
}

# Repeats a command for a minute until it succeeds.
retry() {
  for _ in $(seq 300); do
    if "$@" 2>/dev/null; then return; fi
    sleep 0.2
  done
  printf 'error: the command still fails after 300 attempts: %s\n' "$*" >&2
  tail "$home/log" >&2
  return 1
}

build_tools() (
  mkdir -p "$tools/module" && cd "$tools/module"
  cp "$scripts/cluster-load/main.go" .
  [ -f go.mod ] || go mod init cluster-load
  go get "go.etcd.io/etcd/server/v3@$etcd_version" "go.etcd.io/etcd/client/v3@$etcd_version" \
    "github.com/jackc/pgx/v5@$pgx_version"
  go build -mod=mod -o "$tools/etcd" go.etcd.io/etcd/server/v3
  go build -mod=mod -o "$tools/cluster-load" .
)

# Each of these starts its servers, and sets the protocol and the address of the leader.
start_etcd() {
  for n in 1 2 3; do
    start "$tools/etcd" --name $n --data-dir "$home/$n" --log-level error --quota-backend-bytes $((8 << 30)) \
      --listen-peer-urls "http://$host:700$n" --initial-advertise-peer-urls "http://$host:700$n" \
      --listen-client-urls "http://$host:710$n" --advertise-client-urls "http://$host:710$n" \
      --initial-cluster "1=http://$host:7001,2=http://$host:7002,3=http://$host:7003"
  done
  protocol=etcd
  retry find_etcd_leader
}

find_etcd_leader() {
  for n in 1 2 3; do
    leader=$host:710$n
    if [[ $(curl -sf "http://$leader/metrics") == *$'\netcd_server_is_leader 1'* ]]; then return; fi
  done
  return 1
}

start_raft() {
  for n in 3 2 1; do
    mkdir "$home/$n"
    start "$key_value" "$home/$n" $n $host
  done
  protocol=raft
  retry find_raft_leader
}

find_raft_leader() {
  for n in 1 2 3; do
    leader=$host:710$n
    if "$tools/cluster-load" raft 1 8 8 1 "$leader" >/dev/null; then return; fi
  done
  return 1
}

# Starts a cluster with a number of members, or a single server.
start_sql() {
  local members=()
  for n in $(seq "$1"); do members+=(--member "$host:710$n,$host:700$n"); done
  protocol=sql leader=$host:7101
  if [ "$1" = 0 ]; then
    start "${pyralog}-node" --role pyramid --home "$home/single" --with-unused-ports --set "database.listen=$leader"
  else
    "$pyralog" cluster create "$home/all" "${members[@]}" >/dev/null 2>&1
    for dir in "$home"/all/*; do start "${pyralog}-node" --role pyramid --home "$dir" --data-dir "$dir" --with-unused-ports; done
  fi
  retry "$pyralog" sql --url "postgresql://postgres@$leader/pyralog" \
    -c 'CREATE TABLE pairs (key bytea PRIMARY KEY, value bytea)' >/dev/null
  if [ "$1" -gt 1 ]; then leader=$("$pyralog" cluster status "$home/all/member-1" | awk '/leader$/ {print $2}'); fi
}

# measure NAME REFERENCE_RATE COMMAND...: prints a row, and sets the rate.
measure() {
  local name=$1 reference=$2 results p50 p99
  shift 2
  "$@"
  results=$("$tools/cluster-load" "$protocol" "$clients" "$key_bytes" "$value_bytes" "$seconds" "$leader")
  stop
  read -r rate p50 p99 <<<"$results"
  printf '%-30s %9s %8s %8s %7s\n' "$name" "$rate" "$p50" "$p99" \
    "$(awk -v rate="$rate" -v reference="${reference:-$rate}" 'BEGIN { printf "%.2f", rate / reference }')"
}

printf '\n== Building the servers (optimized: the first time takes half an hour) and etcd\n'
scripts/cargo build --locked --release -p pyralog -p pyralog-node
pyralog=$target/release/pyralog
key_value=$(scripts/cargo build --locked --release -p pyralog-raft --bench key_value --message-format json-render-diagnostics |
  sed -n 's/.*"executable":"\([^"]*\)".*/\1/p')
build_tools

# The sizes are those of `etcdctl check perf`, and of the benchmarks in etcd's documentation.
for load in '64 256 1024' '240 256 1024' '500 256 1024' '500 8 256'; do
  read -r clients key_bytes value_bytes <<<"$load"
  printf '\n%-30s %9s %8s %8s %7s\n' "$clients clients, $key_bytes + $value_bytes bytes" writes/s 'p50 ms' 'p99 ms' ratio
  measure "etcd $etcd_version, 3 members" '' start_etcd
  etcd_rate=$rate
  measure 'Raft and RocksDB, 3 members' "$etcd_rate" start_raft
  # An SQL server accepts 250 clients from one address.
  if ((clients > 250)); then continue; fi
  measure 'SQL, 3 members' "$etcd_rate" start_sql 3
  measure 'SQL, single server' '' start_sql 0
  measure 'SQL, 1 member' "$rate" start_sql 1
done
printf '\nTargets: 3 members ÷ etcd at least 5, 1 member ÷ single server at least 0.9.\n'
