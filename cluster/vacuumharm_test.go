package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/command"
)

// Each member's compaction waits for a view, so the progress names all members that have begun.
func TestVacuumCompactsAThirdOfTheNodesAtOnce(t *testing.T) {
	const waits = " waits for the older view of a request, the scrub or a comparison of replicas"
	for _, tt := range []struct{ nodes, atOnce int }{{2, 1}, {5, 1}, {6, 2}} {
		t.Run(fmt.Sprint(tt.nodes, " nodes"), func(t *testing.T) {
			if tt.nodes > 2 {
				tier.Long(t)
			}
			runVacuumScript(t, tt.nodes, func(c vacuumScript) {
				slices.SortFunc(c.nodes, func(a, b *Node) int { return cmp.Compare(a.ID(), b.ID()) }) // the order of the driver
				var releases []func()
				for i := range c.nodes {
					releases = append(releases, c.holdView(i))
				}
				c.putAndDelete(deletedMark)
				v := c.start(withNow)
				for done, release := range releases {
					var notes []string
					for _, n := range c.nodes[done:min(done+tt.atOnce, tt.nodes)] {
						notes = append(notes, "; "+n.cfg.Name+waits)
					}
					slices.Sort(notes)
					want := fmt.Sprintf("compacting tables, %d of %d nodes done%s", done, tt.nodes, strings.Join(notes, ""))
					if got := c.waitsFor(v, want).Progress; got != want {
						c.t.Fatalf("the progress is %q, want %q", got, want)
					}
					release()
				}
				c.completes(v)
				c.wantErased(deletedMark)
			}, func(c *Config) { c.Partitions = 1 })
		})
	}
}

// The follower misses writes after the start, and returns while others continue.
func TestVacuumSendsNoSnapshotToALaggingFollower(t *testing.T) {
	runVacuumScript(t, 3, func(c vacuumScript) {
		lagging := c.bystander()
		v := c.start(withNow)
		defer routine.Start(c.t.Context(), c.writeSteadily)()
		c.restartAfter(lagging, func() { time.Sleep(5 * time.Second) })
		c.completes(v)
		time.Sleep(3 * time.Second)
		if got := c.nodes[lagging].snapshots.Received(); got > 0 {
			c.t.Errorf("the follower has received %d bytes of snapshots", got)
		}
	})
}

// writeSteadily writes to all partitions through the first node, until ctx ends.
func (c vacuumScript) writeSteadily(ctx context.Context) {
	n := c.nodes[0]
	for i := 0; routine.Sleep(ctx, 50*time.Millisecond); i++ {
		if _, _, err := n.Write(ctx, keys.Write{Key: fmt.Append(nil, "w", i)}); err != nil && ctx.Err() == nil {
			c.t.Errorf("put: %v", err)
		}
	}
}

// The change log stays until each archive has reported two restore points after the cut.
func TestVacuumWaitsForArchives(t *testing.T) {
	runVacuumScript(t, 1, func(c vacuumScript) {
		report := func(name string) {
			c.must("report", c.nodes[0].archives.Report(c.t.Context(), backups.ArchiveReport{Name: name, MaxLag: time.Minute}))
		}
		archive := c.beginArchive()
		c.putAndDelete(deletedMark)
		cursor := c.cursor("")
		c.must("put", c.put(0, "k"))
		report("near")
		report("far")

		v := c.start(withNow)
		c.waitsFor(v, "waiting for the archive far to pass the cut")
		report("far")
		c.fails(v, `the archive near is 1m`)
		c.wantCursor(cursor, nil)
		c.wantRefusal(`"ringkv archive forget near"`)

		c.must("forget", c.nodes[0].archives.Forget(c.t.Context(), "near"))
		report("far")
		v = c.start(withNow)
		for range 2 {
			c.waitsFor(v, "waiting for the archive far to pass the cut")
			c.wantCursor(cursor, nil)
			c.extend(0, archive)
			report("far")
		}
		c.completes(v)
		c.wantErased(deletedMark)
		c.wantCursor(cursor, watch.ErrTooOld)
		c.must("put", c.put(0, "later"))
		if c.extend(0, archive); len(archive.header.Whole) > 0 {
			c.t.Errorf("the archive had to copy the partitions %v", archive.header.Whole)
		}
	})
}

// A member that restarts forgets which files it has sealed. So all members seal again, and the archive must pass the new cut.
func TestVacuumOutlastsARestartBeforeTheCut(t *testing.T) {
	runVacuumScript(t, 3, func(c vacuumScript) {
		report := func() {
			c.must("report", c.nodes[0].archives.Report(c.t.Context(), backups.ArchiveReport{Name: "a", MaxLag: time.Hour}))
		}
		c.putAndDelete(deletedMark)
		report()
		v := c.start(withNow)
		c.shows(v, "waiting for the archive")
		c.restartAfter(c.bystander(), func() {})
		for range 2 + 2 {
			time.Sleep(3 * time.Second)
			c.shows(v, "waiting for the archive")
			report()
		}
		c.completes(v)
		c.wantErased(deletedMark)
	}, func(c *Config) { c.Partitions = 1 })
}

