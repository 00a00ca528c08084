package listing

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fakenode"
	"github.com/ringkv/ringkv/ring"
)

func TestSnapshotKeepsItsPauseDuringATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, began := newListedNode(t, map[string]string{"a": "1"}, map[string]string{"a": "2"}), time.Now()
		n.lister.cfg.Router.SetState(&meta.State{Partitions: fakenode.Partitions, Nodes: []meta.Node{{ID: 1}}})
		n.Refuses = func(p ring.PartitionID) bool { return p == 1 && time.Since(began) > 120*time.Millisecond }
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go func() { _, _ = n.lister.List(ctx, List{Snapshot: true, Limit: 9, MaxBytes: 99}) }()
		if time.Sleep(190 * time.Millisecond); !n.lister.store.Pauses().Any() {
			t.Error("the pause has ended as soon as a leader was missing")
		}
	})
}

func TestSnapshotNeedsItsWitnesses(t *testing.T) {
	one, two := executor.Witness{Node: 1}, executor.Witness{Node: 2}
	voted := two
	voted.Version.Changes++
	for name, c := range map[string]struct {
		answer executor.Witness
		want   []ring.NodeID
	}{
		"the same version": {two, nil},
		"another version":  {voted, []ring.NodeID{1}},
		"another node":     {executor.Witness{Node: 3}, []ring.NodeID{1}},
	} {
		s := snapshotRead{testimonies: map[ring.NodeID]testimony{}}
		for _, sent := range []testimony{{one, []executor.Witness{two}}, {c.answer, []executor.Witness{one}}} {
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

// Older builds know no step of a snapshot, and would not pause.
func TestSnapshotNeedsItsLevel(t *testing.T) {
	r := &Lister{cfg: Config{Config: keys.Config{Level: func() feature.Level { return feature.Snapshots - 1 }}}}
	if _, err := r.snapshot(t.Context(), nil, List{Limit: 1, Snapshot: true}); !errors.Is(err, keys.ErrUpgradePending) {
		t.Error(err)
	}
}
