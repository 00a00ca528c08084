#!/usr/bin/env bash
# Usage: scripts/compare-redis.sh [--rounds N] [--requests N] [--port N] [--binary FILE]
#
# Measures the Redis port of three nodes with redis-benchmark (Linux), and prints tables in Markdown. Beside it, it measures the HTTP port
# of the same nodes, and a redis-server with "appendfsync always" and two replicas. There are 63 clients, 100,000 random keys and values
# of 256 bytes. The clients of ringkv are spread over all nodes. A second client sends one put a second with curl.
#
# Each figure is the median of --rounds measurements (default 3) of --requests writes (default 30000), or three times as many reads.
# The servers use 15 ports from --port on (default 16380). --binary names a ringkv to measure instead of this tree's.
set -euo pipefail
export LC_ALL=C
unset "${!RINGKV_@}"

rounds=3 requests=30000 port=16380 binary=
while [ $# -gt 0 ]; do
	case $1 in
	--rounds) rounds=$2 ;;
	--requests) requests=$2 ;;
	--port) port=$2 ;;
	--binary) binary=$2 ;;
	*) echo "unknown argument $1: see the top of $0" >&2 && exit 2 ;;
	esac
	shift 2
done
for tool in redis-server redis-cli redis-benchmark; do
	command -v "$tool" >/dev/null || { echo "$tool is missing: install the package redis-server" >&2 && exit 1; }
done
command -v curl >/dev/null || { echo "curl is missing: install the package curl" >&2 && exit 1; }

readonly keys=100000 clients=63 value_bytes=256
work=$(mktemp -d)
started=()
trap 'kill "${started[@]}" 2>/dev/null || true; wait; rm -rf "$work"' EXIT
if [ -z "$binary" ]; then
	binary=$work/ringkv
	go -C "$(dirname "$0")/.." build -o "$binary" ./cmd/ringkv
fi

# await COMMAND...: waits up to a minute until the command succeeds.
await() {
	for _ in $(seq 300); do
		"$@" >/dev/null 2>&1 && return
		sleep 0.2
	done
	echo "not within a minute: $*" >&2
	return 1
}

start_ringkv() {
	"$binary" dev --dir "$work/nodes" --restart=false --redis-port "$port" --http-port $((port + 3)) --peer-port $((port + 6)) \
		--gossip-port $((port + 9)) >"$work/dev.log" 2>&1 &
	started+=($!)
	await grep -q 'Ctrl-C stops' "$work/dev.log" || { cat "$work/dev.log" >&2 && return 1; }
	ringkv_pids=$(awk '$3 == "pid" { print $4 }' "$work/dev.log" | paste -sd,)
}

has_replicas() { [ "$(redis-cli -p "$redis_port" INFO replication | grep -c state=online)" = 2 ]; }

start_redis() {
	local i replica=()
	redis_port=$((port + 12))
	for i in 0 1 2; do
		mkdir "$work/redis$i"
		redis-server --bind 127.0.0.1 --port $((redis_port + i)) --dir "$work/redis$i" --save '' --appendonly yes --appendfsync always \
			--auto-aof-rewrite-percentage 0 --repl-diskless-sync-delay 0 "${replica[@]}" >/dev/null &
		started+=($!)
		replica=(--replicaof 127.0.0.1 "$redis_port")
	done
	redis_pids=$(IFS=, && echo "${started[*]: -3}")
	await has_replicas
}

# start_bystander sends one put a second from another address, so that the load is not the only client of the nodes.
start_bystander() {
	for ((i = 0; ; i++)); do
		curl -fsS -o /dev/null --interface 127.0.0.2 -X PUT -d 1 "http://127.0.0.1:$((port + 3 + i % 3))/v1/kv/bystander"
		sleep 1
	done &
	started+=($!)
}

