package backups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	minHold = 200 * time.Millisecond
	maxHold = 2 * time.Second
	// holdRoundTrips is how many round trips a hold may take beyond minHold. It needs two between nodes at equal distances, and three if
	// the holder lies between the coordinator and the farthest node.
	holdRoundTrips = 4

	cutPause = 20 * time.Millisecond // between two attempts, plus two round trips and a random time of up to twice cutPause
)

// holdLimit is how long this node holds its proposals for a cut at most, and how long it waits for a round of its own cut.
func (c *Config) holdLimit() time.Duration {
	return min(c.Router.Allow(minHold, holdRoundTrips), maxHold)
}

// cutTime is for how long attempts to open the views are repeated.
func (c *Config) cutTime() time.Duration { return 5*time.Second + 4*c.holdLimit() }

// cut opens the views of one moment, with as many attempts as that takes.
func (b *Taker) cut(ctx context.Context, s *meta.State) (*taken, error) {
	limit, cancel := context.WithTimeout(ctx, b.cfg.cutTime())
	defer cancel()
	for {
		t, err := b.cutOnce(limit, s, false)
		pause := b.cfg.Router.Allow(cutPause, 2) + rand.N(2*cutPause)
		if err == nil || !routine.Sleep(limit, pause) {
			return t, err
		}
	}
}

// cutOnce is one attempt. paced says that it counts for the pace of archives.
func (b *Taker) cutOnce(ctx context.Context, s *meta.State, paced bool) (*taken, error) {
	t := &taken{Taker: b, id: rand.Uint64() | 1, state: s}
	began := time.Now()
	err := t.hold(ctx, paced)
	if err == nil {
		err = t.openViews(ctx)
	}
	if paced {
		t.held = min(time.Since(began), b.cfg.holdLimit())
		b.pace.rest(t.held)
	}
	if err == nil {
		return t, nil
	}
	t.close()
	return nil, fmt.Errorf("%w: no consistent snapshot of all partitions found: %w", router.ErrUnavailable, err)
}

// hold is the first round. It sets shares.
func (t *taken) hold(ctx context.Context, paced bool) error {
	type held struct {
		node ring.NodeID
		led  []worker.Led
		err  error
	}
	cut, present := consistentcut.NewCut(t.state.Partitions), t.state.Present()
	answers := make(chan held, len(present))
	for _, m := range present {
		t.cfg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, t.cfg.holdLimit())
			defer cancel()
			led, err := askBackup[[]worker.Led](ctx, t.ask, m.ID, Request{ID: t.id, Step: stepHold, Paced: paced})
			answers <- held{m.ID, led, err}
		})
	}
	var last error
	for range present {
		a := <-answers
		if a.err != nil {
			last = fmt.Errorf("node %d: %w", a.node, a.err)
		}
		if t.shares = cut.Held(a.node, a.led); t.shares != nil {
			t.release(present)
			return nil
		}
	}
	missing, _ := cut.Missing()
	return notHeld(missing, last)
}

// notHeld says why no node holds a partition. last is the last error of a node, or nil.
func notHeld(p ring.PartitionID, last error) error {
	if errors.Is(last, router.ErrOverloaded) { // the reason does not travel between nodes
		return fmt.Errorf("another backup or archive is taking its snapshot, or a node is busy: %w", last)
	}
	return errors.Join(fmt.Errorf("partition %d has no leader", p), last)
}

// openViews is the second round.
func (t *taken) openViews(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.holdLimit())
	defer cancel()
	return t.eachNode(ctx, func(ctx context.Context, node ring.NodeID, led []worker.Led) error {
		_, err := t.ask(ctx, node, Request{ID: t.id, Step: stepView, Led: slices.Clone(led)})
		return err
	})
}

// eachNode calls fn for all nodes that have a view, at once.
func (t *taken) eachNode(ctx context.Context, fn func(ctx context.Context, node ring.NodeID, led []worker.Led) error) error {
	nodes := slices.Collect(maps.Keys(t.shares))
	return router.FanOutOrFail(ctx, len(nodes), func(ctx context.Context, i int) error { return fn(ctx, nodes[i], t.shares[nodes[i]]) })
}

// close closes the views. Nodes that do not hear it close theirs later.
func (t *taken) close() {
	for _, m := range t.cfg.Router.State().Present() {
		t.closeAt(m.ID)
	}
}

// release ends the holds of nodes that lead nothing, and so get no second round.
func (t *taken) release(present []meta.Node) {
	for i := range present {
		if id := present[i].ID; t.shares[id] == nil {
			t.closeAt(id)
		}
	}
}

func (t *taken) closeAt(node ring.NodeID) {
	r := Request{ID: t.id, Step: stepClose, Held: t.held}
	t.cfg.Go(func() {
		ctx, cancel := context.WithTimeout(t.cfg.Context, maxHold)
		defer cancel()
		_, _ = t.ask(ctx, node, r)
	})
}
