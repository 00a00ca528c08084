package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
)

func slowCopies(c *Config) {
	c.Tick, c.RaftLogBytes, c.CopyBytesPerSecond = 100*time.Millisecond, MinRaftLogBytes, MinCopyRate
}

// missesAndReturns stops the last node, calls end, and writes so much into one partition that the node needs a snapshot of it. While that
// is copied, the first node must list the keys. It was never down, and each partition has a current majority.
func (c *testCluster) missesAndReturns(end func()) {
	names, large := c.keys(), ""
	for p, key := range names {
		if c.nodes[0].router.State().Placement[p][0].Node() != c.nodes[2].ID() {
			large = key
		}
	}
	c.restartAfter(2, func() {
		end()
		for _, key := range names {
			eventually(c.t, func() error { return c.put(0, key) })
		}
		value := make([]byte, 1<<20)
		for i := range 100 { // the copy must outlast the minute in which a node that returns gets no leadership
			_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(value)
			eventually(c.t, func() error {
				_, _, err := c.nodes[0].Write(c.t.Context(), keys.Write{Key: fmt.Appendf(nil, "{%s}/%d", large, i%85), Value: bytes.Clone(value)})
				return err
			})
		}
		time.Sleep(time.Minute)
	})
	var refused []time.Time
	var last error
	for range 100 {
		if _, err := c.nodes[0].List(c.t.Context(), listing.List{Prefix: []byte("k"), Limit: 10}); errors.Is(err, worker.ErrRestoring) || errors.Is(err, worker.ErrSuspended) {
			refused, last = append(refused, time.Now()), err
		}
		time.Sleep(time.Second)
	}
	if len(refused) > 0 {
		c.t.Errorf("a node that was never down has refused %d listings within %v: %v", len(refused), refused[len(refused)-1].Sub(refused[0]), last)
	}
}

func TestNodeThatMissedThePromotionRefusesNoReads(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		p := newStandbyPair(t, 3, slowCopies)
		p.step(0)
		time.Sleep(5 * time.Second)
		p.standby.missesAndReturns(func() {
			time.Sleep(5 * time.Second)
			p.promote()
		})
	})
}

func TestNodeThatMissedTheResumeRefusesNoReads(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3, slowCopies)
		c.suspend(0)
		time.Sleep(5 * time.Second)
		c.missesAndReturns(func() { eventually(t, func() error { return c.nodes[0].restores.Resume(t.Context(), false) }) })
	})
}

// After the seal, the promotion cannot be taken back.
func TestHealthShowsAnInterruptedPromotion(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		p := newStandbyPair(t, 3, func(*Config) {})
		p.step(0)
		c := p.standby
		n := c.nodes[c.leaderIndex(0)]
		apply := func(r command.Restore) command.Result {
			res, err := n.store.ApplyLocal(t.Context(), 0, command.Append(nil, &command.Command{Kind: command.KindRestore, Level: feature.Standbys, Restore: &r}))
			c.must("apply", err)
			return res
		}
		id := uint64(apply(command.Restore{Step: command.StandbyState, ID: 1}).Version)
		apply(command.Restore{Step: command.StandbySeal, ID: id, Standby: command.StandbyProgress{Applied: command.RestorePoint{Cursor: p.applied}, Floor: 1 << 41}})
		time.Sleep(10 * time.Second)
		status, err := n.Standby().Status(t.Context())
		c.must("status", err)
		h, err := n.Health(t.Context())
		c.must("health", err)
		if status.State != standby.Promoting || !strings.Contains(fmt.Sprint(h), "promotion") {
			t.Errorf("the standby is %s, and health says: %s %s", status.State, h.Summary, h.Effect)
		}
	})
}

// The time of a restore point is that of the archiver's clock.
func TestStandbyWarnsThoughTheArchiversClockIsAhead(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		p := newStandbyPair(t, 3, func(*Config) {})
		c, n, file := p.standby, p.standby.nodes[0], p.nextFile()
		eventually(t, func() error {
			_, err := n.Standby().Load(t.Context(), "", standby.Point{Cursor: "a", Time: time.Now().Add(2 * time.Hour)}, bytes.NewReader(file))
			return err
		})
		time.Sleep(5 * time.Minute) // no follower runs
		h, err := n.Health(t.Context())
		c.must("health", err)
		if !strings.Contains(fmt.Sprint(h.Problems), "standby_") {
			t.Errorf("five minutes after the last step, health says: %s %s", h.Summary, h.Effect)
		}
	})
}

// The client goes away at each point of a promotion. That must leave a standby that follows, or one that is promoted.
func TestSealedPromotionOutlastsItsRequest(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		p := newStandbyPair(t, 1, func(*Config) {})
		p.step(0)
		s := p.standby.nodes[0].Standby()
		for checks := int64(0); ; checks++ {
			ctx := newCountdown(t.Context(), checks)
			_, _ = s.Promote(ctx, &standby.Promotion{At: p.applied, Created: time.Now(), Force: true})
			ctx.cancel()
			status, err := s.Status(t.Context())
			p.standby.must("status", err)
			if status.State == standby.Promoted && checks > 0 {
				return
			}
			if status.State != standby.Following {
				t.Fatalf("after a request that ended at use %d of its context, the standby is %s", checks, status.State)
			}
		}
	})
}

// countdown is a context that ends after some uses.
type countdown struct {
	context.Context
	cancel context.CancelFunc
	left   atomic.Int64
}

func newCountdown(parent context.Context, uses int64) *countdown {
	c := new(countdown)
	c.Context, c.cancel = context.WithCancel(parent)
	c.left.Store(uses)
	return c
}

func (c *countdown) Done() <-chan struct{} {
	if c.left.Add(-1) < 0 {
		c.cancel()
	}
	return c.Context.Done()
}