// cursor returns the present position of a watch.
func (c vacuumScript) cursor(prefix string) string {
	c.t.Helper()
	time.Sleep(time.Second) // the node's feed may have yet to read the last write
	w, err := c.nodes[0].OpenWatch(c.t.Context(), watch.Request{Prefix: []byte(prefix)})
	c.must("watch", err)
	defer w.Close()
	return w.Cursor()
}

// wantCursor resumes a watch of all keys at each node.
func (c vacuumScript) wantCursor(cursor string, want error) {
	c.t.Helper()
	for _, n := range c.nodes {
		w, err := n.OpenWatch(c.t.Context(), watch.Request{Cursor: cursor})
		if !errors.Is(err, want) {
			c.t.Fatalf("resume at %s: %v, want %v", n.cfg.Name, err, want)
		}
		if err == nil {
			w.Close()
		}
	}
}

func TestVacuumKeepsTheCursorsOfIdlePartitions(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			runVacuumScript(t, nodes, func(c vacuumScript) {
				old := c.cursor("")
				for _, key := range c.keys() {
					c.must("put", c.put(0, key))
				}
				current := c.cursor("")
				c.completes(c.start(withWait))
				c.wantCursor(current, nil)
				c.wantCursor(old, watch.ErrTooOld)
				for i := range c.nodes {
					c.restartAfter(i, func() {})
					ready(c.t, c.nodes...)
				}
				c.wantCursor(current, nil)
				c.wantCursor(old, watch.ErrTooOld)
			})
		})
	}
}

// Watchers get every change while vacuums run beside a writer. Some nodes read the change logs of others, or have no replica.
func TestVacuumInEachShape(t *testing.T) {
	for _, tt := range []struct {
		nodes, replicas, partitions int
		roundTrip                   time.Duration
	}{
		{3, 1, 2, time.Millisecond}, {3, 2, 4, 100 * time.Millisecond}, {5, 5, 4, 100 * time.Millisecond}, {2, 2, 1024, time.Millisecond},
	} {
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			if tt.partitions > 64 {
				tier.Search(t)
				tier.NoRace(t)
			}
			tier.Long(t)
			runVacuumScript(t, tt.nodes, func(c vacuumScript) {
				var watchers []*watch.Watcher
				for _, n := range c.nodes {
					w, err := n.OpenWatch(c.t.Context(), watch.Request{Prefix: []byte("w")})
					c.must("watch", err)
					defer w.Close()
					watchers = append(watchers, w)
				}
				stop := routine.Start(c.t.Context(), c.writeSteadily)
				defer stop()
				for _, now := range []bool{withNow, withWait} {
					c.putAndDelete(deletedMark)
					c.completes(c.start(now))
					c.wantErased(deletedMark)
				}
				stop()
				time.Sleep(time.Second)
				for _, w := range watchers {
					until(c.t.(*testing.T), w, c.count())
				}
			}, apart(tt.roundTrip), func(c *Config) { c.Replicas, c.Partitions = tt.replicas, tt.partitions })
		})
	}
}

// The driver restarts once in each step. The script holds each step until then, but for the short one that cuts the logs.
func TestVacuumGetsANewDriverAtEachStep(t *testing.T) {
	tier.Long(t)
	runVacuumScript(t, 3, func(c vacuumScript) {
		report := func() {
			c.must("report", c.nodes[0].archives.Report(c.t.Context(), backups.ArchiveReport{Name: "a", MaxLag: time.Hour}))
		}
		const held = 2 // this node cannot compact
		release := c.holdView(held)
		restartDriver := func() {
			driver := c.driver()
			if driver == held {
				release()
			}
			c.restartAfter(driver, func() {})
			if driver == held {
				release = c.holdView(held)
			}
			ready(c.t, c.nodes...)
		}
		c.storeResponse(responseMark, time.Minute)
		c.putAndDelete(deletedMark)
		report()
		c.transact(0, command.KindPrepare, 1, c.keyIn(0))
		v := c.start(withWait)

		c.shows(v, "waits for a transaction")
		restartDriver()
		c.transact(0, command.KindCommit, 1, c.keyIn(0))
		c.forget(1)
		c.sleeps(v)
		restartDriver()
		c.shows(v, "waiting for the archive")
		restartDriver()
		c.shows(v, "waiting for the archive")
		c.must("forget", c.nodes[0].archives.Forget(c.t.Context(), "a"))
		c.await(v, "the cut", func(v *vacuumstatus.Vacuum) bool { return !strings.Contains(v.Progress, "archive") })
		restartDriver()
		c.shows(v, "older view")
		restartDriver()
		release()
		c.completes(v)
		c.wantErased(deletedMark)
		c.wantErased(responseMark)
	}, apart(100*time.Millisecond))
}
