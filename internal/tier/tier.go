// Package tier divides the tests into two tiers. The quick tier is what "go test ./..." runs: it needs only Go, and takes at most
// three minutes on two cores. The long tier adds the tests that take longer, or need root, the git history or other programs.
//
// Only tests import this package.
package tier

import (
	"flag"
	"os"
	"runtime"
	"strconv"
	"testing"
)

// variable is the environment variable that selects the long tier. It lacks the prefix RINGKV_, because nodes that a test starts
// would take it for a setting.
const variable = "LONG_TESTS"

func long() bool { return os.Getenv(variable) != "" }

// IsLong reports whether the long tier runs. It marks the test as one whose size depends on the tier: CI leaves other tests out of the
// long tier, if they have passed in the quick one and need no race detector.
func IsLong(t testing.TB) bool {
	t.Attr("size-by-tier", "true") // for scripts/tools/testreport
	return long()
}

// Long skips the test unless the long tier runs, or the flag -run has selected the test.
func Long(t testing.TB) {
	t.Helper()
	if run := flag.Lookup("test.run"); !long() && (run == nil || run.Value.String() == "") {
		t.Skipf("a long test: %s=1 runs it, and so does -run with its name", variable)
	}
}

// Pick returns the size of a test, such as a number of runs, for the tier that runs.
func Pick[T any](t testing.TB, quick, long T) T {
	if IsLong(t) {
		return long
	}
	return quick
}

// Overlap lets n parallel tests of the package run at a time, if there are fewer processors than that. It suits tests that mostly wait.
// TestMain calls it before the flags are parsed, so -parallel overrides it.
func Overlap(n int) {
	_ = flag.Set("test.parallel", strconv.Itoa(max(n, runtime.GOMAXPROCS(0)))) // package testing has defined the flag
}

// AllowGarbage lets 64 MiB more of garbage accumulate, as a node does, until end is called. It suits packages whose tests open thousands
// of engines: each takes megabytes of a tiny heap, so the collector would run all the time. TestMain defers end after it has set its flags.
// Runs with -run or -bench stay as they are, because they may be measurements.
func AllowGarbage() (end func()) {
	flag.Parse()       //nolint:revive // TestMain calls this, and m.Run would parse the flags next
	var ballast []byte // never touched, so it is not resident
	if flag.Lookup("test.run").Value.String() == "" && flag.Lookup("test.bench").Value.String() == "" {
		ballast = make([]byte, 64<<20)
	}
	return func() { runtime.KeepAlive(ballast) }
}
