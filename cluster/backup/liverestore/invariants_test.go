package liverestore

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/seed"
)

// No input breaks an invariant, so each case begins with a state that only a bug would leave.
func TestBrokenInvariantsWriteNothing(t *testing.T) {
	nine := Item{Key: "{j}", Value: []byte("9"), Version: 1}
	writeJournal := func(r *round, last int64, c comparison) error {
		c.limit = maxAppended
		_, err := (&journal{round: r, group: &group{key: "{j}", last: last}}).restoreJournal(t.Context(), &c)
		return err
	}
	for want, broken := range map[string]func(*round) error{
		"before the other keys": func(r *round) error {
			r.postponed = newSorter(&r.Config)
			return writeJournal(r, 0, comparison{live: nine, isNumber: true, target: 10})
		},
		"fall from 9 to 3":   func(r *round) error { return writeJournal(r, 0, comparison{live: nine, isNumber: true, target: 3}) },
		"10, below entry 11": func(r *round) error { return writeJournal(r, 11, comparison{live: nine, isNumber: true, target: 10}) },
		"without overwrite": func(r *round) error {
			return (&journal{round: r, group: &group{key: "{j}"}}).checkWrites(&comparison{unequal: 1})
		},
		"batch has 17 keys": func(r *round) error { return r.startBatch(t.Context(), batch{items: make([]Item, batchKeys+1)}) },
		"out of order": func(r *round) error {
			unsorted := &spill{}
			for _, key := range []string{"{k}", "{j}"} {
				unsorted.buffer = appendRecord(unsorted.buffer, &record{Item: Item{Key: key, Value: []byte("1")}})
			}
			return r.restoreSorted(t.Context(), unsorted)
		},
	} {
		t.Run(want, func(t *testing.T) {
			c := newFakeCluster("{j}=9")
			err := broken(&round{restore: &restore{Config: Config{Cluster: c, Workers: 1}}})
			if !errors.Is(err, errInvariant) || !strings.Contains(err.Error(), want) || len(c.written) > 0 {
				t.Errorf("%v, after writes to %q", err, c.written)
			}
		})
	}
}

// A backup may have any keys and values, even the same key twice.
func TestNoSourceBreaksAnInvariant(t *testing.T) {
	rng := seed.Rand(t)
	numbers := []int64{1, 2, 3, maxAppended, maxAppended + 1, math.MaxInt64}
	values := []string{"", "a", "-1", "0", "1", "2", "02", "999999999999999999", "1000000000000000000", "9223372036854775807"}
	draw := func() []Item {
		items := make([]Item, rng.IntN(8))
		for i := range items {
			items[i] = Item{Key: "{j}", Value: []byte(values[rng.IntN(len(values))])}
			for range rng.IntN(3) {
				items[i].Key = entryKey(items[i].Key, numbers[rng.IntN(len(numbers))])
			}
		}
		return items
	}
	for i := range 500 {
		c, source, live := newFakeCluster(""), draw(), draw()
		c.set(live...)
		if _, _, err := c.restore(t, Config{}, i%2 == 0, source); err != nil {
			t.Fatalf("%v into %v: %v", source, live, err)
		}
	}
}
