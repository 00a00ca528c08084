#!/usr/bin/env bash
# Usage: scripts/compare-build.sh COMMIT [FLAG...]
#
# Builds COMMIT and this checkout, and runs "ringkv bench --local" with each of them in turn, ROUNDS times (default 3). For each of
# WORKLOADS (default "put get") it prints the CPU time of the nodes for one operation and the rate of every run, and the
# ratios of the medians. Each build uses its own client.
# The flags go to ringkv bench, for example --keys 1000000.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ $# -eq 0 ] || [[ $1 == -* ]]; then
	sed -n '2,/^[^#]/s/^# \{0,1\}//p' "scripts/${0##*/}"
	exit 2
fi
commit=$1
shift
read -ra workloads <<<"${WORKLOADS:-put get}"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/source"
git archive "$commit" | tar -x -C "$work/source"
go -C "$work/source" build -trimpath -o "$work/other" ./cmd/ringkv
go build -trimpath -o "$work/this" ./cmd/ringkv

for ((round = 0; round < ${ROUNDS:-3}; round++)); do
	for build in other this; do
		"$work/$build" bench "${workloads[@]}" --local --idle 0s --json "$@" 2>"$work/log" >"$work/result" || { cat "$work/log" >&2 && exit 1; }
		tr ',{' '\n' <"$work/result" | awk -F '[": ]+' -v prefix="$work/$build." '
			$2 == "workload" { workload = $3 }
			$2 == "server_cpu_us_per_operation" { printf "%.1f\n", $3 >>(prefix workload ".cpu_us") }
			$2 == "operations_per_second" { printf "%.0f\n", $3 >>(prefix workload ".rate") }'
	done
done

runs() { sort -n "$work/$1" | xargs; }
median() { sort -n "$work/$1" | awk '{ run[NR] = $1 } END { print (run[int((NR + 1) / 2)] + run[int(NR / 2) + 1]) / 2 }'; }
printf '%-16s %-40s %-40s %s\n' figure "$commit" checkout ratio
for workload in "${workloads[@]}"; do
	for figure in "$workload".{cpu_us,rate}; do
		printf '%-16s %-40s %-40s %.2f\n' "$figure" "$(runs "other.$figure")" "$(runs "this.$figure")" \
			"$(awk "BEGIN { print $(median "this.$figure") / $(median "other.$figure") }")"
	done
done