# cpu_us PIDS: prints the CPU time of the processes in microseconds.
cpu_us() {
	local pid
	for pid in ${1//,/ }; do cat "/proc/$pid/stat"; done | awk -v hz="$(getconf CLK_TCK)" '{ t += $14 + $15 } END { printf "%.0f\n", t * 1e6 / hz }'
}

# benchmark ROW PIDS PORTS COUNT ARGUMENT...: runs redis-benchmark on each port, and records the rate and the CPU time of a command.
benchmark() {
	local row=$1 pids=$2 ports count=$4 cpu began p running=()
	read -ra ports <<<"$3"
	shift 4
	cpu=$(cpu_us "$pids") began=$EPOCHREALTIME
	for p in "${ports[@]}"; do
		redis-benchmark -p "$p" -q -c $((clients / ${#ports[@]})) -n $((count / ${#ports[@]})) -r $keys -d $value_bytes "$@" >"$work/out$p" 2>&1 &
		running+=($!)
	done
	for p in "${running[@]}"; do
		wait "$p" || { tail -n 2 "$work"/out* >&2 && return 1; }
	done
	awk -v n="$count" -v a="$began" -v b="$EPOCHREALTIME" -v cpu=$(($(cpu_us "$pids") - cpu)) 'BEGIN { print n / (b - a), cpu / n }' >>"$work/row-$row"
}

# both ROW COUNT ARGUMENT...: measures ringkv and Redis.
both() {
	benchmark "ringkv-$1" "$ringkv_pids" "$port $((port + 1)) $((port + 2))" "${@:2}"
	benchmark "redis-$1" "$redis_pids" "$redis_port" "${@:2}"
}

# http WORKLOAD COUNT: measures the HTTP port, with a request for each operation.
http() {
	"$binary" bench "$1" --json --any-node --count "$2" --warmup 200ms --clients $clients --keys $keys --value-size $value_bytes \
		--server-pids "$ringkv_pids" --node "127.0.0.1:$((port + 3)),127.0.0.1:$((port + 4)),127.0.0.1:$((port + 5))" 2>/dev/null |
		python3 -c 'import json, sys; r = json.load(sys.stdin); print(r["operations_per_second"], r["server_cpu_us_per_operation"])' >>"$work/row-http-$1"
}

# load PORT: stores all keys that redis-benchmark reads.
load() {
	awk -v keys=$keys -v bytes=$value_bytes 'BEGIN {
		value = sprintf("%0" bytes "d", 0)
		for (i = 0; i < keys; i++) {
			if (i % 500 == 0) printf "*1001\r\n$4\r\nMSET\r\n"
			printf "$16\r\nkey:%012d\r\n$%d\r\n%s\r\n", i, bytes, value
		}
	}' | redis-cli -p "$1" --pipe >/dev/null
}

# median ROW COLUMN: column 1 is the rate, 2 the CPU time.
median() { cut -d' ' -f"$2" "$work/row-$1" | sort -g | awk '{ v[NR] = $1 } END { print (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2 }'; }
cells() { printf '%.0f | %.1f µs' "$(median "$1" 1)" "$(median "$1" 2)"; }
ratio() { awk -v a="$(median "$1" "$3")" -v b="$(median "$2" "$3")" 'BEGIN { printf "%.2f", a / b }'; }

start_ringkv
start_redis
load "$port"
load "$redis_port"
start_bystander
for _ in $(seq "$rounds"); do
	http get $((3 * requests))
	both get $((3 * requests)) -t get
	both get16 $((6 * requests)) -t get -P 16
	http put "$requests"
	both set "$requests" -t set
	both set16 "$requests" -t set -P 16
	both incr "$requests" INCR hot
	both setpx "$requests" SET brief:__rand_int__ "$(printf "%0${value_bytes}d" 0)" PX 200
done

cat <<TABLES
| command | ringkv: per second | CPU | Redis: per second | CPU |
|---|--:|--:|--:|--:|
| GET | $(cells ringkv-get) | $(cells redis-get) |
| GET, in pipelines of 16 | $(cells ringkv-get16) | $(cells redis-get16) |
| SET | $(cells ringkv-set) | $(cells redis-set) |
| SET, in pipelines of 16 | $(cells ringkv-set16) | $(cells redis-set16) |
| SET with PX 200 | $(cells ringkv-setpx) | $(cells redis-setpx) |
| INCR of one key | $(cells ringkv-incr) | $(cells redis-incr) |
| get over HTTP | $(cells http-get) | | |
| put over HTTP | $(cells http-put) | | |

| ratio | measured | goal |
|---|--:|---|
| CPU of GET to get over HTTP | $(ratio ringkv-get http-get 2) | at most 1 |
| CPU of SET to put over HTTP | $(ratio ringkv-set http-put 2) | at most 1.25 |
| CPU of SET in a pipeline to a single one | $(ratio ringkv-set16 ringkv-set 2) | at most 0.75 |
| rate of INCR of one key to SET | $(ratio ringkv-incr ringkv-set 1) | at least 0.5 |
TABLES
