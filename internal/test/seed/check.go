package seed

import (
	"flag"
	"strconv"
	"sync"
	"testing"

	"pgregory.net/rapid"
)

const rapidFlag = "rapid.seed"

// seedRapid sets rapid's flag once, before any check reads it. Setting it for each check would race with those of parallel tests.
var seedRapid sync.Once //nolint:gochecknoglobals // the flag is global too

// Check is rapid.Check with the seed of the run. The flag -rapid.seed and the variable RAPID_SEED override that seed.
//
// rapid adds about n²/2 to the seed for its nth case, so the first 44,000 cases stay within the seeds of the run.
func Check(t testing.TB, property func(*rapid.T)) {
	t.Helper()
	first := Base(t) + 1 // with 0, rapid draws a seed
	seedRapid.Do(func() {
		value := flag.Lookup(rapidFlag).Value
		if !given(rapidFlag) && value.String() == "0" {
			_ = value.Set(strconv.FormatUint(first, 10)) // the flag accepts any uint64
		}
	})
	rapid.Check(t, property)
}

// MakeCheck returns a function for t.Run that calls Check.
func MakeCheck(property func(*rapid.T)) func(*testing.T) {
	return func(t *testing.T) {
		t.Helper()
		Check(t, property)
	}
}
