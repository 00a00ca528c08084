package systemtest

import (
	"flag"
	"slices"
	"strings"
	"testing"
)

// way is how the nodes of a test run. It is also the name of a subtest, so that a test's name says how it ran.
type way string

const (
	today   way = "today"   // today's build, without TLS
	mixed   way = "mixed"   // n1 runs the released build, the others today's
	secured way = "secured" // today's build with --secret-file
)

var (
	buildsFlag = flag.String("builds", "usual", `builds in the clusters of most tests: "today"; "mixed", where n1 runs the released build; `+
		`"usual": each test runs in its usual way, which may be secured`)
	securedFlag = flag.Bool("secured", false, "run the nodes of all tests with --secret-file")
)

// inWay runs a test in one of the given ways. The flags, or -run with the name of a subtest like TestKill/secured, select the way.
// Without them it runs in the first one, its usual way. The usual ways are spread over the tests, so that CI covers all three.
func inWay(t *testing.T, test func(*testing.T), ways ...way) {
	t.Helper()
	if run := flag.Lookup("test.run").Value.String(); *securedFlag || !strings.Contains(run, "/") {
		ways = []way{choose(t, ways)}
	}
	for _, w := range ways {
		t.Run(string(w), func(t *testing.T) {
			race := ""
			if raceEnabled {
				race = " -race"
			}
			t.Logf("%s nodes. To repeat: go test ./cmd/ringkv/systemtest -count=1 -v%s -run '%s'", w, race, strings.ReplaceAll(t.Name(), "/", "$/"))
			test(t)
		})
	}
}

// choose returns the way that the flags select, or the usual one.
func choose(t *testing.T, ways []way) way {
	t.Helper()
	switch {
	case *securedFlag:
		return secured
	case *buildsFlag == "today":
		return today
	case *buildsFlag == "mixed" && slices.Contains(ways, mixed):
		return mixed
	case *buildsFlag == "mixed":
		return today
	case *buildsFlag != "usual":
		t.Fatalf("-builds=%s: want today, mixed or usual", *buildsFlag)
	}
	return ways[0]
}

// wayOf returns the way in which inWay runs a test; today's for other tests.
func wayOf(t *testing.T) way {
	for _, name := range strings.Split(t.Name(), "/")[1:] {
		if w := way(name); w == mixed || w == secured {
			return w
		}
	}
	return today
}
