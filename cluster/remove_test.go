package cluster

import (
	"bytes"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// A running node that was removed stops with ErrLeft, which tells its supervisor not to restart it.
func TestRunningNodeFindsItHasLeft(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		n := c.nodes[2]
		c.leave(n)
		c.wait("it stops", func() bool { return n.Err() != nil })
		if err := n.Err(); !errors.Is(err, meta.ErrLeft) {
			t.Errorf("it stopped with: %v", err)
		}
	})
}

// So does a node that was admitted, and stopped before it had any cluster state.
func TestNodeThatKnewNobodyFindsItHasLeft(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		var cfg Config
		c := newTestCluster(t, 3, func(own *Config) { cfg = *own })
		n := c.nodes[2]
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		c.leave(n)

		cfg.DataDir, cfg.Join = filepath.Join(t.TempDir(), "data"), []string{"127.0.0.1:1"}
		blank, err := Start(cfg)
		if err != nil {
			t.Fatal(err)
		}
		c.must("raise", blank.log.Raise(feature.Newest)) // as a node does before it stores its membership
		if err := errors.Join(blank.Close(), n.proc.Identity().Save(cfg.DataDir)); err != nil {
			t.Fatal(err)
		}
		cfg.Join = []string{c.nodes[0].gossip.Addr()}
		again, err := Start(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = again.Close() }()
		c.wait("it stops", func() bool { return again.Err() != nil })
		if err := again.Err(); !errors.Is(err, meta.ErrLeft) {
			t.Errorf("it stopped with: %v", err)
		}
	})
}

// leave ends n's membership at once.
func (c *testCluster) leave(n *Node) {
	c.t.Helper()
	_, err := c.nodes[0].clusterState.Change(c.t.Context(), func(s *meta.State) (*meta.State, error) {
		s, err := s.Remove(n.ID())
		if err != nil {
			return nil, err
		}
		return s.Leave(n.ID())
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

// A removed node logs that it stops once, however long it takes to stop.
func TestStopRemovedLogsOnce(t *testing.T) {
	var log bytes.Buffer
	proc, err := local.Open(t.TempDir(), "n1", slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{proc: proc}
	for range 2 {
		proc.StopRemoved()
	}
	if lines := bytes.Count(log.Bytes(), []byte("\n")); lines != 1 || n.Err() != nil || proc.Done().Err() == nil {
		t.Errorf("stopped with %v, and logged\n%s", n.Err(), log.Bytes())
	}
}
