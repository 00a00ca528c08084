#!/usr/bin/env bash
# Runs the quick tier beside two busy loops, to find tests that race with real time. Prints the result and the time of each run, and the
# output of the packages that fail. Usage: scripts/busy-test.sh [RUNS], by default 5.
set -euo pipefail
cd "$(dirname "$0")/.."
unset LONG_TESTS

runs=${1:-5}
if [[ $# -gt 1 || ! $runs =~ ^[1-9][0-9]*$ ]]; then
	echo "usage: $0 [RUNS]" >&2
	exit 2
fi

loops=()
trap 'kill "${loops[@]}"' EXIT
for _ in 1 2; do
	while :; do :; done &
	loops+=($!)
done

status=0
for ((run = 1; run <= runs; run++)); do
	SECONDS=0
	result=passed
	if ! output=$(go test -count=1 ./... 2>&1); then
		result=FAILED
		status=1
		sed -E '/^(ok|\?) /d' <<<"$output"
	fi
	echo "run $run of $runs: $result in $SECONDS s"
done
exit $status
