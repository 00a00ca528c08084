#!/usr/bin/env bash
# Measures what two healthy nodes serve 30 s after the third fell sick, beside what they serve with that node dead. The faults are
# fsyncs of 400 ms, and the loss of 30 % of the packets in both directions. Fails below 80 %. Needs root, ip, iptables, strace, curl
# and jq; takes about three minutes, and leaves nothing behind.
#
# Arguments replace the default load of "ringkv bench": scripts/sick-node-test.sh put --clients 8 --rate 1000 --any-node
# FAULTS="disk loss" selects the faults. RINGKV=path measures another build.
set -euo pipefail
cd "$(dirname "$0")/.."

readonly well=ringkv-well-$$ sick=ringkv-sick-$$
readonly well_ip=10.78.0.1 sick_ip=10.78.0.2
load=("$@")
[ $# -gt 0 ] || load=(mix --clients 4 --rate 200 --any-node)
dir=$(mktemp -d)
pids=()
tracer=
missed=0

die() {
	echo "FAIL: $*" >&2
	tail -n 20 "$dir"/*.log >&2
	exit 1
}

stop_all() {
	for pid in "${pids[@]}"; do kill -9 "$pid" 2>/dev/null || true; done
	wait 2>/dev/null || true
	pids=()
}

clean_up() {
	local status=$?
	trap - EXIT
	stop_all
	ip netns del "$well" 2>/dev/null || true
	ip netns del "$sick" 2>/dev/null || true
	rm -rf "$dir"
	exit "$status"
}
trap clean_up EXIT

for tool in ip iptables strace curl jq; do
	command -v "$tool" >/dev/null || { echo "$tool is not installed" >&2; exit 1; }
done
[ "$(id -u)" = 0 ] || { echo "network namespaces need root" >&2; exit 1; }

# The healthy nodes and the clients share one namespace, and the sick node has the other.
lay_link() {
	ip netns add "$well"
	ip netns add "$sick"
	ip link add link0 netns "$well" type veth peer name link0 netns "$sick"
	ip -n "$well" addr add $well_ip/24 dev link0
	ip -n "$sick" addr add $sick_ip/24 dev link0
	for ns in "$well" "$sick"; do
		ip -n "$ns" link set lo up
		ip -n "$ns" link set link0 up
	done
}

# serve NAMESPACE HOST NUMBER: starts a node.
serve() {
	ip netns exec "$1" "$ringkv" serve --name "n$3" --data-dir "$dir/data/n$3" --insecure --expect 3 \
		--http "$2:808$3" --peer "$2:707$3" --gossip "$2:794$3" --join $well_ip:7941,$well_ip:7942,$sick_ip:7943 >"$dir/n$3.log" 2>&1 &
	pids+=($!)
}

get() { ip netns exec "$well" curl -sf --max-time 10 "http://$well_ip:8081$1"; }

start_cluster() {
	rm -rf "$dir/data"
	serve "$well" $well_ip 1
	serve "$well" $well_ip 2
	serve "$sick" $sick_ip 3
	n3=$!
	local end=$((SECONDS + 60))
	until [ "$(get /v1/cluster | jq '[.nodes[] | select(.leaders >= 21)] | length')" = 3 ]; do
		[ "$SECONDS" -lt "$end" ] || die "the cluster does not form"
		sleep 0.5
	done
}

# bench WARMUP: runs the load, and measures the 20 s after the warm-up.
bench() {
	ip netns exec "$well" "$ringkv" bench --node $well_ip:8081,$well_ip:8082 --keys 256 --warmup "$1" --duration 20s --json \
		"${load[@]}" >"$dir/result" 2>"$dir/bench.log"
}

begin_disk() {
	strace -f -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_exit=400000 -p "$n3" 2>"$dir/strace.log" &
	tracer=$!
	pids+=($!)
}

# Each end drops what arrives. A sender would be told of a drop at its own end, and send again at once.
begin_loss() {
	for ns in "$well" "$sick"; do
		ip netns exec "$ns" iptables -A INPUT -i link0 -m statistic --mode random --probability 0.3 -j DROP
	done
}

end_fault() {
	[ -z "$tracer" ] || kill -0 "$tracer" || die "strace has ended"
	tracer=
	for ns in "$well" "$sick"; do ip netns exec "$ns" iptables -F INPUT; done
}

rate() { jq '.operations_per_second | floor' "$dir/result"; }
describe() {
	jq -r '"\(.operations_per_second | floor) a second, p99 \([(.get, .put, .txn).p99_us // empty] | max / 1000 | round) ms, \([.errors[]?] | add // 0) errors"' "$dir/result"
}

# measure FAULT: the fault begins 5 s after the load.
measure() {
	start_cluster
	bench 34s &
	local clients=$! with_fault
	pids+=($!)
	sleep 5
	case $1 in
	disk) begin_disk ;;
	loss) begin_loss ;;
	*) die "there is no fault $1" ;;
	esac
	sleep 30
	echo "$1: after 30 s n3 leads $(get /v1/ring | jq '[.partitions[] | select(.leader == "n3")] | length') partitions;" \
		"health: $(get /v1/cluster/health | jq -r '[.problems[].summary] | join(" ")')"
	wait "$clients" || [ -s "$dir/result" ] || die "the load has failed"
	with_fault=$(rate)
	echo "$1: n3 sick: $(describe)"
	end_fault
	kill -9 "$n3"
	wait "$n3" 2>/dev/null || true
	bench 5s || die "the load has failed with n3 dead"
	echo "$1: n3 dead: $(describe)"
	echo "$1: $((100 * with_fault / $(rate))) %"
	[ $((100 * with_fault)) -ge $((80 * $(rate))) ] || missed=1
	stop_all
}

ringkv=${RINGKV:-$dir/ringkv}
[ -n "${RINGKV:-}" ] || go build -o "$ringkv" ./cmd/ringkv
lay_link
for fault in ${FAULTS:-disk loss}; do measure "$fault"; done
[ "$missed" = 0 ] || die "the healthy nodes serve less than 80 % of what they serve with n3 dead"
