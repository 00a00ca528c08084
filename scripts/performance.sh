#!/usr/bin/env bash
# Usage: scripts/performance.sh DIR [PART...]
#
# Measures this checkout, with five rounds of each load. It writes the output of each part to DIR/PART.txt, and draws two pictures into
# DIR. It needs Linux, root, the package redis-server, and a machine on which nothing else runs.
#
# Without a PART it runs the parts for docs/performance.md, for the README, and for the table of shapes in docs/production.md:
#   etcd postgres nodes orders hotkeys redis latency indexes consumers python standby
# These parts are for docs/long-jobs.md, and run only if you name them:
#   builds stalls partition vacuum
# The first set takes about two hours. The second takes about four hours.
set -euo pipefail

readonly rounds=5
readonly usual_parts=(etcd postgres nodes orders hotkeys redis latency indexes consumers python standby)
readonly all_parts=("${usual_parts[@]}" builds stalls partition vacuum)

compare() { scripts/compare-etcd.sh "$@" --rounds "$rounds"; }
measure() { go test ./internal/test/measure -v -timeout 0 "$@"; }

part_etcd() { compare goals --seconds 4 --rows put,get,transfer,add,write16,event; }
part_nodes() { compare scale --seconds 2 --nodes 3,6,9 --plot "$dir/scale.svg"; }
part_orders() { compare orders --seconds 2 --plot "$dir/orders.svg"; }
part_hotkeys() { compare hotkeys --seconds 4 --rows hot,idempotent-hot,order,idempotent-order; }
part_redis() { scripts/compare-redis.sh --rounds "$rounds" --requests 15000; }
part_standby() { measure -count "$rounds" -run 'TestStandby(Memory)?$' -standby-keys 1000000; }

part_postgres() {
	compare shop --seconds 4 --partitions 64,16,1
	compare shop --seconds 30 --partitions 64 --rows state
}

part_indexes() { measure -count 1 -run TestIndexCosts -index-records 1000000 -index-rounds "$rounds"; }
part_builds() { measure -count "$rounds" -run TestBuildOfAnIndex -index-build-records 1000000,3000000; }
part_stalls() { measure -count 1 -run TestEightBuildsBesideLightClients -stall-records 3000000 -stall-rounds "$rounds"; }

part_latency() {
	local round
	for ((round = 0; round < rounds; round++)); do
		go run ./cmd/ringkv bench put get txn-add --local --clients 1 --keys 500
	done
	LONG_TESTS=1 go test ./internal/test/systemtest -v -count "$rounds" -run 'TestFailover$'
}

part_consumers() {
	measure -count "$rounds" -run 'DrainSpeed|KeepsUp|IdleGroup' -drain-entries 50000 -append-rate 1500 -idle-journals 100000
}

part_python() {
	go test ./api/python -v -count 1 -run TestPython -args bench_async.Benchmark.test_rates # it has five rounds
	go test ./api/python -v -count "$rounds" -run TestPython -args bench_async.Benchmark.test_stalls
}

part_partition() {
	local jobs='' round
	for ((round = 0; round < rounds; round++)); do
		jobs+=,backup,scrub,comparison,copy
	done
	measure -count 1 -run TestLargePartition -partition-mb 3000 -partition-jobs "${jobs#,}"
}

part_vacuum() {
	measure -count "$rounds" -run TestVacuumAtSize -vacuum-mb 3000
}

if [[ ${1:--} == -* ]]; then
	sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0" >&2
	exit 2
fi
mkdir -p "$1"
dir=$(realpath "$1")
shift
[ $# -gt 0 ] || set -- "${usual_parts[@]}"
for part; do
	[[ " ${all_parts[*]} " == *" $part "* ]] || { echo "unknown part $part: want one of ${all_parts[*]}" >&2 && exit 2; }
done
cd "$(dirname "$0")/.."
export GOFLAGS=-trimpath
trap '[ $? = 0 ] || echo "part $part has failed: see $dir/$part.txt" >&2' EXIT
for part; do
	printf '%5d s  %s\n' "$SECONDS" "$part"
	git describe --always --dirty >"$dir/$part.txt"
	"part_$part" >>"$dir/$part.txt" 2>&1
done
