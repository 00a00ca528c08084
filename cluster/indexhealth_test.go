package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// scores is the index of the tests of health and space.
var scores = fieldindex.Definition{Name: "scores", Prefix: []byte("score/"), Fields: []fieldindex.Field{{Pointer: "/n", Type: fieldindex.Number}}}

// newScoreCluster returns a cluster with records for that index, but without it. Every tenth record is a misfit.
func newScoreCluster(t *testing.T, nodes, replicas, records int) *testCluster {
	t.Helper()
	c := newTestCluster(t, nodes, func(c *Config) { c.Tick, c.Replicas = 100*time.Millisecond, replicas })
	for i := range records {
		value := fmt.Appendf(nil, `{"n":%d}`, i)
		if i%10 == 0 {
			value = []byte(`{"n":"none"}`)
		}
		_, _, err := c.nodes[0].Write(t.Context(), keys.Write{Key: fmt.Appendf(nil, "score/%d", i), Value: value})
		c.must("put", err)
	}
	return c
}

func (c *testCluster) createScores() {
	c.t.Helper()
	_, err := c.nodes[0].Indexes().Create(c.t.Context(), scores)
	c.must("create", err)
}

func (c *testCluster) awaitScores() {
	c.t.Helper()
	c.wait("the end of the first build", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *Node) bool {
			all := n.Indexes().Statuses(c.t.Context())
			return len(all) == 0 || !all[0].HasBeenReady || len(all[0].Building) > 0
		})
	})
}

// loseEntriesWithoutSpace has a node discard its entries, as after damage, once its builds pause.
func (c *testCluster) loseEntriesWithoutSpace(i int) {
	c.fill(low, i)
	time.Sleep(time.Second)
	c.nodes[i].executor.Do((*worker.Worker).RebuildFieldIndexes)
}

// indexProblems returns the problems of indexes that a node reports.
func (c *testCluster) indexProblems(i int) []health.Problem {
	c.t.Helper()
	r, err := c.nodes[i].Health(c.t.Context())
	c.must("health", err)
	return slices.DeleteFunc(slices.Clone(r.Problems), func(p health.Problem) bool { return !strings.HasPrefix(p.Code, "index_") })
}

// wantIndexProblem requires that all nodes report one problem of indexes, whose first step is to free space on a node.
func (c *testCluster) wantIndexProblem(code, node string) {
	c.t.Helper()
	for i := range c.nodes {
		got := c.indexProblems(i)
		if len(got) != 1 || got[0].Code != code || !strings.HasPrefix(got[0].Steps[0].Text, "Free space on the disk of "+node+",") {
			c.t.Fatalf("node %d reports %+v, want %s on %s", i+1, got, code, node)
		}
	}
}

// wantNoIndexProblemFor asks for the health twice a second.
func (c *testCluster) wantNoIndexProblemFor(d time.Duration) {
	c.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		if got := c.indexProblems(0); len(got) > 0 {
			c.t.Fatalf("health reports %+v", got)
		}
	}
}

// indexMetric returns the sum of a metric over all nodes.
func (c *testCluster) indexMetric(ctx context.Context, name string) (sum float64) {
	for _, n := range c.nodes {
		for _, s := range n.Metrics(ctx) {
			if s.Name == "ringkv_index_"+name {
				sum += s.Value
			}
		}
	}
	return sum
}

func TestHealthTellsOfAFirstBuildOnANearlyFullDisk(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newScoreCluster(t, 3, 3, 20)
		c.fill(low, 2)
		c.createScores()
		time.Sleep(290 * time.Second)
		c.wantNoIndexProblemFor(5 * time.Second)
		time.Sleep(10 * time.Second)
		c.wantIndexProblem("index_stalled", "n3")
		if stalled, first := c.indexMetric(t.Context(), "stalled_seconds"), c.indexMetric(t.Context(), "first_build"); stalled < 300 || first != 3 {
			t.Errorf("stalled for %v s, and %v nodes know of a first build", stalled, first)
		}
		c.fill(plenty, 2)
		c.awaitScores()
		time.Sleep(time.Second)
		c.wantNoIndexProblemFor(time.Second)
	})
}

func TestHealthTellsOfAnIndexThatTheOnlyReplicaLacks(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newScoreCluster(t, 2, 1, 20)
		c.createScores()
		c.awaitScores()
		c.loseEntriesWithoutSpace(1)
		c.wantNoIndexProblemFor(3 * time.Second)
		time.Sleep(5 * time.Second)
		c.wantIndexProblem("index_unavailable", "n2")
		if refusing := c.indexMetric(t.Context(), "refusing"); refusing != 1 {
			t.Errorf("%v nodes refuse", refusing)
		}
		c.fill(plenty, 1)
		c.awaitScores()
		time.Sleep(time.Second)
		c.wantNoIndexProblemFor(time.Second)
	})
}

// The node lacks its entries three times for three seconds. No single refusal is long enough for a warning.
func TestHealthAddsUpTheRefusalsOfAnIndex(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newScoreCluster(t, 1, 1, 20)
		c.createScores()
		for range 3 {
			c.fill(plenty, 0)
			c.awaitScores()
			c.loseEntriesWithoutSpace(0)
			time.Sleep(3 * time.Second)
		}
		c.wantIndexProblem("index_unavailable", "n1")
	})
}

func TestHealthIgnoresTheHandoverOfALeaderWithoutAnIndex(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newScoreCluster(t, 3, 3, 20)
		c.createScores()
		c.awaitScores()
		c.fill(low, 0, 1, 2) // then no node takes a leadership from another one
		time.Sleep(5 * time.Second)
		leader := slices.IndexFunc(c.nodes, func(n *Node) bool { return n.ID() == n.router.Leader(0) })
		c.loseEntriesWithoutSpace(leader)
		time.Sleep(time.Second)
		c.fill(plenty, (leader+1)%3, (leader+2)%3)
		c.wantNoIndexProblemFor(15 * time.Second)
		if s := c.nodes[0].Indexes().Statuses(t.Context())[0]; s.Refusals == 0 || len(s.Building) != 1 {
			t.Errorf("one node should have refused queries, and should still lack the index: %+v", s)
		}
	})
}

func TestMetricsCountEachEntryOnceAndOutliveTheWorker(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newScoreCluster(t, 3, 3, 30)
		c.createScores()
		c.awaitScores()
		listed, err := c.nodes[0].Indexes().List(t.Context())
		c.must("list", err)
		check := func(ctx context.Context) {
			t.Helper()
			if misfits, bytes := c.indexMetric(ctx, "misfits"), c.indexMetric(ctx, "bytes"); misfits != 3 || bytes == 0 || int64(bytes) != listed[0].Bytes {
				t.Errorf("%v misfits and %v bytes, want 3 and %d", misfits, bytes, listed[0].Bytes)
			}
		}
		check(t.Context())

		hangs := make(chan struct{})
		defer close(hangs)
		for _, n := range c.nodes {
			n.executor.Do(func(*worker.Worker) { <-hangs })
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		check(ctx)
	})
}
