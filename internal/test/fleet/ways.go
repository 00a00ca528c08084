package fleet

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
)

// Way is how the nodes of a test run. It is also the name of a subtest, so that a test's name says how it ran.
type Way string

// The ways in which a test can run.
const (
	Today   Way = "today"   // today's build, without TLS
	Mixed   Way = "mixed"   // n1 runs the latest release, the others today's build
	Secured Way = "secured" // today's build with --secret-file
)

//nolint:gochecknoglobals // flags of go test
var (
	buildsFlag = flag.String("builds", "usual", `builds in the clusters of most tests: "today"; "mixed", where n1 runs the latest release; `+
		`"usual": each test runs in its usual way, which may be secured`)
	securedFlag = flag.Bool("secured", false, "run the nodes of all tests with --secret-file")
)

// InWay runs a test in one of the given ways. The flags, or -run with the name of a subtest like TestKill/secured, select the way.
// Without them it runs in the first one, its usual way. The usual ways are spread over the tests, so that the search covers all.
func InWay(t *testing.T, test func(*testing.T), ways ...Way) {
	t.Helper()
	if run := flag.Lookup("test.run").Value.String(); *securedFlag || !strings.Contains(run, "/") {
		ways = []Way{choose(t, ways)}
	}
	for _, w := range ways {
		t.Run(string(w), func(t *testing.T) {
			race := ""
			if tier.DetectsRaces() {
				race = " -race"
			}
			t.Logf("%s nodes. To repeat: go test ./internal/test/systemtest -count=1 -v%s -run '%s'",
				w, race, strings.ReplaceAll(t.Name(), "/", "$/"))
			test(t)
		})
	}
}

// choose returns the way that the flags select, or the usual one.
func choose(t *testing.T, ways []Way) Way {
	t.Helper()
	switch {
	case *securedFlag:
		return Secured
	case *buildsFlag == "today":
		return Today
	case *buildsFlag == "mixed":
		if slices.Contains(ways, Mixed) {
			return Mixed
		}
		return Today
	case *buildsFlag != "usual":
		t.Fatalf("-builds=%s: want today, mixed or usual", *buildsFlag)
	}
	return ways[0]
}

// WayOf returns the way in which InWay runs a test; today's for other tests.
func WayOf(t *testing.T) Way {
	for _, name := range strings.Split(t.Name(), "/")[1:] {
		if w := Way(name); w == Mixed || w == Secured {
			return w
		}
	}
	return Today
}

// onePartition is the name of the subtest whose clusters have one partition.
const onePartition = "one-partition"

// InBothShapes runs a test as it is, and again with one partition in all its clusters.
func InBothShapes(t *testing.T, test func(*testing.T)) {
	t.Helper()
	t.Run("many-partitions", test)
	t.Run(onePartition, test)
}
