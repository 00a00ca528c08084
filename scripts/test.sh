#!/usr/bin/env bash
# Runs both tiers of tests and go vet, with the race detector wherever it can find something. Prints a line for each package and each
# slow test, and then a summary with the skipped tests. Arguments replace the package list: scripts/test.sh ./ring ./storage/...
#
# If TEST_EVENTS names a directory, the events of go test go there, and no summary is printed. If that has quick.json, the events of the
# quick tier, a test that has passed there runs again only with the race detector or at a larger size.
set -euo pipefail
cd "$(dirname "$0")/.."
export LONG_TESTS=1
export GORACE=atexit_sleep_ms=0 # otherwise each program that the tests run waits a second before it exits

if [ $# -eq 0 ]; then
	set -- ./cmd/ringkv/systemtest ./cluster ./... # the longest first: the others run beside them
fi
packages=$(go list "$@")
module=$(go list -m)
# These tests repeat one scenario for each bit, file operation or hazard, or for thousands of callers or many megabytes. The race detector
# sees its goroutines in smaller tests.
exhaustive='^Test(FlipCensus|FailureOfEveryCall|PowerCutAtEveryCall|EveryReadAgainstEveryHazard|GiveUpOfASparseBlockRevivesNothing'
exhaustive+='|CrowdOfWritersKeepsCommitting|PipelinesOnHotCounters|SettledWritesStayWithinTheMemoryOfViews|TransactionStaysWithinThePool|ManyKeys'
exhaustive+='|StopDuringOnePipeline|ScriptReadsManyLargeSets|ManyKeysWaitForMemory|KeysWithLargeValues|LimiterRefusesNoneOfHundred)$'

raced=() sequential=() whole=() few=() with_exhaustive=()
for package in $packages; do
	case ${package#"$module"/} in
	# These packages and their tests share no data between goroutines, and have no real time.
	cluster/sim | cluster/bootstrap | cluster/replica | cluster/meta | cluster/wire | cluster/readindex | ring | txn | \
		storage/command | storage/layout | internal/codec | api | api/internal/batchwire | api/internal/strictjson | cmd/ringkv/importfile)
		sequential+=("$package") ;;
	storage | api/internal/redis/script) sequential+=("$package") few+=("$package") ;; # only their tests named ...Concurrently have goroutines
	internal/test/wholetest) sequential+=("$package") whole+=("$package") ;; # the race detector gets one seed of its random runs
	storage/badgerdb | cluster | api/client | api/internal/redis) raced+=("$package") with_exhaustive+=("$package") ;;
	*) raced+=("$package") ;;
	esac
done

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
events=${TEST_EVENTS:-$work}
go -C scripts/tools build -o "$work/testreport" ./testreport

# run NICENESS ARGUMENT...: go test. -vet=all does what go vet does, with the packages that the tests are built of.
run() {
	nice -n "$1" go test -json -vet=all -count=1 -timeout "${TEST_TIMEOUT:-40m}" "${@:2}" </dev/null |
		tee "$(mktemp "$events/long.XXXXXX")" | "$work/testreport"
}

run_raced() { [ ${#raced[@]} -eq 0 ] || run 0 -race -skip "$exhaustive" -p "${TEST_LANES:-$(($(getconf _NPROCESSORS_ONLN) + 1))}" "${raced[@]}"; }

run_plain() {
	local status=0 complete=
	if [ ${#sequential[@]} -gt 0 ]; then
		[ ! -f "$events/quick.json" ] || complete=$("$work/testreport" -complete "${sequential[@]}" <"$events/quick.json")
		run 5 -p 2 -skip "$complete" "${sequential[@]}" || status=1
	fi
	[ ${#few[@]} -eq 0 ] || run 5 -race -run 'Concurrently$' "${few[@]}" || status=1
	[ ${#whole[@]} -eq 0 ] || run 5 -race -run '^TestWholeNodes$' "${whole[@]}" || status=1
	[ ${#with_exhaustive[@]} -eq 0 ] || run 5 -p 1 -run "$exhaustive" "${with_exhaustive[@]}" || status=1
	return $status
}

# The tests without real time yield to the others. A pipeline runs both at once, and lets Ctrl-C reach both.
status=0
{ run_plain >&3 | run_raced; } 3>&1 || status=1
if [ -z "${TEST_EVENTS:-}" ]; then
	printf '\nSummary:\n'
	cat "$events"/long.* | "$work/testreport" -summary
fi
exit $status
