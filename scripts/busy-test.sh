#!/usr/bin/env bash
# Usage: scripts/busy-test.sh [--pause] [RUNS]
#
# Runs the quick tier beside two busy loops, five times by default, to find tests that race with real time. With --pause it instead stops
# all test binaries for 3 s at random times. Prints the result and the time of each run, and the output of the packages that fail.
set -euo pipefail
cd "$(dirname "$0")/.."
unset LONG_TESTS

pause=false
if [ "${1-}" = --pause ]; then
	pause=true
	shift
fi
runs=${1:-5}
if [[ $# -gt 1 || ! $runs =~ ^[1-9][0-9]*$ ]]; then
	echo "usage: $0 [--pause] [RUNS]" >&2
	exit 2
fi

# The test binaries are in this directory. That tells them from those of other runs.
GOTMPDIR=$(mktemp -d)
export GOTMPDIR

spin() { while :; do :; done; }

test_binaries() { pgrep -f "^$GOTMPDIR/go-build[^ ]*\.test( |\$)" || true; }

# signal NAME PID...: a process may have ended meanwhile.
signal() { kill -s "$@" 2>/dev/null || true; }

pause_tests() {
	local paused=()
	trap 'signal CONT "${paused[@]}"' EXIT
	while sleep "$((RANDOM % 10)).$((RANDOM % 10))"; do
		mapfile -t paused < <(test_binaries)
		signal STOP "${paused[@]}"
		sleep 3
		signal CONT "${paused[@]}"
		echo "${#paused[@]}" >>"$GOTMPDIR/pauses"
	done
}

started=()
trap 'kill "${started[@]}"; wait; rm -rf "$GOTMPDIR"' EXIT
if "$pause"; then
	pause_tests &
	started+=($!)
else
	for _ in 1 2; do
		spin &
		started+=($!)
	done
fi

status=0
for ((run = 1; run <= runs; run++)); do
	SECONDS=0
	result=passed
	: >"$GOTMPDIR/pauses"
	if ! output=$(go test -trimpath -count=1 ./... 2>&1); then
		result=FAILED
		status=1
		sed -E '/^(ok|\?) /d' <<<"$output"
	fi
	echo "run $run of $runs: $result in $SECONDS s, with $(awk '{ n += $1 } END { print n + 0 }' "$GOTMPDIR/pauses") pauses of test binaries"
done
exit $status
