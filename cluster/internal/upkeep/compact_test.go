package upkeep

import (
	"math"
	"testing"
)

// Tables are written anew once when the disk fills up, and then only after enough was deleted, however little is stored.
func TestWorthCompacting(t *testing.T) {
	for _, c := range []struct {
		name        string
		before, now uint64
		want        bool
	}{
		{"the disk has just filled up", math.MaxUint64, 1 << 30, true},
		{"nothing was deleted", 1 << 30, 1 << 30, false},
		{"enough was deleted", 1 << 30, 1<<30 - compactGain, true},
		{"too little was deleted", 1 << 30, 1<<30 - compactGain + 1, false},
		{"little is stored", 20 << 20, 20 << 20, false},
		{"little was stored, nothing is left", compactGain - 1, 0, false},
		{"all that was stored is deleted", compactGain, 0, true},
	} {
		if got := worthCompacting(c.before, c.now); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
