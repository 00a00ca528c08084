//go:build unix

package wholetest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/check/querycheck"
)

// dropTime is how soon a drop takes effect.
const dropTime = 5 * time.Second

// laggingScene has an index by rank, and a node that will hear late of changes in the metadata group. That node leads the only partition
// of the index, so no other one can tell it of a drop while it answers a query.
type laggingScene struct {
	*indexScene
	lagging, other *node // neither leads the metadata group
	old            api.Index
	cursor         string // of old
}

// playLagging runs a test for each cause of a lag.
func playLagging(t *testing.T, play func(laggingScene)) {
	for name, lag := range map[string]func(w *world, n, metaLeader *node){
		"cut from the leader": func(w *world, n, metaLeader *node) { w.cutBetween([]*node{n}, []*node{metaLeader}) },
		"a hanging disk":      func(_ *world, n, _ *node) { n.disk.fsync.Store(int64(8 * time.Second)) },
	} {
		t.Run(name, func(t *testing.T) {
			playIndexes(t, indexShape(3, 3, 8), func(scene *indexScene) {
				metaLeader, _ := scene.metaRoles()
				others := scene.filter(func(n *node) bool { return n != metaLeader })
				s := laggingScene{indexScene: scene, lagging: others[0], other: others[1], old: byRank(scene.prefixLedBy(others[0]))}
				// The order of the IDs is the opposite of that of the ranks.
				prefix := s.old.Prefix
				s.commit(s.within(patience), s.other, s.ranked(prefix+"a", 3), s.ranked(prefix+"b", 2), s.ranked(prefix+"c", 1))
				s.create(s.old)
				var err error
				_, s.cursor, err = s.page(s.within(patience), s.other, s.old.Name, api.IndexQuery{Limit: 1})
				s.must(err)
				lag(s.world, s.lagging, metaLeader)
				s.must(s.other.admin.DropIndex(s.within(patience), s.old.Name))
				play(s)
			})
		})
	}
}

func TestDropTakesEffectAtALaggingNode(t *testing.T) {
	playLagging(t, func(s laggingScene) {
		s.pass(dropTime)
		for _, n := range []*node{s.lagging, s.other} {
			items, _, err := s.page(s.within(bound), n, s.old.Name, api.IndexQuery{})
			if !errors.Is(err, api.ErrIndexNotFound) {
				s.fail("%v after the drop, a query at %v gets %d items: %v", dropTime, n, len(items), err)
			}
		}
	})
}

// From the acknowledgement of the second create on, a node may refuse a query, but it must not answer by the old fields or the old cursor.
func TestNameIsCreatedAgainBesideALaggingNode(t *testing.T) {
	playLagging(t, func(s laggingScene) {
		byID := api.Index{Name: s.old.Name, Prefix: s.old.Prefix, Fields: []api.IndexField{{Field: "/id", Type: "number"}}}
		s.timed("the second create", longBuild, func() error {
			err := s.beginCreate(s.other, byID)
			if err != nil && !errors.Is(err, api.ErrUnavailable) {
				s.fail("the second create: %v", err)
			}
			return err
		})
		check := func() (refused error) {
			for _, n := range []*node{s.lagging, s.other} {
				items, _, err := s.page(s.within(bound), n, byID.Name, api.IndexQuery{})
				if err == nil && (len(items) != 3 || !slices.Equal(items, querycheck.Select(byID, api.IndexQuery{}, items))) {
					s.fail("after the second create, %v does not answer by the new fields: %v", n, items)
				}
				if errors.Is(err, api.ErrIndexNotFound) {
					s.fail("after the second create, %v does not know the name", n)
				}
				refused = errors.Join(refused, err)
				items, _, err = s.page(s.within(bound), n, byID.Name, api.IndexQuery{Cursor: s.cursor})
				if !errors.Is(err, api.ErrInvalid) {
					s.fail("a cursor of the dropped index gets %v at %v: %v", items, n, err)
				}
			}
			return refused
		}
		s.timed("queries of the new index", longBuild, check)
	})
}

// The node starts with the entries and the definition of the old index.
func TestNameIsCreatedAgainWhileANodeIsDown(t *testing.T) {
	playIndexes(t, indexShape(3, 1, 8), func(s *indexScene) {
		metaLeader, _ := s.metaRoles()
		away := s.filter(func(n *node) bool { return n != metaLeader })[0]
		old := byRank(s.prefixLedBy(away))
		s.commit(s.within(patience), away, s.ranked(old.Prefix+"a", 2), s.ranked(old.Prefix+"b", 1))
		s.create(old)
		s.stopNodes(away)
		byID := api.Index{Name: old.Name, Prefix: old.Prefix, Fields: []api.IndexField{{Field: "/id", Type: "number"}}}
		s.must(metaLeader.admin.DropIndex(s.within(patience), old.Name))
		s.create(byID)
		s.start(away)
		for end := s.now() + longBuild; !s.failed(); time.Sleep(time.Millisecond) {
			items, _, err := s.page(s.within(bound), away, byID.Name, api.IndexQuery{})
			if err == nil && len(items) == 2 && items[0].Key == old.Prefix+"a" {
				return
			}
			if err == nil || errors.Is(err, api.ErrIndexNotFound) || s.now() > end {
				s.fail("%v has returned, and answers a query with %v: %v", away, items, err)
			}
		}
	})
}
