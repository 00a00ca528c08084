package cluster

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/requests/reports"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

const groupPositions = "points/at/"

// newGroupCluster returns a cluster that takes the reports of consumer groups.
func newGroupCluster(t *testing.T, nodes, replicas int) *testCluster {
	t.Helper()
	return newTestCluster(t, nodes, func(c *Config) { c.Tick, c.Replicas, c.Partitions = 100*time.Millisecond, replicas, 1 })
}

func (c *testCluster) reportGroup(i int, positions string, f reports.Figures, p reports.Precision) error {
	return c.nodes[i%len(c.nodes)].ConsumerGroups().Report(c.t.Context(), positions, f, p)
}

// wantGroup waits a second. Then all nodes must have these metrics of consumer groups, in whole numbers, and these warnings.
func (c *testCluster) wantGroup(metrics string, warnings ...string) {
	c.t.Helper()
	time.Sleep(time.Second)
	for _, n := range c.nodes {
		var values, summaries []string
		for _, s := range n.Metrics(c.t.Context()) {
			if name, ok := strings.CutPrefix(s.Name, "ringkv_consumer_group_"); ok {
				values = append(values, fmt.Sprintf("%s=%d", strings.Split(name, "_")[0], int(s.Value)))
			}
		}
		report, err := n.Health(c.t.Context())
		c.must("health", err)
		for _, p := range report.Problems {
			if strings.HasPrefix(p.Code, "group_") {
				summaries = append(summaries, p.Summary)
			}
		}
		if got := strings.Join(values, " "); got != metrics || !slices.Equal(summaries, warnings) {
			c.t.Errorf("%s has %q and %q, want %q and %q", n.cfg.Name, got, summaries, metrics, warnings)
		}
	}
}

func TestConsumerGroupFallsBehind(t *testing.T) {
	t.Parallel()
	for _, shape := range []struct{ nodes, replicas int }{{2, 1}, {3, 2}, {5, 5}} {
		t.Run(fmt.Sprintf("%+v", shape), func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) { groupFallsBehind(newGroupCluster(t, shape.nodes, shape.replicas)) })
		})
	}
}

func groupFallsBehind(c *testCluster) {
	c.defineGroups(groupPositions)
	next := 0
	report := func(lag time.Duration, workers, failing, stopped int, p reports.Precision) {
		c.t.Helper()
		next++
		f := reports.Figures{Lag: lag * time.Second, MaxLag: 20 * time.Second, Workers: workers, Failing: failing, Stopped: stopped}
		c.must("report", c.reportGroup(next, groupPositions, f, p))
	}
	const behind, stopped = "The consumer group points/at/ is ", "The consumer group points/at/ has stopped at "
	c.wantGroup("")
	report(2, 2, 0, 0, reports.NothingExact)
	c.wantGroup("lag=3 max=20 workers=2 failing=0 stopped=0")
	report(30, 3, 4, 2, reports.AllExact)
	c.wantGroup("lag=31 max=20 workers=3 failing=4 stopped=2", behind+"31 seconds behind, with 3 workers.", stopped+"2 journals.")
	report(0, 1, 5, 0, reports.NothingExact)
	c.wantGroup("lag=32 max=20 workers=3 failing=5 stopped=2", behind+"32 seconds behind, with 3 workers.", stopped+"2 journals.")
	report(1, 1, 0, 1, reports.CountsExact)
	c.wantGroup("lag=33 max=20 workers=1 failing=0 stopped=1", behind+"33 seconds behind, with 1 worker.", stopped+"1 journal.")
	if got := c.nodes[0].ConsumerGroups().List()[0].StoppedFor; got.Round(time.Second) != 3*time.Second {
		c.t.Errorf("stopped for %v", got)
	}
	report(50, 1, 0, 0, reports.CountsExact)
	c.wantGroup("lag=51 max=20 workers=1 failing=0 stopped=0", behind+"51 seconds behind, with 1 worker.")
	report(0, 2, 0, 0, reports.AllExact)
	time.Sleep(13 * time.Second)
	c.wantGroup("lag=14 max=20 workers=2 failing=0 stopped=0")
	time.Sleep(time.Second)
	c.wantGroup("lag=16 max=20 workers=0 failing=0 stopped=0")
	time.Sleep(4 * time.Second)
	c.wantGroup("lag=21 max=20 workers=0 failing=0 stopped=0", "No worker of the consumer group points/at/ has reported for 21 seconds.")
	c.must("forget", c.nodes[1].ConsumerGroups().Forget(c.t.Context(), groupPositions))
	c.wantGroup("")
	if err := c.nodes[0].ConsumerGroups().Forget(c.t.Context(), groupPositions); !errors.Is(err, engine.ErrNotFound) {
		c.t.Errorf("forget again: %v", err)
	}
}

