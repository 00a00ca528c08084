//go:build unix

package wholetest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/check/querycheck"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const (
	// longBuild is for how long the tests hold a build. Without an index, leaderships move within that time.
	longBuild = 15 * time.Second
	// recovery is for how long queries may be refused after a leader has turned out to lack an index.
	recovery = 3 * time.Second
)

// keepQuerying reads a whole index at a node five times a second, while a record changes. The history judges the answers. stop returns
// the longest time from a failed query to the next answer, and the last error.
func (s *indexScene) keepQuerying(x api.Index, at *node) (stop func() (outage time.Duration, last error)) {
	var failedAt, longest time.Duration
	var last error
	end := repeatRequests(s.world, 1, func(ctx context.Context, _ int) {
		s.commit(ctx, at, s.ranked(x.Prefix+"changes", int(s.now()/time.Second)))
		began := s.now()
		_, err := s.walk(ctx, x.Name, api.IndexQuery{}, at)
		if err != nil && ctx.Err() == nil {
			last = err
			failedAt = cmp.Or(failedAt, began)
		}
		if failedAt != 0 {
			longest = max(longest, s.now()-failedAt)
		}
		if err == nil {
			failedAt = 0
		}
		time.Sleep(200 * time.Millisecond)
	})
	return func() (time.Duration, error) {
		end()
		return longest, last
	}
}

// wantQueriesToRecover requires that queries are answered again soon, although the build of a node is held. When that has ended, the
// node must lead again.
func (s *indexScene) wantQueriesToRecover(x api.Index, lacking, at *node, release func()) {
	stop := s.keepQuerying(x, at)
	s.pass(longBuild)
	if led := s.ledBy(lacking); led > 0 {
		s.fail("%v leads %d partitions without their index", lacking, led)
	}
	release()
	s.awaitLeader(lacking)
	outage, err := stop()
	if s.t.Logf("queries have failed for %v", outage); outage > recovery {
		s.fail("queries have failed for %v: %v", outage, err)
	}
}

func (s *indexScene) awaitLeader(n *node) {
	s.timed(fmt.Sprint(n, " leads"), bound, func() error {
		if s.ledBy(n) == 0 {
			return errors.New("it leads no partition")
		}
		return nil
	})
}

func (s *indexScene) wantBuilding(x api.Index, at ...*node) {
	for _, n := range at {
		if items, _, err := s.page(s.within(bound), n, x.Name, api.IndexQuery{}); !errors.Is(err, api.ErrIndexBuilding) {
			s.fail("a leader lacks the index, but a query at %v gets %d items: %v", n, len(items), err)
		}
	}
}

// One node is slow. Queries are refused meanwhile, and do not get the records of the other two.
func TestFirstBuildMovesNoLeadership(t *testing.T) {
	playIndexes(t, indexShape(3, 3, 8), func(s *indexScene) {
		x := byRank("r/")
		s.fill(x.Prefix, 30)
		release := s.holdBuilds(s.nodes[2])
		s.wantStill(s.nodes, func() {
			s.must(s.beginCreate(s.nodes[0], x))
			s.pass(longBuild)
			s.wantBuilding(x, s.nodes...)
			release()
			s.create(x)
			s.pass(recovery)
		})
		s.must(errorOf(s.walk(s.within(patience), x.Name, api.IndexQuery{}, s.nodes[0])))
	})
}

// A node joins, and with drain it takes the place of another one. No query may fail.
func TestNewReplicaIsIndexedBeforeItLeads(t *testing.T) {
	for _, replicas := range tier.Pick([]int{1, 3}, []int{1, 2, 3, 5}) {
		for _, drain := range tier.Pick([]bool{replicas == 1}, []bool{false, true}) {
			t.Run(fmt.Sprintf("%d replicas, drain %t", replicas, drain), func(t *testing.T) {
				playIndexes(t, indexShape(replicas, replicas, 8), func(s *indexScene) {
					x, first := byRank("r/"), s.nodes[0]
					s.fill(x.Prefix, 30)
					s.create(x)
					stop := s.keepQuerying(x, first)
					fresh := s.join()
					release := s.holdBuilds(fresh)
					if drain {
						s.timed("the join", bound, func() error { return s.checkReady(fresh) })
						first.drained = true
						s.drainNode(first)
					}
					s.pass(longBuild)
					if s.checkIndexIsReady(first, x.Name) == nil {
						s.fail("%v has no replica that lacks the index", fresh)
					}
					release()
					s.awaitLeader(fresh)
					s.makeWhole()
					if outage, err := stop(); err != nil {
						s.fail("queries have failed for %v: %v", outage, err)
					}
				})
			})
		}
	}
}

