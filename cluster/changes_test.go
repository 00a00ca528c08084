package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// archived is what the files of an archive hold as of the last one.
type archived struct {
	header backupfile.Header
	keys   map[string]archivedKey
	hashes map[[16]byte]bool // idempotency keys
}

type archivedKey struct {
	Version     command.Version
	Sum         uint32 // of the value
	Length      int
	ContentType string
	Expires     bool
}

// add reads a backup or the changes since the last file, and checks the counts of its manifest.
func (a *archived) add(c *testCluster, file []byte) {
	c.t.Helper()
	r, err := backupfile.NewArchiveReader(bytes.NewReader(file))
	c.must("read the header", err)
	defer r.Close()
	if r.Header.Format == backupfile.Version {
		*a = archived{keys: make(map[string]archivedKey), hashes: make(map[[16]byte]bool)}
	} else if r.Header.After != a.header.Number {
		c.t.Fatalf("the changes are after %d, want %d", r.Header.After, a.header.Number)
	} else if !c.precedes(&a.header, &r.Header) {
		c.t.Fatalf("the changes after %d pass as those of another history", r.Header.After)
	}
	a.header = r.Header
	for _, p := range r.Header.Whole {
		maps.DeleteFunc(a.keys, func(key string, _ archivedKey) bool { return c.partitionOfKey(key) == ring.PartitionID(p) })
	}
	for records, err := r.Next(); !errors.Is(err, io.EOF); records, err = r.Next() {
		c.must("read a block", errors.Join(err, command.VisitChanged(records, a.addRecord)))
	}
	keys, size := r.Manifest.Keys, r.Manifest.Bytes
	if r.Header.Format != backupfile.Version {
		keys, size = r.Manifest.ClusterKeys, r.Manifest.ClusterBytes
	}
	var has uint64
	for key, k := range a.keys {
		has += uint64(len(key) + k.Length)
	}
	if uint64(len(a.keys)) != keys || has != size {
		c.t.Fatalf("the archive has %d keys of %d bytes, the cluster %d of %d", len(a.keys), has, keys, size)
	}
}

func (a *archived) addRecord(r *command.RestoredRecord) error {
	switch it := r.Item; {
	case it != nil:
		a.keys[string(it.Key)] = archivedKey{it.Version, crc32.ChecksumIEEE(it.Value), len(it.Value), it.ContentType, it.TTL > 0}
	case r.Response != nil:
		a.hashes[r.Response.Hash] = true
	default:
		delete(a.keys, string(r.Deleted))
	}
	return nil
}

func (c *testCluster) partitionOfKey(key string) ring.PartitionID {
	return c.nodes[0].router.Ring().Partition([]byte(key))
}

// beginArchive returns an archive with a full backup.
func (c *testCluster) beginArchive() *archived {
	c.t.Helper()
	a := new(archived)
	c.wait("a backup with a position", func() bool {
		a.add(c, c.backup(""))
		return a.header.Position != nil
	})
	return a
}

// changes asks node i for the changes since the last file of an archive. It calls afterCut before the first byte.
func (c *testCluster) changes(i int, a *archived, afterCut func()) ([]byte, error) {
	var file bytes.Buffer
	err := c.nodes[i].backups.WriteChanges(c.t.Context(), a.header.Position, func() io.Writer {
		afterCut()
		return &file
	})
	return file.Bytes(), err
}

// extend adds the next changes to an archive, and returns their size.
func (c *testCluster) extend(i int, a *archived) int {
	c.t.Helper()
	file, err := c.changes(i, a, func() {})
	c.must("changes", err)
	a.add(c, file)
	return len(file)
}

// loseChangeLog makes the change log of node i begin now, as that of a replica that has moved.
func (c *testCluster) loseChangeLog(i int, p ring.PartitionID) {
	log := c.nodes[i].changes
	through := log.Through(p)
	log.Forget(p)
	log.SetApplied(p, through)
}

// askThrough has the backups of node i send their steps through a function.
func (c *testCluster) askThrough(i int, through func(to ring.NodeID, r backups.Request, ask func() ([]byte, error)) ([]byte, error)) {
	n := c.nodes[i]
	n.backups = backups.NewTaker(n.backupConfig(), n.backupViews, func(ctx context.Context, to ring.NodeID, r backups.Request) ([]byte, error) {
		return through(to, r, func() ([]byte, error) { return n.backupViews.Ask(ctx, to, r) })
	})
}

// Whichever node is viewed first, a client writes there and then at the others before they are viewed.
func TestChangesHaveTheCausesOfWrites(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.beginArchive()
		for i, first := range c.nodes {
			cause, effect := c.keyOf(fmt.Sprint("cause", i), first), c.keyOf(fmt.Sprint("effect", i), c.nodes[1-i])
			var client sync.WaitGroup
			viewed := make(chan struct{})
			c.askThrough(0, func(to ring.NodeID, r backups.Request, ask func() ([]byte, error)) ([]byte, error) {
				if r.Step == "view" && to == first.ID() {
					defer close(viewed)
				} else if r.Step == "view" {
					<-viewed
					client.Go(func() { _ = errors.Join(c.put(0, cause), c.put(0, effect)) })
					time.Sleep(50 * time.Millisecond)
				}
				return ask()
			})
			c.extend(0, a)
			if _, ok := a.keys[effect]; ok && a.keys[cause].Version == 0 {
				t.Errorf("the archive has %s without %s", effect, cause)
			}
			client.Wait()
		}
	})
}

