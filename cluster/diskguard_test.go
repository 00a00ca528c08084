package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

// reserve is the disk reserve of the nodes of these tests, in bytes.
const reserve = 64 << 20

// plenty, low, tight and none are free bytes.
const (
	plenty = 4 * reserve
	low    = reserve - 1
	tight  = reserve/2 - 1
	none   = reserve/4 - 1
)

// usageOf is how full a disk with so many free bytes is.
func usageOf(free int64) worker.DiskUsage {
	m, err := diskspace.New("", reserve, func(string) (int64, error) { return free, nil })
	if err != nil {
		panic(err)
	}
	return m.Usage()
}

// fill sets the free space of some nodes and waits until all nodes know.
func (c *testCluster) fill(free int64, nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		c.free[i].Store(free)
	}
	c.wait("all nodes know whose disks are low", func() bool {
		for _, n := range c.nodes {
			known, full := 0, 0
			for i := range c.nodes {
				if c.nodes[i].disk.Usage() != usageOf(c.free[i].Load()) {
					return false
				}
				if c.free[i].Load() < reserve {
					known++
				}
				if usageOf(c.free[i].Load()) == worker.Full {
					full++
				}
			}
			if len(n.disk.LowDiskNodes()) != known || len(n.disk.FullDiskNodes()) != full {
				return false
			}
		}
		return true
	})
}

// One of three disks is full: its node transfers its leaderships, takes no puts, and serves stale reads. The others go on. With
// space again the node catches up and leads again.
func TestOneFullDisk(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		keys := c.keys()
		for _, k := range keys {
			c.must("put", c.put(0, k))
		}
		c.fill(none, 2)
		c.wait("leadership transfers", func() bool { return !c.leads(2) })
		for i := range c.nodes {
			for _, k := range keys {
				c.must("put beside a full disk", c.put(i, k))
				c.must("put beside a full disk", c.put(i, "new/"+k))
				c.must("get beside a full disk", c.get(i, "new/"+k, false))
			}
		}
		c.must("stale get at the full node", c.get(2, keys[0], true))
		if err := c.get(2, "new/"+keys[0], true); !errors.Is(err, engine.ErrNotFound) {
			t.Errorf("the full node took a put: %v", err)
		}
		c.fill(plenty, 2)
		c.wait("caught up", func() bool { return c.get(2, "new/"+keys[0], true) == nil })
		c.wait("leaders where they belong", c.settled)
	})
}

// All disks are full: only puts are refused, at once, with ErrDiskFull.
func TestAllDisksFull(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, free := range map[string]int64{"low": low, "tight": tight} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTestCluster(t, 3)
				keys := c.keys()
				for _, k := range keys {
					c.must("put", c.put(0, k))
					c.must("put", c.put(0, "other/"+k))
				}
				c.fill(free, 0, 1, 2)
				for i, n := range c.nodes {
					for _, k := range keys {
						if err := c.put(i, k); !errors.Is(err, diskspace.ErrFull) {
							t.Errorf("put: %v", err)
						}
						c.must("get", c.get(i, k, false))
					}
					c.must("delete", c.delete(i, "other/"+keys[i]))
					if err := c.get(i, "other/"+keys[i], false); !errors.Is(err, engine.ErrNotFound) {
						t.Errorf("get of what was deleted: %v", err)
					}
					c.must("running", n.Err())
				}
				c.fill(plenty, 0, 1, 2)
				for _, k := range keys {
					c.must("put with room again", c.put(0, k))
				}
			})
		})
	}
}

// The disks have not even space for deletes: reads go on, also under a new leader.
func TestNoSpaceAtAll(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		keys := c.keys()
		for _, k := range keys {
			c.must("put", c.put(0, k))
		}
		c.fill(none, 0, 1, 2)
		if err := errors.Join(c.put(0, keys[0]), c.delete(0, keys[0])); !errors.Is(err, diskspace.ErrFull) {
			t.Errorf("put and delete: %v", err)
		}
		c.close(2, c.nodes[2])
		c.nodes = c.nodes[:2]
		for i, n := range c.nodes {
			for _, k := range keys {
				c.must("get after the loss of a node", c.get(i, k, false))
			}
			c.must("running", n.Err())
		}
		c.fill(plenty, 0, 1)
		for _, k := range keys {
			c.must("delete with room again", c.delete(0, k))
			c.must("put with room again", c.put(0, k))
		}
	})
}

// Two of three disks are full: soon no majority could commit a put, so puts are refused at once.
func TestMajorityFull(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		keys := c.keys()
		c.must("put", c.put(0, keys[0]))
		c.fill(tight, 1, 2)
		for i := range c.nodes {
			if err := c.put(i, keys[0]); !errors.Is(err, diskspace.ErrFull) {
				t.Errorf("put: %v", err)
			}
		}
		c.must("delete", c.delete(1, keys[0]))
		c.fill(none, 1, 2)
		for i := range c.nodes {
			if err := c.delete(i, keys[1]); !errors.Is(err, diskspace.ErrFull) {
				t.Errorf("delete that only one node would store: %v", err)
			}
		}
	})
}

// A node does not start without the space that the engine needs, and the error says what to do.
func TestNoStartOnAFullDisk(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		cfg := emptyCluster(t).config("n1")
		cfg.MinFreeBytes, cfg.FreeBytes = 0, func(string) (int64, error) { return 100 << 20, nil }
		n, err := Start(cfg)
		if !errors.Is(err, diskspace.ErrFull) {
			if n != nil {
				_ = n.Close()
			}
			t.Fatalf("started: %v", err)
		}
		t.Log(err)
	})
}

// The cluster state can be changed however full the disks are.
func TestMetadataOnFullDisks(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.fill(none, 0)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := c.nodes[0].clusterState.Change(ctx, func(s *meta.State) (*meta.State, error) { return s.SetDown(1, true) })
		c.must("change the State", err)
	})
}
