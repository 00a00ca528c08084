// Package tier divides the tests into three tiers. The quick tier is what "go test -trimpath ./..." runs: it needs only Go. The long tier
// adds the tests that take longer, or need root, the git history or other programs. The gate, .ci/run, runs these two. Only the search,
// scripts/search.sh, runs the third. docs/contributing.md says how long each takes.
//
// The gate runs a test again only if the second run may differ. scripts/tools/testreport decides that by the functions of this package
// that the test leads to. So a new function whose result depends on the long tier or on the race detector must be named there.
//
// Only tests and their support import this package.
package tier

import (
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
)

// variable is the environment variable that selects the tiers. The value gate adds the long tier, and any other value adds the search's
// tier too. It lacks the prefix RINGKV_, because nodes that a test starts would take it for a setting.
const (
	variable = "LONG_TESTS"
	gate     = "gate"
)

// IsLong reports whether the long tier runs.
func IsLong() bool { return os.Getenv(variable) != "" }

// IsSearch reports whether the search's tier runs.
func IsSearch() bool { return IsLong() && os.Getenv(variable) != gate }

// Long skips the test unless the long tier runs, or the flag -run has selected the test.
func Long(t testing.TB) {
	t.Helper()
	if !IsLong() && !selected() {
		t.Skipf("a long test: %s=1 runs it, and so does -run with its name", variable)
	}
}

// Search skips the test unless the search's tier runs, or the flag -run has selected the test. It is for tests that are too long for the
// gate, or whose result depends on the timing of real processes.
func Search(t testing.TB) {
	t.Helper()
	t.Attr("tier", "search") // tells scripts/tools/testreport that the gate may skip the test
	if !IsSearch() && !selected() {
		t.Skipf("a test of the search: %s=1 runs it, and so does -run with its name", variable)
	}
}

// selected reports whether the flag -run selects tests of any tier. In the gate it only narrows the gate's tests.
func selected() bool {
	run := flag.Lookup("test.run")
	return !IsLong() && run != nil && run.Value.String() != ""
}

// DetectsRaces reports whether the race detector is on.
func DetectsRaces() bool { return builtWith("-race") }

// TrimPathFlag returns the flag -trimpath with the value that it had for this test binary. A test passes it to each go command that
// compiles. With the other value, that command would find no package of the test in the build cache.
func TrimPathFlag() string { return "-trimpath=" + strconv.FormatBool(builtWith("-trimpath")) }

// builtWith reports whether a boolean flag of the go command was set for this binary.
func builtWith(name string) bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: name, Value: "true"})
}

// NoRace skips the test under the race detector, which makes it up to ten times as slow. It is for tests that repeat one scenario for
// each bit or file operation, or for thousands of callers. The detector must see their goroutines in a smaller test.
func NoRace(t testing.TB) {
	t.Helper()
	if DetectsRaces() {
		t.Skip("too slow under the race detector")
	}
}

// Pick returns the size of a test, such as a number of runs, for the tier that runs.
func Pick[T any](quick, long T) T {
	if IsLong() {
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
// Runs that select tests or benchmarks outside the gate stay as they are, because they may be measurements.
func AllowGarbage() (end func()) {
	flag.Parse()       //nolint:revive // TestMain calls this, and m.Run would parse the flags next
	var ballast []byte // never touched, so it is not resident
	if os.Getenv(variable) == gate || flag.Lookup("test.run").Value.String() == "" && flag.Lookup("test.bench").Value.String() == "" {
		ballast = make([]byte, 64<<20)
	}
	return func() { runtime.KeepAlive(ballast) }
}
