package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// standbyPair is a source of one node, and a standby that takes its files.
type standbyPair struct {
	source, standby *testCluster
	archive         archived
	applied         string // cursor
	round           int
}

func newStandbyPair(t *testing.T, nodes int, change func(*Config)) *standbyPair {
	slow := func(c *Config) { c.Tick = 100 * time.Millisecond }
	p := &standbyPair{source: newTestCluster(t, 1, slow), standby: newTestCluster(t, nodes, slow, change)}
	p.source.beginArchive()
	return p
}

// nextFile changes, adds and deletes keys of the source, and returns its next file.
func (p *standbyPair) nextFile() []byte {
	p.round++
	for i := range 8 {
		p.source.must("put", p.source.put(0, fmt.Sprint("k", 4*p.round+i)))
	}
	p.source.must("delete", p.source.delete(0, fmt.Sprint("k", 4*p.round-1)))
	file := p.source.backup("")
	if p.applied != "" {
		var err error
		file, err = p.source.changes(0, &p.archive, func() {})
		p.source.must("changes", err)
	}
	p.archive.add(p.source, file)
	return file
}

func (p *standbyPair) load(i int, file []byte) error {
	to := standby.Point{Cursor: fmt.Sprint("file", p.round), Time: p.archive.header.Created}
	status, err := p.standby.nodes[i].Standby().Load(p.standby.t.Context(), p.applied, to, bytes.NewReader(file))
	if err != nil {
		status, _ = p.standby.nodes[i].Standby().Progress(p.standby.t.Context()) // the step may be complete
	}
	if status.Applied.Cursor != to.Cursor {
		return err
	}
	p.applied = to.Cursor
	return nil
}

// step loads the source's next file through node i, as a follower would.
func (p *standbyPair) step(i int) {
	p.standby.t.Helper()
	file := p.nextFile()
	eventually(p.standby.t, func() error { return p.load(i, file) })
}

// promote promotes the standby, and compares a backup of it with the source's files.
func (p *standbyPair) promote() standby.Status {
	c := p.standby
	c.t.Helper()
	promotion := standby.Promotion{At: p.applied, Keys: uint64(len(p.archive.keys)), Created: p.archive.header.Created}
	for key, k := range p.archive.keys {
		promotion.Bytes += uint64(len(key) + k.Length)
	}
	status, err := c.nodes[0].Standby().Promote(c.t.Context(), &promotion)
	c.must("promote", err)
	var file bytes.Buffer
	eventually(c.t, func() error { return c.nodes[0].backups.Write(c.t.Context(), nil, func() io.Writer { return &file }) })
	var has archived
	has.add(c, file.Bytes())
	for key, want := range p.archive.keys {
		if got := has.keys[key]; got != want && !want.Expires {
			c.t.Errorf("%s: got %+v, want %+v", key, got, want)
		}
	}
	for key := range has.keys {
		if _, ok := p.archive.keys[key]; !ok {
			c.t.Errorf("%s has come back", key)
		}
	}
	return status
}

// TestStandbyOutlastsChangesOfItsNodes restarts each node as an upgrade does, and replaces one by a node with an empty disk, which gets
// its replicas as snapshots. Steps go on meanwhile.
func TestStandbyOutlastsChangesOfItsNodes(t *testing.T) {
	tier.Long(t)
	for _, shape := range []struct{ nodes, replicas, partitions int }{{2, 1, 16}, {3, 2, 2}, {5, 5, 8}} {
		t.Run(fmt.Sprintf("%+v", shape), func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				p := newStandbyPair(t, shape.nodes, func(c *Config) { c.Replicas, c.Partitions = shape.replicas, shape.partitions })
				c := p.standby
				p.step(0)
				for i := range c.nodes {
					file := p.nextFile()
					if err := p.load(i, file[:len(file)-1]); !errors.Is(err, backups.ErrBadBackup) {
						t.Fatalf("a file that was cut off: %v", err)
					}
					c.restartAfter(i, func() {})
					ready(t, c.nodes[i])
					eventually(t, func() error { return p.load((i+1)%len(c.nodes), file) })
				}
				p.replaceLastNode(shape.replicas > 2)
				if shape.replicas == shape.nodes {
					for partition := range ring.PartitionID(shape.partitions) {
						if r := c.compare(partition); len(r.Unequal) > 0 {
							t.Errorf("partition %d: %+v", partition, r)
						}
					}
				}
				for i, n := range c.nodes {
					c.wait("the time of the data", func() bool {
						return n.Standby().Notes().Time.Equal(p.archive.header.Created.Truncate(time.Millisecond))
					})
					if err := c.get(i, "k9", true); !errors.Is(err, worker.ErrRestoring) {
						t.Errorf("a stale read at node %d: %v", i, err)
					}
				}
				p.promote()
			})
		})
	}
}

