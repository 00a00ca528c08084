package worker_test

import (
	"slices"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// The engine shows the state as of the check, although later entries are committed with it.
func TestCheckSeesItsIndex(t *testing.T) {
	m := newTestNode(t)
	seen := make(map[uint64]string)
	m.onCheck = func(p ring.PartitionID, index uint64) { seen[index] = m.get(p, "k") }
	m.openDisks()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.install("first", 20, 3)
	check := command.Append(nil, &command.Command{Kind: command.KindCheck, Level: feature.ReplicaChecks})
	app := appendFrom(4, 20, 3, 5, 25)
	for i, data := range [][]byte{put(0, "k", "a").Data, check, put(0, "k", "b").Data, check, put(0, "k", "c").Data} {
		app.Entries[i].Data = slices.Clone(data)
	}
	m.worker.Deliver(0, app)
	m.settle()
	if len(seen) != 2 || seen[22] != "a" || seen[24] != "b" || m.get(0, "k") != "c" {
		t.Errorf("checks saw %v, and k is %s", seen, m.get(0, "k"))
	}
}