// In the first round, the reports race for the creation of the group.
func TestRacingLowerBoundsHideNothing(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newGroupCluster(t, 3, 3)
		for round := 1; round <= 6; round++ {
			var reporters sync.WaitGroup
			for i := range 6 {
				f := reports.Figures{MaxLag: time.Minute}
				if i == round-1 {
					f.Lag, f.Stopped = time.Duration(round)*time.Hour, round
				}
				reporters.Go(func() {
					if err := c.reportGroup(i, groupPositions, f, reports.NothingExact); err != nil {
						t.Error(err)
					}
				})
			}
			reporters.Wait()
			time.Sleep(time.Second)
			if g := c.nodes[0].ConsumerGroups().List()[0]; g.Lag.Truncate(time.Minute) != time.Duration(round)*time.Hour || g.Stopped != round {
				t.Errorf("round %d: %+v", round, g)
			}
		}
	})
}

// Beyond 256 groups, a report that says nothing new is stored only now and then. That neither hides nor invents a warning.
func TestManyGroupsWriteLess(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const groups, valid = 2000, 24 * time.Second
		c := newGroupCluster(t, 1, 1)
		n, well := c.nodes[0], reports.Figures{MaxLag: 15 * time.Second, Workers: 1}
		inParallel(groups-1, func(i int) {
			c.must("report", c.reportGroup(0, fmt.Sprint("z", i, "/"), reports.Figures{MaxLag: time.Hour}, reports.AllExact))
			c.defineGroups(fmt.Sprint("z", i, "/"))
		})
		c.defineGroups(groupPositions)
		version := func() command.Version {
			it, err := n.store.GetMeta(t.Context(), fmt.Sprintf("consumer-group/%x", sha256.Sum256([]byte(groupPositions))))
			c.must("get", err)
			return it.Version
		}
		report := func(f reports.Figures) reports.Group {
			c.must("report", c.reportGroup(0, groupPositions, f, reports.AllExact))
			time.Sleep(3 * time.Second)
			return n.ConsumerGroups().List()[0]
		}
		report(well)
		versions := map[command.Version]bool{}
		for range 40 {
			if g := report(well); g.Behind() || g.Workers != 1 {
				t.Fatalf("a group that reports has %+v", g)
			}
			versions[version()] = true
		}
		if len(versions) != 5 {
			t.Errorf("%d of 40 reports were stored", len(versions))
		}
		for _, f := range []reports.Figures{{Lag: time.Hour}, {}, {Stopped: 1}, {}} {
			f.MaxLag, f.Workers = well.MaxLag, 1
			if g := report(f); g.Behind() != (f.Lag > 0) || g.Stopped != f.Stopped {
				t.Errorf("after the report %+v the group has %+v", f, g)
			}
		}
		time.Sleep(valid + well.MaxLag)
		if g := n.ConsumerGroups().List()[0]; !g.Behind() || g.SilentFor == 0 {
			t.Errorf("a silent group has %+v", g)
		}
	})
}

func TestMetricsOfTooManyGroups(t *testing.T) {
	groups := make([]reports.Group, reports.MaxGroups+10)
	groups[len(groups)-2] = reports.Group{Positions: "behind/", Figures: reports.Figures{Lag: time.Hour}}
	groups[len(groups)-1] = reports.Group{Positions: "stopped/", Figures: reports.Figures{Stopped: 1}}
	samples := reports.GroupMetrics(groups)
	if text := fmt.Sprint(samples); len(samples) != 5*reports.MaxGroups || !strings.Contains(text, "behind/") || !strings.Contains(text, "stopped/") {
		t.Errorf("%d samples, or a group that needs an operator is missing", len(samples))
	}
}

// wantWarnings waits for a time. Then all nodes must warn of exactly these groups.
func (c *testCluster) wantWarnings(after time.Duration, groups ...string) {
	c.t.Helper()
	time.Sleep(after)
	for _, n := range c.nodes {
		report, err := n.Health(c.t.Context())
		c.must("health", err)
		var warned, behind []string
		for _, p := range report.Problems {
			if name, ok := strings.CutPrefix(p.Summary, "No worker of the consumer group "); ok {
				warned = append(warned, strings.Fields(name)[0])
			}
		}
		for _, g := range n.ConsumerGroups().List() { // which is what the metrics show
			if g.Behind() {
				behind = append(behind, g.Positions)
			}
		}
		if !slices.Equal(warned, groups) || !slices.Equal(behind, groups) {
			c.t.Fatalf("%s warns of %q, and its metrics of %q, want %q", n.cfg.Name, warned, behind, groups)
		}
	}
}

