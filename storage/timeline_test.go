package storage_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// applyInTerm applies the empty entry of a new leader, or with an ID other than 0 a KindTimeline.
func (r *replica) applyInTerm(term uint64, id uint32) command.Result {
	r.t.Helper()
	var data []byte
	if id != 0 {
		data = command.Append(nil, &command.Command{Kind: command.KindTimeline, Level: feature.Timelines, Timeline: id})
	}
	b := r.e.Batch()
	defer b.Discard()
	res, err := r.p.Apply(b, r.p.Meta().Applied+1, term, data)
	r.must(errors.Join(err, r.p.Flush(b), b.Commit()))
	return res
}

func TestTimelines(t *testing.T) {
	r := writtenReplica(t)
	before := r.hash()
	for _, id := range []uint32{7, 8} {
		if res := r.applyInTerm(2, id); res.Status != command.StatusTimeline || res.Version != 2 || res.Count != 7 {
			t.Errorf("%+v, want the first ID of term 2", res)
		}
	}
	if r.hash() == before {
		t.Error("the hash does not cover the timelines")
	}
	earlier := r.p.Meta()
	r.applyInTerm(3, 0)
	r.applyInTerm(4, 9)
	want := []layout.Timeline{{ID: 7, Term: 2, End: earlier.Applied}, {ID: 9, Term: 4}}
	r.must(r.install(r.snapshot()))
	if got := r.p.Meta().Timelines; !slices.Equal(got, want) || earlier.Timelines[0].End != 0 {
		t.Errorf("after a raft snapshot %+v, want %+v; an earlier copy has %+v", got, want, earlier.Timelines)
	}
	for term := range uint64(layout.MaxTimelines - 1) {
		r.applyInTerm(5+term, 10)
	}
	if got := r.p.Meta().Timelines; len(got) != layout.MaxTimelines || got[0].ID != 9 {
		t.Errorf("%+v, want all but the oldest", got)
	}
}
