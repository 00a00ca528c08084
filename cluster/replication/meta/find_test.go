package meta_test

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/ring"
)

func TestFind(t *testing.T) {
	s := &meta.State{Nodes: []meta.Node{
		{ID: 1, Name: "db", State: meta.Left}, {ID: 2, Name: "3"}, {ID: 3, Name: "db"}, {ID: 4, Name: "gone", State: meta.Left}, {ID: 5, Name: "77"},
	}}
	for text, want := range map[string]ring.NodeID{"1": 1, "db": 3, "3": 3, "gone": 4, "77": 5, "6": 0, "DB": 0, "": 0} {
		if got, err := s.Find(text); got != want || errors.Is(err, meta.ErrUnknownNode) != (want == 0) {
			t.Errorf("%q: node %d, %v; want %d", text, got, err, want)
		}
	}
}