func TestGroupWithoutReportIsSilent(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				c := newTestCluster(t, 3, slowTicks, func(c *Config) { c.Replicas = replicas })
				c.defineGroups("old/", "night/")
				c.must("report", c.reportGroup(1, "night/", reports.Figures{MaxLag: 24 * time.Hour}, reports.AllExact))
				c.must("report", c.reportGroup(1, "gone/", reports.Figures{MaxLag: time.Minute}, reports.AllExact))
				c.wantWarnings(5 * time.Minute)
				c.wantWarnings(80*time.Second, "old/")
				c.must("delete", c.delete(0, "old/group/journals"))
				c.wantWarnings(80 * time.Second)
				if got := c.nodes[2].ConsumerGroups().List(); len(got) != 1 || got[0].MaxLag != 24*time.Hour {
					t.Errorf("the reports are %+v", got)
				}
			})
		})
	}
}

func TestNoGroupIsSilentBelowLevel18(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, slowTicks, func(c *Config) { c.Expect, c.FoundingLevel = 1, feature.ProtectedKeys-1 })
		c.defineGroups("old/")
		c.wantWarnings(7 * time.Minute)
		c.must("finish the upgrade", c.nodes[0].Upgrades().Finish(t.Context()))
		c.wantWarnings(5 * time.Minute)
		c.wantWarnings(80*time.Second, "old/")
	})
}

// Workers cannot report to a suspended cluster, and need a moment afterwards.
func TestSuspensionMakesNoGroupSilent(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, slowTicks)
		c.defineGroups(groupPositions)
		c.must("report", c.reportGroup(0, groupPositions, reports.Figures{MaxLag: time.Minute, Workers: 1}, reports.AllExact))
		c.suspend(0)
		time.Sleep(7 * time.Minute)
		c.must("resume", c.nodes[0].restores.Resume(t.Context(), false))
		c.wantWarnings(30 * time.Second)
		c.wantWarnings(40*time.Second, groupPositions)
		c.suspend(0)
		c.wantWarnings(time.Second)
	})
}

// Reports go on while a majority of the metadata group has any space to spare. Otherwise one disk would make all groups seem to be dead.
func TestConsumerGroupsBesideFullDisks(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newGroupCluster(t, 3, 3)
		c.fill(tight, 0, 1)
		c.fill(none, 2)
		for i := range c.nodes {
			c.must("report", c.reportGroup(i, groupPositions, reports.Figures{MaxLag: time.Minute, Workers: i}, reports.AllExact))
			c.wantGroup(fmt.Sprintf("lag=1 max=60 workers=%d failing=0 stopped=0", i))
		}
		c.fill(none, 1)
		if err := c.reportGroup(0, groupPositions, reports.Figures{MaxLag: time.Minute}, reports.AllExact); !errors.Is(err, diskspace.ErrFull) {
			t.Errorf("a report to two full disks of three: %v", err)
		}
		c.must("forget", c.nodes[0].ConsumerGroups().Forget(t.Context(), groupPositions))
	})
}

func TestReportFromTheFutureHidesNoDeadGroup(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newGroupCluster(t, 1, 1)
		c.defineGroups(groupPositions)
		f := reports.Figures{MaxLag: time.Minute, Workers: 1}
		c.must("report", c.reportGroup(0, groupPositions, f, reports.AllExact))
		n := c.nodes[0]
		table := reports.Table[map[string]any]{Prefix: "consumer-group/", Store: n.store, Member: n.proc.IsMember, View: n.engine.View}
		for name, report := range table.All() {
			report["reported_at_ms"] = time.Now().Add(3*time.Hour + 1500*time.Millisecond).UnixMilli()
			_, err := table.Put(t.Context(), name, report, command.Condition{})
			c.must("put", err)
		}
		c.wantGroup("lag=10800 max=60 workers=0 failing=0 stopped=0", "No worker of the consumer group points/at/ has reported for 3 hours.")
		c.must("report", c.reportGroup(0, groupPositions, f, reports.CountsExact))
		c.wantGroup("lag=1 max=60 workers=1 failing=0 stopped=0")
	})
}
