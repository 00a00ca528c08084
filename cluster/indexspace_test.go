package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
)

// entryBytes returns the size of all entries on a node.
func (c *testCluster) entryBytes(i int) (sum int64) {
	for p := range ring.PartitionID(4) {
		bytes, _ := c.nodes[i].Indexes().Entries(p)
		sum += bytes
	}
	return sum
}

// newHeavyIndexCluster returns two nodes with one replica of each partition. The entries of a partition take about 1 MB, and its keys
// and values a sixteenth of that.
func newHeavyIndexCluster(t *testing.T) *testCluster {
	t.Helper()
	c := newScoreCluster(t, 2, 1, 0)
	for i := range fieldindex.MaxCovering {
		d := scores
		d.Name = fmt.Sprint("scores", i)
		_, err := c.nodes[0].Indexes().Create(t.Context(), d)
		c.must("create", err)
	}
	for i := range 256 {
		key := fmt.Appendf(nil, "score/%01000d", i)
		_, _, err := c.nodes[0].Write(t.Context(), keys.Write{Key: key, Value: []byte(`{"n":1}`)})
		c.must("put", err)
	}
	c.awaitScores()
	return c
}

func TestMovesNeedRoomForTheEntries(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newHeavyIndexCluster(t)
		c.fill(reserve+512<<10, 0)
		time.Sleep(time.Second)
		moving, all := c.entryBytes(1), c.entryBytes(0)+c.entryBytes(1)
		plan, err := c.nodes[0].members.Plan(t.Context(), membership.Change{Drain: []string{"n2"}})
		c.must("plan", err)
		if plan.IndexBytes != moving || plan.Bytes == 0 || plan.Bytes > 256<<10 {
			t.Errorf("the plan copies %d bytes and builds %d, want %d", plan.Bytes, plan.IndexBytes, moving)
		}
		plan, err = c.nodes[0].members.Plan(t.Context(), membership.Change{Replicas: 2})
		c.must("plan", err)
		if !strings.Contains(fmt.Sprint(plan.Warnings), "n1 would receive more data than its disk has room for") {
			t.Errorf("the plan for two replicas warns of %q", plan.Warnings)
		}

		_, err = c.nodes[0].members.Drain(t.Context(), c.nodes[1].ID())
		c.must("drain", err)
		c.wait("a warning that n1 lacks space", func() bool {
			r, _ := c.nodes[0].Health(t.Context())
			return slices.ContainsFunc(r.Problems, func(p health.Problem) bool { return strings.Contains(p.Summary, "n1 lacks") })
		})
		c.fill(plenty, 0)
		c.wait("all entries on n1", func() bool { return c.entryBytes(0) == all })
	})
}

func TestDropFreesSpaceOnNearlyFullDisks(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newScoreCluster(t, 3, 3, 20)
		c.createScores()
		c.awaitScores()
		before := c.entryBytes(0)
		c.fill(tight, 0, 1, 2)
		time.Sleep(time.Second)
		paused := scores
		paused.Name = "paused"
		_, err := c.nodes[0].Indexes().Create(t.Context(), paused)
		c.must("create", err)
		if err := c.put(0, "score/new"); !errors.Is(err, diskspace.ErrFull) {
			t.Errorf("put: %v", err)
		}
		c.must("delete", c.delete(0, "score/1"))
		c.wait("the deletion of the record's entry", func() bool { return c.entryBytes(0) < before })

		c.fill(none, 0, 1, 2)
		c.must("drop", c.nodes[1].Indexes().Drop(t.Context(), scores.Name))
		c.fill(tight, 0, 1, 2) // a full disk has no room for the deletions
		c.wait("the deletion of all entries", func() bool { return c.entryBytes(0)+c.entryBytes(1)+c.entryBytes(2) == 0 })
	})
}
