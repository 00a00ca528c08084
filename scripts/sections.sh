# shellcheck shell=bash
# What the gate (.ci/run) and the search (scripts/search.sh) share. They source this file in the root of the repository, call begin, run
# their sections, and call finish. TEST_EVENTS may name a new directory, which then keeps the events of go test.

# begin gate|search: installs what is missing, and compiles.
begin() {
	export CI=true                  # a test that lacks a tool fails, and is not skipped
	export GOFLAGS=-trimpath        # compiled packages then name no directory, so that the build cache serves every checkout and commit
	export GORACE=atexit_sleep_ms=0 # otherwise each program that the tests run waits a second before it exits
	export RAPID_NOFAILFILE=1       # later runs in this checkout would replay the file of a failed property
	unset LONG_TESTS
	exec </dev/null
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	events=${TEST_EVENTS:-$work/events}
	mkdir "$events"
	touch "$events/all.json"
	section install scripts/install-tools.sh "$1"
	tree_before=$(git status --porcelain)
	section build build
	if [ -s "$work/failed" ]; then
		cat "$work/sections"
		exit 1
	fi
}

build() {
	go build ./... &&
		go -C scripts/tools build -o "$work/testreport" ./testreport &&
		go -C scripts/tools/s3server tool -n versitygw >/dev/null # so that no test compiles it beside real nodes
}

# section NAME COMMAND...: runs the command, and notes its result and its times. A failure does not end the script. The CPU time is that
# of all processes that the command has waited for, so it lacks that of containers.
section() {
	local name=$1 result=ok TIMEFORMAT='%0R %0U %0S' output=$work/output.$BASHPID times=$work/times.$BASHPID wall user system
	shift
	printf '\n=== %s\n' "$name"
	{ time "$@" 2>&1 | tee "$output" || result=FAILED; } 2>"$times"
	read -r wall user system <"$times"
	printf '=== %-22s %-6s %5d s, CPU %5d s\n' "$name" "$result" "$wall" "$((user + system))" | tee -a "$work/sections"
	if [ "$result" != ok ]; then
		note_failure "$name" "$@" <"$output" >>"$work/failed"
	fi
}

# side_by_side FIRST SECOND: calls two functions with sections at the same time, and waits for both. The output and the events of the second
# are held back until then, so that they do not mix with those of the first.
side_by_side() {
	local held
	held=$(mktemp -d "$work/held.XXXXXX")
	touch "$held/all.json"
	# No data flows through the pipe. Unlike a background job, both sides of a pipe end on Ctrl-C.
	{ events=$held "$2" >"$held/output" 2>&1; } | { "$1" </dev/null; }
	cat "$held/output"
	cat "$held/all.json" >>"$events/all.json"
	rm -r "$held"
}

# note_failure NAME COMMAND...: prints the end of a section's output, which it reads from standard input, without the tests that have passed.
note_failure() {
	printf 'failed: section %s\n' "$1"
	shift
	sed -E '/^ok |^ *[0-9.]+ s  [^ ]+ [^ ]+$/d' | tail -n 5 | cut -c -200 | sed 's/^/    /'
	if [[ $1 == scripts/* ]]; then
		printf '    repeat: %s%s\n' "${TEST_SEED:+TEST_SEED=$TEST_SEED }" "$1"
	fi
}

# go_test [-C DIR] ARGUMENT...: go test, with a line for each package and each slow test. A flag must have its value in the same argument.
# In the main module it does not vet, because scripts/lint.sh runs the same analyzers there. The linter does not see the other modules.
go_test() {
	local dir=. argument flags=()
	if [ "$1" = -C ]; then
		dir=$2
		shift 2
	else
		set -- -vet=off "$@"
	fi
	for argument in "$@"; do
		case $argument in
		-run=* | -skip=* | -p=* | -binary=*) ;; # they do not belong to the command that repeats one test
		-trimpath) ;;                           # that command always has it
		-*) flags+=("$argument") ;;
		esac
	done
	{
		printf '{"Action":"command","Env":"CI=true %s","Flags":"-trimpath -timeout=60m %s"}\n' \
			"${TEST_SEED:+TEST_SEED=$TEST_SEED} ${LONG_TESTS:+LONG_TESTS=$LONG_TESTS}" "${flags[*]}"
		go -C "$dir" test -json -count=1 -timeout=60m "$@"
	} | tee -a "$events/all.json" | "$work/testreport"
}

# test_tools: tests the programs and documents whose checks are modules of their own.
test_tools() {
	local dir status=0
	for dir in openapi grafana tools tools/compare; do
		go_test -C "scripts/$dir" ./... || status=1
	done
	return "$status"
}

# audit gate|search: fails if a test of the repository has not run, although it belongs to this script.
audit() { "$work/testreport" -audit "$1" <"$events/all.json"; }

tree_is_unchanged() {
	local now
	now=$(git status --porcelain)
	if [ "$now" != "$tree_before" ]; then
		printf 'the run changed the tree:\n%s\n' "$now"
		return 1
	fi
}

# finish: prints the summary, and exits. A reader may see only the end of the output, so the failures come last.
finish() {
	section 'clean tree' tree_is_unchanged
	printf '\n=== the slowest tests, the packages, and the skipped tests\n'
	"$work/testreport" -summary <"$events/all.json" >"$work/summary"
	sed -E '/^failed: |^[0-9]+ passed, /,$d' "$work/summary"
	printf '\n'
	cat "$work/sections"
	[ ! -s "$work/failed" ] || cat "$work/failed"
	sed -nE '/^failed: |^[0-9]+ passed, /,$p' "$work/summary"
	if [ -s "$work/failed" ]; then
		printf '=== FAILED after %d s\n' "$SECONDS"
		exit 1
	fi
	printf '=== all passed in %d s\n' "$SECONDS"
}
