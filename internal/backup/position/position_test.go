package position_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/ringkv/ringkv/internal/backup/position"
)

var sample = position.Position{Cluster: "c", Restore: 1 << 63, Partitions: []position.Partition{
	{Applied: 5, AppliedClock: 900, Clock: 1000}, {Applied: 1 << 40, Clock: 7}, {Applied: 2, AppliedClock: 1<<64 - 1, Clock: 1 << 50},
}}

func TestRoundTrip(t *testing.T) {
	b := sample.Append(nil)
	if got, err := position.Parse(b); err != nil || !reflect.DeepEqual(*got, sample) || got.Number() != 7+1<<40 {
		t.Fatalf("got %+v, %v", got, err)
	}
	for end := range b {
		if _, err := position.Parse(b[:end]); !errors.Is(err, position.ErrMalformed) {
			t.Errorf("cut after %d bytes: %v", end, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := position.Parse(b)
		if err != nil {
			return
		}
		if again, err := position.Parse(p.Append(nil)); err != nil || !reflect.DeepEqual(again, p) {
			t.Fatalf("%+v came back as %+v, %v", p, again, err)
		}
	})
}
