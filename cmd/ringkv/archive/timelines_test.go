package archive_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

// term is a raft term of all partitions in the model.
type term struct {
	id    uint32
	after [partitions]uint64 // the indexes at which the term before it has ended
}

// restart begins a new term. The first call raises the cluster to the level that has timelines.
func (c *cluster) restart() {
	c.change(func() {
		c.termsBegun++
		next := term{id: c.termsBegun}
		for p := range c.logs {
			next.after[p] = uint64(len(c.logs[p]))
		}
		c.terms = append(slices.Clip(c.terms), next)
	})
}

// lineages returns those of a cut. since is nil for a full backup.
func (c *cluster) lineages(since *backupfile.Position) []backupfile.Lineage {
	if c.terms == nil {
		return nil
	}
	all := make([]backupfile.Lineage, partitions)
	for p := range all {
		if since != nil {
			all[p].From = since.Partitions[p].Applied
		}
		for i, t := range c.terms {
			end := uint64(len(c.logs[p]))
			if i+1 < len(c.terms) {
				end = c.terms[i+1].after[p]
			}
			if end >= all[p].From {
				all[p].Timelines = append(all[p].Timelines, backupfile.Timeline{ID: t.id, End: end})
			}
		}
	}
	return all
}

// transfer keeps the sum of the accounts, and their lengths, so the counts of a manifest show no torn restore point.
func (c *cluster) transfer(from, to string) {
	c.put("acct/1", from, 0)
	c.put("acct/2", to, 0)
}

// The clients are back before the archiver. A standby and a consumer follow the archive all the time.
func TestRollbackThatTheIndexesHideEndsTheArchive(t *testing.T) {
	for name, meanwhile := range map[string]func(*world){
		"the nodes have the changes":    func(*world) {},
		"they copy whole partitions":    func(w *world) { w.loseChangeLogs(false) },
		"they ask for a full backup":    func(w *world) { w.loseChangeLogs(true) },
		"the nodes have been restarted": func(w *world) { w.cluster.restart() },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				c := w.cluster
				c.restart()
				c.transfer("50", "50")
				putBack := c.copyDirectories()
				w.start()
				s, reader := w.newStandby(), w.newConsumer("")
				loader := s.follow()
				defer loader.kill()
				reader.follow(w.target, true)
				defer reader.stop()
				c.transfer("10", "90")
				w.pass(10 * time.Second)
				w.stop()

				putBack()
				c.restart()
				c.overtake()
				c.put("acct/1", "50", 0)
				meanwhile(w)
				archiver := w.start()
				w.pass(10 * time.Second)
				wantError(t, archiver.exit(), archive.ErrOtherCluster, "name a new target")
				wantError(t, loader.exit(), archive.ErrEnded)
				wantError(t, reader.exit(), archive.ErrEnded)
				if got := w.restore(archive.When{}).keys; got["acct/1"].value != "10" {
					t.Errorf("latest has %v, want the last restore point before the rollback", got)
				}
				s.promotesToLatest(archive.PromoteOptions{})
			})
		})
	}
}

// An archiver of release 0.9.0 compares no lineages, and so stores such a file. The files have them all the same.
func TestReadersRefuseAFileOfAnotherTimeline(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		c := w.cluster
		c.restart()
		c.transfer("50", "50")
		putBack := c.copyDirectories()
		c.transfer("10", "90")
		w.pass(w.Interval)
		w.stop()
		var since *backupfile.Position
		c.change(func() { since = c.position() })
		putBack()
		c.restart()
		c.overtake()
		c.put("acct/1", "50", 0)
		w.storeUnchecked(since)

		_, _, err := w.extract(archive.When{})
		wantError(t, err, archive.ErrForeignFile)
		wantError(t, w.newConsumer("other/").read(t.Context(), w.target, w.fromStart()), archive.ErrForeignFile)
		s.followerFails(archive.ErrForeignFile, "does not follow")
		problems, _ := w.open().Verify(t.Context(), nil)
		wantError(t, errors.Join(problems...), archive.ErrForeignFile)
	})
}

// storeUnchecked stores the changes since a position.
func (w *world) storeUnchecked(since *backupfile.Position) {
	body, err := w.cluster.send(context.Background(), since)
	var number uint64
	w.cluster.change(func() { number = w.cluster.position().Number() })
	name := fmt.Sprintf("%s/%012d-%012d-%s.changes", w.now().UTC().Format(time.DateOnly), number, since.Number(), w.now().UTC().Format("20060102T150405.000Z"))
	if err == nil {
		err = w.target.Put(context.Background(), name, body, 0)
	}
	if err != nil {
		w.t.Fatalf("store %s: %v", name, err)
	}
}

func TestRestartsContinueTheArchive(t *testing.T) {
	withStandby(t, func(_ *testing.T, w *world, s *standby) {
		for range 3 { // the first one raises the level
			w.cluster.restart()
			w.work(2)
			w.stop()
			w.cluster.restart()
			w.work(2)
			w.start()
		}
		w.isCurrent()
		w.hasFulls(1)
		w.hasSpans(1)
		w.checkChanges(w.target)
		s.promotesToLatest(archive.PromoteOptions{})
	})
}
