package membership

import (
	"bytes"
	"context"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// lastWrite is a Store that only takes writes.
type lastWrite struct {
	Store
	value []byte
}

func (s *lastWrite) WriteMeta(_ context.Context, w keys.Write) (command.Result, error) {
	s.value = w.Value
	return command.Result{Status: command.StatusReplaced}, nil
}

func TestFormerPlacementWaitsForItsLevel(t *testing.T) {
	for level, want := range map[feature.Level]bool{feature.FormerPlacements - 1: false, feature.FormerPlacements: true} {
		store := &lastWrite{}
		c := &ClusterState{store: store, level: func() feature.Level { return level }}
		if _, err := c.write(t.Context(), &meta.State{Former: [][]ring.NodeID{{1}}}, 1); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(store.value, []byte(`"former"`)) != want {
			t.Errorf("level %d stores %s", level, store.value)
		}
	}
}

func TestPendingZonesWaitForTheirLevel(t *testing.T) {
	for level, want := range map[feature.Level]bool{feature.PendingZones - 1: false, feature.PendingZones: true} {
		store := &lastWrite{}
		c := &ClusterState{store: store, level: func() feature.Level { return level }}
		if _, err := c.write(t.Context(), &meta.State{ZonesPending: true}, 1); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(store.value, []byte(`"zones_pending"`)) != want {
			t.Errorf("level %d stores %s", level, store.value)
		}
	}
}