func TestChangesRefuseOtherPositions(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		a := c.beginArchive()
		for name, change := range map[string]func(*backupfile.Position){
			"another cluster":      func(p *backupfile.Position) { p.Cluster += "x" },
			"other partitions":     func(p *backupfile.Position) { p.Partitions = p.Partitions[:2] },
			"directories put back": func(p *backupfile.Position) { p.Partitions[3].Applied += 1000 },
		} {
			p, err := backupfile.ParsePosition(a.header.Position)
			c.must("parse", err)
			change(p)
			if _, err := c.changes(0, &archived{header: backupfile.Header{Position: p.Append(nil)}}, t.Fail); !errors.Is(err, backupfile.ErrOtherHistory) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if _, err := c.changes(0, new(archived), t.Fail); !errors.Is(err, backupfile.ErrMalformedPosition) {
			t.Errorf("no position: %v", err)
		}

		c.must("put", c.put(0, "k"))
		file := c.backup("")
		if _, err := c.nodes[0].restores.Restore(t.Context(), bytes.NewReader(file), backups.RestoreOptions{}); !errors.Is(err, backups.ErrNotEmpty) {
			t.Fatalf("restore beside a key: %v", err)
		}
		changes, err := c.changes(0, a, func() {})
		c.must("changes after a refused restore", err)
		if a.add(c, changes); len(a.header.Whole) > 0 {
			t.Errorf("a refused restore has emptied the change logs of %v", a.header.Whole)
		}
		c.must("delete", c.delete(0, "k"))
		if _, err := c.nodes[0].restores.Restore(t.Context(), bytes.NewReader(changes), backups.RestoreOptions{}); !errors.Is(err, backups.ErrBadBackup) {
			t.Errorf("restore of changes: %v", err)
		}
		_, err = c.nodes[0].restores.Restore(t.Context(), bytes.NewReader(file), backups.RestoreOptions{})
		c.must("restore", err)
		if _, err := c.changes(0, a, t.Fail); !errors.Is(err, backupfile.ErrOtherHistory) {
			t.Errorf("after a restore: %v", err)
		}
	})
}

// Changes of any size fit into blocks, and partitions are copied whole only up to a limit.
func TestLargeChanges(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		a := c.beginArchive()
		for i := range 1100 { // more names than one piece has
			_, _, err := c.nodes[0].Write(t.Context(), keys.Write{Key: fmt.Appendf(nil, "{a}%0999d", i%1050)})
			c.must("put", err)
		}
		put := func(from, to int) {
			for i := from; i < to; i++ {
				_, _, err := c.nodes[0].Write(t.Context(), keys.Write{Key: fmt.Appendf(nil, "{a}large%d", i), Value: make([]byte, 1<<20)})
				c.must("put", err)
			}
		}
		put(0, 3)
		if c.extend(0, a); len(a.keys) != 1053 {
			t.Errorf("%d keys", len(a.keys))
		}
		if size := c.extend(0, a); size > 550 {
			t.Errorf("a file without changes has %d bytes", size)
		}
		put(3, 64)
		c.loseChangeLog(0, c.partitionOfKey("{a}"))
		if _, err := c.changes(0, a, t.Fail); !errors.Is(err, backupfile.ErrTooOld) {
			t.Errorf("with 65 MiB to copy: %v", err)
		}
	})
}

// Two archivers ask both nodes in turn without a pause. Then the second round of every cut comes too late: the other archiver may
// begin one cut before it hears of that.
func TestArchivesHoldWritersForAFiftiethOfTheTime(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 2, func(c *Config) { c.Tick = 100 * time.Millisecond })
		since := c.beginArchive().header.Position
		for _, tt := range []struct {
			delay, span time.Duration // of the second round; of the test
			least, most int64         // attempts
		}{{20 * time.Millisecond, 5 * time.Second, 3, 5}, {200 * time.Millisecond, 9 * time.Second, 1, 2}} {
			var attempts atomic.Int64
			for i := range c.nodes {
				c.askThrough(i, func(to ring.NodeID, r backups.Request, ask func() ([]byte, error)) ([]byte, error) {
					if r.Step == "view" && to == c.nodes[0].ID() {
						attempts.Add(1)
						time.Sleep(tt.delay)
					}
					return ask()
				})
			}
			ctx, cancel := context.WithTimeout(t.Context(), tt.span)
			var archivers sync.WaitGroup
			for k := range 2 {
				archivers.Go(func() {
					for i := k; ctx.Err() == nil; i++ {
						_ = c.nodes[i%2].backups.WriteChanges(ctx, since, func() io.Writer { return io.Discard })
					}
				})
			}
			archivers.Wait()
			cancel()
			if n := attempts.Load(); n < tt.least || n > tt.most {
				t.Errorf("%d cuts of %v in %v, want %d to %d", n, tt.delay, tt.span, tt.least, tt.most)
			}
		}
	})
}