func TestQueriesGoOnWhenANodeReturnsThatMissedTheCreate(t *testing.T) {
	playIndexes(t, indexShape(3, 3, 8), func(s *indexScene) {
		x, away := byRank("r/"), s.nodes[2]
		s.fill(x.Prefix, 30)
		s.stopNodes(away)
		s.create(x)
		s.start(away)
		s.wantQueriesToRecover(x, away, s.nodes[0], s.holdBuilds(away))
	})
}

func TestQueriesRecoverFromADamagedEntry(t *testing.T) {
	playIndexes(t, indexShape(3, 3, 8), func(s *indexScene) {
		x, victim := api.Index{Name: "by-name", Prefix: "r/", Fields: []api.IndexField{{Field: "/name"}}}, s.nodes[2]
		s.create(x)
		var changes []querycheck.Change
		for i := range 60 { // the entries fill some sectors. Only they and the reverse records have the names without the escape
			value := fmt.Sprintf(`{"name":"%02d\u002d%0200d"}`, i, i)
			changes = append(changes, querycheck.Change{Key: fmt.Sprint(x.Prefix, i), Value: value})
		}
		s.commit(s.within(patience), s.nodes[0], changes...)
		s.pass(recovery) // until they are in a table
		release := s.holdBuilds(victim)
		s.damaged.Store(victim.name, true)
		s.zeroSectorOf(victim, fmt.Appendf(nil, "-%0200d", 30))
		s.wantQueriesToRecover(x, victim, s.nodes[0], release)
	})
}

// zeroSectorOf damages the first occurrence of a text in each table of a running node.
func (s *indexScene) zeroSectorOf(n *node, text []byte) {
	synctest.Wait()
	tables, err := filepath.Glob(filepath.Join(datadir.Engine(n.disk.dir), "*.sst"))
	s.must(err)
	found := false
	for _, path := range tables {
		b, err := os.ReadFile(path)
		s.must(err)
		if at := bytes.Index(b, text); at >= 0 {
			found = true
			s.must(rot.Sector.File(path, at))
		}
	}
	if !found {
		s.fail("no table of %v has the entry", n)
	}
}

// discardEntries makes a node lack its indexes until release is called.
func (w *world) discardEntries(n *node) (release func()) {
	release = w.holdBuilds(n)
	w.onWorker(n, (*worker.Worker).RebuildFieldIndexes)
	return release
}

func TestNoIndexStopsTheOnlyPossibleLeader(t *testing.T) {
	x := byRank("r/")
	t.Run("it has the longest log", func(t *testing.T) {
		playIndexes(t, indexShape(3, 3, 4), func(s *indexScene) {
			n1, n2, n3 := s.nodes[0], s.nodes[1], s.nodes[2]
			s.create(x)
			release := s.discardEntries(n3)
			s.stopNodes(n2)
			s.fill(x.Prefix, 30)
			s.kill(n1, true)
			s.start(n2)
			s.timed("n2 and n3 serve all partitions", longBuild, func() error { return s.probe(n2) })
			s.wantQueriesToRecover(x, n3, n2, release)
		})
	})
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprintf("all %d replicas lack the index", replicas), func(t *testing.T) {
			playIndexes(t, indexShape(3, replicas, 4), func(s *indexScene) {
				s.fill(x.Prefix, 30)
				s.create(x)
				var releases []func()
				for _, n := range s.nodes {
					releases = append(releases, s.discardEntries(n))
				}
				s.pass(recovery) // a leader may hand over before it has heard that the others lack the index too
				s.wantStill(s.nodes, func() { s.pass(longBuild) })
				s.fill(x.Prefix, 40)
				s.wantBuilding(x, s.nodes...)
				for _, release := range releases {
					release()
				}
				s.timed("a query", recovery, func() error {
					return errorOf(s.walk(s.within(patience), x.Name, api.IndexQuery{}, s.nodes[0]))
				})
			})
		})
	}
}

// No fault explains the refusals, so the oracle demands that health names the index.
func TestHealthNamesAnIndexThatRefusesQueries(t *testing.T) {
	playIndexes(t, indexShape(1, 1, 2), func(s *indexScene) {
		s.useIndexes()
		s.startOracle(true)
		defer s.stopOracle()
		defer s.discardEntries(s.nodes[0])()
		s.pass(2 * oracleGrace)
		if s.Counts()[countNamed+"an index refuses queries"] == 0 {
			s.fail("the oracle has not found the index in health")
		}
	})
}
