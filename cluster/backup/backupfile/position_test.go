package backupfile_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
)

var samplePosition = backupfile.Position{Cluster: "c", Restore: 1 << 63, Partitions: []backupfile.PartitionPosition{
	{Applied: 5, AppliedClock: 900, Clock: 1000}, {Applied: 1 << 40, Clock: 7}, {Applied: 2, AppliedClock: 1<<64 - 1, Clock: 1 << 50},
}}

func TestPositionRoundTrip(t *testing.T) {
	b := samplePosition.Append(nil)
	if got, err := backupfile.ParsePosition(b); err != nil || !reflect.DeepEqual(*got, samplePosition) || got.Number() != 7+1<<40 {
		t.Fatalf("got %+v, %v", got, err)
	}
	for end := range b {
		if _, err := backupfile.ParsePosition(b[:end]); !errors.Is(err, backupfile.ErrMalformedPosition) {
			t.Errorf("cut after %d bytes: %v", end, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(samplePosition.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := backupfile.ParsePosition(b)
		if err != nil {
			return
		}
		if again, err := backupfile.ParsePosition(p.Append(nil)); err != nil || !reflect.DeepEqual(again, p) {
			t.Fatalf("%+v came back as %+v, %v", p, again, err)
		}
	})
}
