//go:build unix

package wholetest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
)

// allIsWell returns an error unless all nodes are ready, and health at a node has no problem at all.
func (s *indexScene) allIsWell(at *node) error {
	if err := s.allReady(); err != nil {
		return err
	}
	h, err := at.admin.Health(s.within(patience))
	if err == nil && (h.State != "ok" || len(h.Problems) > 0) {
		err = fmt.Errorf("health says %s: %s", h.State, h.Summary)
	}
	return err
}

// The operator replaces the disks of n2 and n3 in turn, and then restarts n1. Before each step she waits for "All is well", as the guide
// says. The held builds stand for those of some million records. The test passes if health warns, or if the queries go on.
func TestHealthWarnsBeforeTheStopOfTheLastIndexedNode(t *testing.T) {
	playIndexes(t, indexShape(3, 3, 4), func(s *indexScene) {
		x, n1, n2 := byRank("r/"), s.nodes[0], s.nodes[1]
		s.fill(x.Prefix, 30)
		s.create(x)
		s.pass(recovery) // the index has been ready
		for _, n := range s.nodes[1:] {
			s.stopNodes(n)
			s.giveEmptyDisk(n)
			s.start(n)
			defer s.holdBuilds(n)()
			s.timed(fmt.Sprint("the replicas of ", n), bound, func() error { return s.checkMembers(n1) })
			s.pass(40 * time.Second) // more than the 30 s that health may take
			if err := s.allIsWell(n1); err != nil {
				if t.Logf("the operator would wait: %v", err); n == n2 {
					t.Error("two nodes have the index, so she need not")
				}
				return
			}
		}
		h, err := n1.admin.Health(s.within(patience))
		s.must(err)
		t.Logf("before the stop, health says %q, with the checks %+v", h.Summary, h.Checks)
		s.must(errorOf(s.walk(s.within(patience), x.Name, api.IndexQuery{}, n2)))

		s.stopNodes(n1)
		failed := 0
		var last error
		for range 20 {
			s.pass(time.Second)
			if _, _, err := s.page(s.within(patience), n2, x.Name, api.IndexQuery{}); err != nil {
				failed, last = failed+1, err
			}
		}
		if failed > 0 {
			t.Errorf("all was well and every partition has kept its majority, but %d of 20 queries at n2 have failed: %v", failed, last)
		}
	})
}

// Only n3 lacks the index. n1 is restarted again and again, each time a little later after it has become ready. So one stop meets the
// leaderships that n2 is just handing back to it. n2 has the index throughout, and never stops.
func TestStoppingNodeHandsOverToAnIndexedVoter(t *testing.T) {
	tier.Search(t)
	for _, roundTrip := range []time.Duration{time.Millisecond, 100 * time.Millisecond} {
		t.Run(fmt.Sprint("round trip of ", roundTrip), func(t *testing.T) {
			shape := distantShape(3, 16, roundTrip)
			shape.fsync = 10 * time.Millisecond
			playIndexes(t, shape, func(s *indexScene) {
				x, n1, n2, n3 := byRank("r/"), s.nodes[0], s.nodes[1], s.nodes[2]
				s.fill(x.Prefix, 9)
				s.create(x)
				s.pass(recovery)
				defer s.discardEntries(n3)()
				s.pass(5 * time.Second)
				for stops := 1; stops <= 200 && !s.t.Failed(); stops++ {
					failed, all := 0, 0
					var last error
					end := repeatRequests(s.world, 1, func(context.Context, int) {
						all++
						if _, _, err := s.page(s.t.Context(), n2, x.Name, api.IndexQuery{}); err != nil {
							failed, last = failed+1, err
						}
						time.Sleep(20 * time.Millisecond)
					})
					s.stopNodes(n1)
					s.pass(2 * time.Second)
					if end(); failed > 0 {
						s.t.Errorf("beside stop %d, %d of %d queries at n2 have failed: %v", stops, failed, all, last)
					}
					for s.start(n1); s.allReady() != nil; {
						time.Sleep(10 * time.Millisecond)
					}
					s.pass(time.Duration(stops*37%1500) * time.Millisecond)
				}
			})
		})
	}
}

// Some nodes lack the index, and n1 stops. Health must have warned exactly if queries then fail. The oracle must agree with both.
func TestHealthForetellsWhetherAStopFailsQueries(t *testing.T) {
	for _, c := range []struct {
		nodes, replicas, lacking int
		tagged, fails            bool
	}{
		{nodes: 3, replicas: 3, lacking: 1},
		{nodes: 3, replicas: 3, lacking: 2, fails: true},
		{nodes: 3, replicas: 3, lacking: 2, tagged: true, fails: true},
		{nodes: 5, replicas: 5, lacking: 3},
		{nodes: 5, replicas: 5, lacking: 4, fails: true},
	}[:tier.Pick(2, 5)] {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			playIndexes(t, indexShape(c.nodes, c.replicas, 4), func(s *indexScene) {
				x, n1, n2 := byRank("r/"), s.nodes[0], s.nodes[1]
				if c.tagged {
					x.Prefix = "{r}/"
				}
				s.fill(x.Prefix, 9)
				s.create(x)
				s.startOracle(true)
				defer s.stopOracle()
				for _, n := range s.nodes[c.nodes-c.lacking:] {
					defer s.discardEntries(n)()
				}
				s.pass(oracleGrace + 6*oracleInterval)
				warning, named := s.allIsWell(n2), s.Counts()[countNamed+fragileQueries.kind] > 0
				stop := s.keepQuerying(x, n2)
				s.stopNodes(n1)
				s.pass(recovery)
				if _, failure := stop(); (failure != nil) != c.fails || (warning != nil) != c.fails || named != c.fails {
					t.Errorf("queries: %v; health: %v; the oracle has found the problem: %t", failure, warning, named)
				}
			})
		})
	}
}

// n2 and n3 both still build, but each partition has the index on one of them. Only their reports of single partitions can show that.
func TestHealthCountsIndexedReplicasByPartition(t *testing.T) {
	playIndexes(t, indexShape(3, 3, 8), func(s *indexScene) {
		x := byRank("r/")
		s.fill(x.Prefix, 30)
		s.create(x)
		for i, n := range s.nodes[1:] {
			defer s.discardEntries(n)()
			s.onWorker(n, func(wk *worker.Worker) {
				for p := i; p < s.shape.partitions; p += 2 {
					delete(postponedBuilds(wk), ring.PartitionID(p))
				}
			})
		}
		s.pass(longBuild)
		if s.checkIndexIsReady(s.nodes[0], x.Name) == nil {
			t.Error("the builds have ended")
		}
		s.must(s.allIsWell(s.nodes[0]))
	})
}

// The prefix has a complete tag, so a query asks one partition. The node lacks the index in another one.
func TestTaggedIndexNeedsOnlyItsPartition(t *testing.T) {
	playIndexes(t, indexShape(2, 1, 4), func(s *indexScene) {
		n1, n2 := s.nodes[0], s.nodes[1]
		x := byRank(s.prefixLedBy(n1))
		s.fill(x.Prefix, 9)
		s.create(x)
		s.pass(recovery)
		defer s.discardEntries(n2)()
		for range 20 {
			s.pass(time.Second)
			s.must(errorOf(s.walk(s.within(patience), x.Name, api.IndexQuery{}, n2)))
		}
		if err := s.allIsWell(n1); err != nil {
			t.Errorf("all queries were answered, but %v", err)
		}
	})
}
