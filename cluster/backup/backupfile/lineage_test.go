package backupfile_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
)

// at returns the position of one partition at the end of its last timeline.
func at(from uint64, timelines ...backupfile.Timeline) *backupfile.Position {
	return &backupfile.Position{
		Partitions: []backupfile.PartitionPosition{{Applied: timelines[len(timelines)-1].End}},
		Lineages:   []backupfile.Lineage{{From: from, Timelines: timelines}},
	}
}

func TestPrecedes(t *testing.T) {
	type timeline = backupfile.Timeline
	seen := at(0, timeline{ID: 7, End: 50})
	withoutLineage := func(applied uint64) *backupfile.Position {
		return &backupfile.Position{Partitions: []backupfile.PartitionPosition{{Applied: applied}}}
	}
	for name, tc := range map[string]struct {
		earlier, later *backupfile.Position
		want           bool
	}{
		"the same cut":                       {seen, seen, true},
		"the same term":                      {seen, at(50, timeline{ID: 7, End: 90}), true},
		"a restart":                          {seen, at(50, timeline{ID: 7, End: 50}, timeline{ID: 8, End: 90}), true},
		"a rollback that is still behind":    {seen, at(0, timeline{ID: 7, End: 49}), false},
		"a rollback into the term":           {seen, at(0, timeline{ID: 7, End: 49}, timeline{ID: 8, End: 90}), false},
		"a rollback before the term":         {seen, at(50, timeline{ID: 8, End: 90}), false},
		"a lineage that begins later":        {seen, at(51, timeline{ID: 8, End: 90}), true},
		"the level has risen":                {withoutLineage(40), seen, true},
		"a rollback to before the new level": {seen, withoutLineage(90), false},
	} {
		if got := tc.earlier.Precedes(tc.later); got != tc.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func FuzzLineages(f *testing.F) {
	sample := at(3, backupfile.Timeline{ID: 1<<32 - 1, End: 5}, backupfile.Timeline{ID: 8, End: 1 << 40})
	var h backupfile.Header
	h.SetPosition(sample)
	if got, err := h.ParsePosition(); err != nil || !reflect.DeepEqual(got, sample) {
		f.Fatalf("%+v, %v; want %+v", got, err, sample)
	}
	for end := range h.Lineages {
		f.Add(h.Lineages[:end+1])
	}
	f.Fuzz(func(t *testing.T, lineages []byte) {
		p, err := (&backupfile.Header{Position: h.Position, Lineages: lineages}).ParsePosition()
		if errors.Is(err, backupfile.ErrMalformedPosition) {
			return
		}
		var again backupfile.Header
		again.SetPosition(p)
		if got, err := again.ParsePosition(); err != nil || !reflect.DeepEqual(got, p) || !p.Precedes(p) {
			t.Errorf("%+v becomes %+v, %v", p, got, err)
		}
	})
}