// replaceLastNode adds a node and removes another one, whose disk is lost at once or after its replicas have moved.
func (p *standbyPair) replaceLastNode(lost bool) {
	c := p.standby
	last := len(c.nodes) - 1
	old, cfg := c.nodes[last], c.config("new")
	cfg.Tick, cfg.Join = old.cfg.Tick, []string{c.nodes[0].gossip.Addr()}
	if lost {
		c.close(last, old)
	}
	c.nodes[last] = start(c.t, cfg)
	p.step(0)
	ready(c.t, c.nodes[last])
	eventually(c.t, func() error {
		_, err := c.nodes[0].members.Remove(c.t.Context(), old.ID())
		return err
	})
	p.step(last)
	if !lost {
		c.wait("the node to be free of replicas", func() bool { return old.proc.Done().Err() != nil })
		c.close(last, old)
	}
	c.wait("the node to leave", func() bool { return len(c.nodes[0].router.State().Present()) == len(c.nodes) && c.settled() })
	p.step(last)
}

func TestNoKeyExpiresInAStandby(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		p := newStandbyPair(t, 1, func(*Config) {})
		c, n := p.standby, p.standby.nodes[0]
		write := func(key string, ttl time.Duration) {
			_, _, err := p.source.nodes[0].Write(t.Context(), keys.Write{Key: []byte(key), TTL: ttl})
			c.must("write", err)
		}
		write("renewed", 2*time.Second)
		write("ends", 2*time.Second)
		p.step(0)
		write("renewed", time.Hour)
		applied := func() uint64 {
			indexes, err := n.watches.AppliedIndexes(t.Context())
			c.must("applied indexes", err)
			return indexes[c.partitionOfKey("ends")]
		}
		before := applied()
		time.Sleep(10 * time.Second) // the follower stalls
		status, err := n.Standby().Status(t.Context())
		if entries := applied() - before; err != nil || status.Counts.Keys != uint64(len(p.archive.keys)) || entries > 2 {
			t.Errorf("%+v after %d entries, want %d keys; %v", status.Counts, entries, len(p.archive.keys), err)
		}
		write("overdue", time.Second)
		p.step(0)
		time.Sleep(2 * time.Second)
		p.promote()
		c.wait("an overdue key to expire", func() bool { return errors.Is(c.get(0, "overdue", false), engine.ErrNotFound) })
		if renewed, ended := c.get(0, "renewed", false), c.get(0, "ends", false); renewed != nil || !errors.Is(ended, engine.ErrNotFound) {
			t.Errorf("the renewed key: %v; the other one: %v", renewed, ended)
		}
	})
}

// A step is not atomic, so a watcher must not see it. Nor may its cursor skip the steps later.
func TestWatchSeesNoStepOfAStandby(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		p := newStandbyPair(t, 1, func(*Config) {})
		n := p.standby.nodes[0]
		w, err := n.OpenWatch(t.Context(), watch.Request{})
		p.standby.must("watch", err)
		defer w.Close()
		cursor := w.Cursor()
		p.step(0)
		p.step(0)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if event, err := w.Next(ctx, time.Minute); err == nil || ctx.Err() != nil {
			t.Errorf("the watcher got an event: %t; %v", event != nil, err)
		}
		p.promote()
		if w, err = n.OpenWatch(t.Context(), watch.Request{Cursor: cursor}); err == nil {
			defer w.Close()
			_, err = w.Next(ctx, time.Minute)
		}
		if !errors.Is(err, watch.ErrTooOld) && !errors.Is(err, watch.ErrLagged) {
			t.Errorf("its cursor after the promotion: %v", err)
		}
	})
}

func TestStandbyWithAFullDisk(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		p := newStandbyPair(t, 1, func(*Config) {})
		c := p.standby
		p.step(0)
		c.fill(reserve*3/4, 0)
		file := p.nextFile()
		if err := p.load(0, file); !errors.Is(err, diskspace.ErrFull) {
			t.Fatalf("a step: %v", err)
		}
		c.fill(plenty, 0)
		c.must("the step again", p.load(0, file))
		c.fill(reserve*3/4, 0)
		status := p.promote()
		c.fill(plenty, 0)
		res, _, err := c.nodes[0].Write(t.Context(), keys.Write{Key: []byte("new")})
		if err != nil || res.Version != command.Version(status.FirstVersion) {
			t.Errorf("a new key has version %d, want %d; %v", res.Version, status.FirstVersion, err)
		}
	})
}

// An announced step prevents the promotion. So one that frees space must not wait for space.
func TestStandbyWithAFullDiskTakesDeletions(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		p := newStandbyPair(t, 1, func(*Config) {})
		p.step(0)
		p.standby.fill(reserve*3/4, 0)
		p.source.must("delete", p.source.delete(0, "k5"))
		file, err := p.source.changes(0, &p.archive, func() {})
		p.source.must("changes", err)
		p.archive.add(p.source, file)
		p.round++
		p.standby.must("a step that only deletes", p.load(0, file))
		p.promote()
	})
}
