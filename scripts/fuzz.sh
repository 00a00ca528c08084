#!/usr/bin/env bash
# Fuzzes every fuzz target briefly, from the seed TEST_SEED (1): FUZZ_RUNS executions (10000), or FUZZ_SECONDS (5) if those end first.
# Prints an input that fails, and leaves the tree as it is. Arguments replace the package list: scripts/fuzz.sh ./api/...
set -euo pipefail
cd "$(dirname "$0")/.."

if [ $# -eq 0 ]; then
	set -- ./...
fi
dirs=$(go list -f '{{.Dir}}' "$@")
module=$(go list -m)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# fuzz TARGET, in the directory of its package. An interrupt ends fuzzing without a failure.
fuzz() {
	local start=$SECONDS input
	if GODEBUG=fuzzseed=${TEST_SEED:-1} timeout --foreground --preserve-status -s INT -k 60 "${FUZZ_SECONDS:-5}" "$work/test" -test.run '^$' \
		-test.fuzz "^$1\$" -test.fuzztime "${FUZZ_RUNS:-10000}x" -test.fuzzminimizetime 0x -test.parallel 1 \
		-test.fuzzcachedir "$work/corpus/$PWD" >"$work/log" 2>&1; then
		printf '%5d s  %s %s: %s executions\n' $((SECONDS - start)) "${PWD#"$root"/}" "$1" \
			"$(sed -n 's/.*execs: \([0-9]*\).*/\1/p' "$work/log" | tail -1 | grep . || echo 0)"
		return
	fi
	printf '%s %s FAILED\n' "${PWD#"$root"/}" "$1"
	cat "$work/log"
	input=$(sed -n 's/.*Failing input written to //p' "$work/log")
	if [ -f "$input" ]; then
		printf 'To repeat it, write this to %s:\n' "$PWD/$input"
		cat "$input"
		rm "$input"
		rmdir -p "$(dirname "$input")" 2>/dev/null || true
	fi
	return 1
}

root=$PWD failed=()
while read -r dir <&3; do
	cd "$dir"
	grep -qs '^func Fuzz' ./*_test.go || continue
	# go test -fuzz would instrument the libraries too, and so compile all of them again.
	go test -c -vet=off -gcflags="$module/...=-d=libfuzzer" -o "$work/test" .
	targets=$("$work/test" -test.list '^Fuzz')
	for target in $targets; do
		fuzz "$target" || failed+=("${PWD#"$root"/} $target")
	done
done 3<<<"$dirs"
if [ "${#failed[@]}" -gt 0 ]; then
	printf 'FAILED: %s; its input and how to repeat it are above\n' "${failed[@]}"
	exit 1
fi
