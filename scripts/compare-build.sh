#!/usr/bin/env bash
# Usage: scripts/compare-build.sh COMMIT [FLAG...]
#
# Builds COMMIT and this checkout, and runs "ringkv bench put get --local" with each of them in turn, ROUNDS times (default 3). It
# prints the CPU time of the nodes for one operation in each run. The flags go to ringkv bench, for example --keys 1000000.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ $# -eq 0 ] || [[ $1 == -* ]]; then
	sed -n '2,/^[^#]/s/^# \{0,1\}//p' "scripts/${0##*/}"
	exit 2
fi
commit=$1
shift

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/source"
git archive "$commit" | tar -x -C "$work/source"
go -C "$work/source" build -trimpath -o "$work/other" ./cmd/ringkv
go build -trimpath -o "$work/this" ./cmd/ringkv

printf '%-10s %-8s %10s %12s\n' build workload 'per second' "nodes' CPU"
for ((round = 0; round < ${ROUNDS:-3}; round++)); do
	for build in other this; do
		name=$([ $build = other ] && echo "$commit" || echo checkout)
		"$work/$build" bench put get --local --idle 0s --json "$@" 2>"$work/log" >"$work/result" || { cat "$work/log" >&2 && exit 1; }
		tr ',{' '\n' <"$work/result" | awk -F '[": ]+' -v name="$name" '
			$2 == "workload" { workload = $3 }
			$2 == "operations_per_second" { rate = $3 }
			$2 == "server_cpu_us_per_operation" { printf "%-10s %-8s %10d %9.1f µs\n", name, workload, rate, $3 }'
	done
done
