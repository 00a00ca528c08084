package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/layout"
)

// archivedRoster is a cluster whose backups and changes come from n1.
type archivedRoster struct {
	*roster
	all []int
}

func newArchivedRoster(t *testing.T, size, replicas int, level feature.Level) *archivedRoster {
	r := &archivedRoster{roster: newRoster(t, size, func(_ int, c *Config) { c.Partitions, c.Replicas = 4, replicas })}
	for i := range size {
		r.all = append(r.all, i+1)
	}
	first := r.firstState(size)
	first.FirstLevel = level
	r.foundAt(first, level)
	r.start(r.all...)
	return r
}

// write raises the indexes of all partitions.
func (r *archivedRoster) write(n int) {
	r.awaitLeaders(1)
	for i := range n {
		r.wait("a write", func() bool {
			_, _, err := r.running[1].Write(r.t.Context(), keys.Write{Key: fmt.Append(nil, "k", i), Value: []byte("v")})
			return err == nil
		})
	}
}

// cut returns the header of the changes since another header, or of a full backup if since is nil. It repeats a cut that an election spoils.
func (r *archivedRoster) cut(since *backupfile.Header) (*backupfile.Header, error) {
	r.awaitLeaders(1)
	var file bytes.Buffer
	var err error
	eventually(r.t, func() error {
		file.Reset()
		start := func() io.Writer { return &file }
		if since == nil {
			err = r.running[1].backups.Write(r.t.Context(), nil, start)
		} else {
			err = r.running[1].backups.WriteChanges(r.t.Context(), since.Position, start)
		}
		if errors.Is(err, backupfile.ErrTooOld) || errors.Is(err, backupfile.ErrOtherHistory) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	reader, err := backupfile.NewArchiveReader(&file)
	r.must("read the header", err)
	defer reader.Close()
	return &reader.Header, nil
}

func (r *archivedRoster) mustCut(since *backupfile.Header) *backupfile.Header {
	r.t.Helper()
	h, err := r.cut(since)
	r.must("cut", err)
	return h
}

// snapshot copies the directories of some nodes, and returns a function that puts them back.
func (r *archivedRoster) snapshot(nodes []int) (rollBack func()) {
	images := r.t.TempDir()
	for _, i := range nodes {
		r.must("take an image", os.CopyFS(filepath.Join(images, fmt.Sprint(i)), os.DirFS(r.configs[i].DataDir)))
	}
	return func() {
		r.stop(r.all...) // a node that keeps running would notice that another has lost entries of the metadata group
		for _, i := range nodes {
			disk := r.configs[i].DataDir
			r.must("put an image back", errors.Join(os.RemoveAll(disk), os.Rename(filepath.Join(images, fmt.Sprint(i)), disk)))
		}
		r.start(r.all...)
	}
}

func (c *testCluster) precedes(earlier, later *backupfile.Header) bool {
	c.t.Helper()
	a, err := earlier.ParsePosition()
	c.must("parse the earlier position", err)
	b, err := later.ParsePosition()
	c.must("parse the later position", err)
	return a.Precedes(b)
}

// The clients are back before the archiver, so all indexes have overtaken the archive's. The terms are those of the lost history again.
func TestRollbackShowsInTheLineages(t *testing.T) {
	for name, tc := range map[string]struct {
		size, replicas int
		rolledBack     []int
		running        bool // the snapshot is of running nodes, in the term of the archive's last file
	}{
		"one node":                     {1, 1, []int{1}, false},
		"one running node":             {1, 1, []int{1}, true},
		"three nodes":                  {3, 3, []int{1, 2, 3}, false},
		"one of two, with one replica": {2, 1, []int{2}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				r := newArchivedRoster(t, tc.size, tc.replicas, feature.Newest)
				r.write(8)
				kept := r.mustCut(nil)
				r.write(8)
				if !tc.running {
					r.stop(tc.rolledBack...)
				}
				synctest.Wait()
				rollBack := r.snapshot(tc.rolledBack)
				if !tc.running {
					r.start(tc.rolledBack...)
				}
				r.write(8)
				lost := r.mustCut(kept)
				rollBack()
				r.write(80)
				if r.precedes(lost, r.mustCut(lost)) || r.precedes(lost, r.mustCut(nil)) {
					t.Error("a file after the rollback continues the lost history")
				}
				bypass := r.mustCut(kept) // as a second archiver would ask, whose last file is older than the snapshot
				if !r.precedes(kept, bypass) || r.precedes(lost, bypass) {
					t.Error("the changes since a file before the snapshot must apply to that one, and not to the lost one")
				}
			})
		})
	}
}

// No archiver runs meanwhile, so no process outlives the time between two files.
func TestRestartsCostNoFullBackup(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				r := newArchivedRoster(t, size, size, feature.Newest)
				last := r.mustCut(nil)
				continues := func(after string) {
					r.write(8)
					next := r.mustCut(last)
					if !r.precedes(last, next) || len(next.Whole) > 0 {
						t.Fatalf("after %s, the changes do not continue the archive, or copy the partitions %v", after, next.Whole)
					}
					last = next
				}
				for _, i := range r.all {
					r.stop(i)
					r.start(i)
					r.write(4)
				}
				continues("a rolling restart")
				r.stop(r.all...)
				r.start(r.all...)
				continues("a restart of all nodes")
				if idle := r.mustCut(r.mustCut(last)); size == 1 && idle.Number != idle.After { // more nodes may move a leader
					t.Errorf("a cut in a term that has a timeline has logged %d entries", idle.Number-idle.After)
				}
			})
		})
	}
}

// One archiver is stopped, while other backups see many terms.
func TestForgottenTimelineNeedsAFullBackup(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newArchivedRoster(t, 1, 1, feature.Newest)
		old := r.mustCut(nil)
		last := old
		for range layout.MaxTimelines {
			r.stop(1)
			r.start(1)
			next := r.mustCut(last)
			if !r.precedes(last, next) {
				t.Fatal("a restart passes as a rollback")
			}
			last = next
		}
		if _, err := r.cut(old); !errors.Is(err, backupfile.ErrTooOld) {
			t.Errorf("the changes since a forgotten timeline: %v", err)
		}
		if !r.precedes(old, r.mustCut(nil)) {
			t.Error("a forgotten timeline passes as a rollback")
		}
	})
}

func TestTimelinesWaitForTheirLevel(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newArchivedRoster(t, 1, 1, feature.Timelines-1)
		old := r.mustCut(nil)
		if old.Lineages != nil {
			t.Fatalf("below the level, a backup has the lineages %x", old.Lineages)
		}
		n := r.running[1]
		r.wait("the new level", func() bool {
			return n.Upgrades().Finish(t.Context()) == nil && n.peers.ClusterLevel() >= feature.Timelines
		})
		if next := r.mustCut(old); next.Lineages == nil || !r.precedes(old, next) {
			t.Errorf("after the rise of the level, the changes have the lineages %x, or do not continue the archive", next.Lineages)
		}
	})
}

// Full disks take no log entry, so the first backup of a term gets no timeline. Another cut would not help.
func TestBackupNamesFullDisksThatTakeNoTimeline(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.backup("prefix/") // waits for the leaders
		c.fill(none, 0, 1, 2)
		err := c.nodes[0].backups.Write(t.Context(), nil, func() io.Writer { return io.Discard })
		if !errors.Is(err, diskspace.ErrFull) {
			t.Errorf("the backup ended with %v", err)
		}
		c.fill(tight, 0, 1, 2)
		c.backup("")
	})
}
