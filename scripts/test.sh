#!/usr/bin/env bash
# Runs both tiers of tests and go vet, with the race detector wherever it can find something. Prints a line for each package and each
# slow test, and then a summary with the skipped tests. Arguments replace the package list: scripts/test.sh ./ring ./storage/...
# If TEST_SUMMARY names a file, the summary goes there.
set -euo pipefail
cd "$(dirname "$0")/.."
export LONG_TESTS=1

if [ $# -eq 0 ]; then
	set -- ./cmd/ringkv/systemtest ./cluster ./... # the longest first: the others run beside them
fi
packages=$(go list "$@")
module=$(go list -m)
raced=() plain=() sequential=()
for package in $packages; do
	case ${package#"$module"/} in
	cluster/sim | cluster/bootstrap | cluster/replica | ring | txn) # one goroutine, and no real time
		sequential+=("$package") ;;
	internal/wholetest) # it runs fewer seeds with the race detector
		raced+=("$package") plain+=("$package") ;;
	*) raced+=("$package") ;;
	esac
done

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
go -C scripts/tools build -o "$work/testreport" ./testreport

# run NAME NICENESS ARGUMENT...: go test. -vet=all does what go vet does, with the packages that the tests are built of.
run() {
	nice -n "$2" go test -json -vet=all -count=1 -timeout "${TEST_TIMEOUT:-40m}" "${@:3}" </dev/null |
		tee "$work/$1.json" | "$work/testreport"
}

run_sequential() { [ ${#sequential[@]} -eq 0 ] || run sequential 19 -p 1 "${sequential[@]}"; }

run_others() {
	local status=0
	local -r lanes=$(($(getconf _NPROCESSORS_ONLN) + 1)) # the system tests take one from the start to the end, and mostly wait
	[ ${#plain[@]} -eq 0 ] || run plain 0 "${plain[@]}" || status=1
	[ ${#raced[@]} -eq 0 ] || run raced 0 -race -p "$lanes" "${raced[@]}" || status=1
	return $status
}

# The sequential tests get the processor time that the others leave. A pipeline runs both at once, and lets Ctrl-C reach both.
status=0
{ run_sequential >&3 | run_others; } 3>&1 || status=1
summarize() { cat "$work"/*.json | "$work/testreport" -summary; }
if [ -n "${TEST_SUMMARY:-}" ]; then
	summarize >"$TEST_SUMMARY"
else
	printf '\nSummary:\n'
	summarize
fi
exit $status
