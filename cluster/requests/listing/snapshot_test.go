package listing

import (
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/ring"
)

func TestSnapshotNeedsItsWitnesses(t *testing.T) {
	one, two := readindex.Witness{Node: 1}, readindex.Witness{Node: 2}
	voted := two
	voted.Version.Changes++
	for name, c := range map[string]struct {
		answer readindex.Witness
		want   []ring.NodeID
	}{
		"the same version": {two, nil},
		"another version":  {voted, []ring.NodeID{1}},
		"another node":     {readindex.Witness{Node: 3}, []ring.NodeID{1}},
	} {
		s := snapshotRead{testimonies: map[ring.NodeID]testimony{}}
		for _, sent := range []testimony{{one, []readindex.Witness{two}}, {c.answer, []readindex.Witness{one}}} {
			resp, err := decodeSnapshotResponse(encodeSnapshotResponse(snapshotResponse{scanResponse: scanResponse{testimony: sent}}))
			if err != nil || resp.changed {
				t.Fatalf("%s: %+v, %v", name, resp, err)
			}
			s.testimonies[sent.self.Node] = resp.testimony
		}
		if got := s.Unconfirmed(); !slices.Equal(got, c.want) {
			t.Errorf("%s: unconfirmed are %v, want %v", name, got, c.want)
		}
	}
}
