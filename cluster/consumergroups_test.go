package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/requests/reports"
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

func TestConsumerGroupsRaceForTheLastPlaces(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newGroupCluster(t, 2, 2)
		report := func(i int) error {
			return c.reportGroup(i, fmt.Sprint(i, "/"), reports.Figures{MaxLag: time.Hour}, reports.AllExact)
		}
		wantGroups := func(want int) {
			t.Helper()
			time.Sleep(time.Second)
			if got := len(c.nodes[1].ConsumerGroups().List()); got != want || got > reports.MaxGroups {
				t.Fatalf("%d groups, want %d", got, want)
			}
		}
		var accepted atomic.Int64
		var reporters sync.WaitGroup
		for i := range reports.MaxGroups + 8 {
			reporters.Go(func() {
				if err := report(i); err == nil {
					accepted.Add(1)
				} else if !errors.Is(err, reports.ErrTooManyGroups) {
					t.Error(err)
				}
			})
			if i == reports.MaxGroups-3 {
				reporters.Wait()
			}
		}
		reporters.Wait()
		wantGroups(int(accepted.Load()))
		for i := reports.MaxGroups - 2; i < reports.MaxGroups+8; i++ {
			_ = report(i) // the refused ones try again
		}
		wantGroups(reports.MaxGroups)
		c.must("report a known one", report(7))
		if err := report(1000); !errors.Is(err, reports.ErrTooManyGroups) {
			t.Errorf("one more: %v", err)
		}
		c.must("forget", c.nodes[0].ConsumerGroups().Forget(t.Context(), "7/"))
		c.must("report into the free place", report(1001))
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
