package vacuum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	// callTimeout ends one call. A member answers within answerWithin, unless its worker hangs.
	callTimeout = answerWithin + 2*time.Second
	// retryPause is the time before a call is repeated that has met an obstacle.
	retryPause = 500 * time.Millisecond
)

var errPlacement = errors.New("the placement has changed meanwhile; " + awaitMoves)

// caller has the members of one placement run tasks. Its methods may run concurrently, but not while the placement is replaced.
type caller struct {
	v        *Vacuums
	patience time.Duration // for which an obstacle may last
	board    board

	nodes      []meta.Node
	partitions int
	placement  uint64 // see placementOf
}

func (v *Vacuums) newCaller(s *meta.State, patience time.Duration) *caller {
	c := &caller{v: v, patience: patience}
	c.setPlacement(s)
	return c
}

// setPlacement makes the calls fail unless the members have the placement of s.
func (c *caller) setPlacement(s *meta.State) {
	c.nodes, c.partitions, c.placement = s.Present(), s.Partitions, placementOf(s)
}

// each calls fn for the nodes in their order, at most atOnce at a time. The first error cancels the others, and is returned.
func each(ctx context.Context, nodes []meta.Node, atOnce int, fn func(context.Context, meta.Node) error) error {
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(atOnce)
	for _, n := range nodes {
		calls.Go(func() error {
			if err := context.Cause(ctx); err != nil {
				return err
			}
			return fn(ctx, n)
		})
	}
	return calls.Wait()
}

// checkAll returns an error if a member has an obstacle. It disturbs no task.
func (c *caller) checkAll(ctx context.Context) (result, error) { return c.runAll(ctx, request{}) }

// runCurrent is runAll for a task that must see all writes that were acknowledged before the call.
func (c *caller) runCurrent(ctx context.Context, req request) (result, error) {
	for {
		survey, err := c.runAll(ctx, request{Task: taskSurvey})
		if err != nil {
			return result{}, err
		}
		p, leaderless := survey.leaderless(c.partitions)
		if !leaderless {
			c.board.note("", "")
			req.Indexes = survey.Applied
			return c.runAll(ctx, req)
		}
		c.board.note("", partitionName(p)+" has no leader")
		if !routine.Sleep(ctx, retryPause) {
			return result{}, context.Cause(ctx)
		}
	}
}

// runAll has all members run a task at once, and merges their results.
func (c *caller) runAll(ctx context.Context, req request) (all result, _ error) {
	req.ID = rand.Uint64()
	var mu sync.Mutex // guards all
	err := each(ctx, c.nodes, len(c.nodes), func(ctx context.Context, n meta.Node) error {
		one, err := c.run(ctx, n, req)
		mu.Lock()
		defer mu.Unlock()
		all.merge(&one)
		return err
	})
	return all, err
}

// run has a member run a task, however long that takes. It fails if the task does, or if an obstacle lasts.
func (c *caller) run(ctx context.Context, n meta.Node, req request) (result, error) {
	defer c.board.note(n.Name, "")
	req.Placement = c.placement
	for unhindered := time.Now(); ; {
		if placementOf(c.v.cfg.Router.State()) != c.placement {
			return result{}, errPlacement
		}
		a := c.call(ctx, n, req)
		switch {
		case a.Obstacle == "" && a.Failure != "":
			return result{}, errors.New(n.Name + " " + a.Failure)
		case a.Obstacle == "" && a.Result != nil:
			return *a.Result, nil
		case a.Obstacle == "":
			unhindered = time.Now()
		case time.Since(unhindered) >= c.patience:
			return result{}, errors.New(n.Name + " " + a.Obstacle)
		case !routine.Sleep(ctx, retryPause):
			return result{}, context.Cause(ctx)
		}
		c.board.note(n.Name, cmp.Or(a.Obstacle, a.Doing))
	}
}

// call asks a member once. It turns a failed call into an obstacle.
func (c *caller) call(ctx context.Context, n meta.Node, req request) answer {
	r := c.v.cfg.Router
	ctx, cancel := context.WithTimeout(ctx, r.Allow(callTimeout, 2))
	defer cancel()
	a, err := router.CallNode(ctx, r, n.ID, &c.v.taskMethod, 0, req)
	switch {
	case err == nil:
		return a
	case !c.v.cfg.Alive(n.ID):
		return answer{Obstacle: fmt.Sprintf(`is down; start it, or run "ringkv remove %s" if it is lost for good`, n.Name)}
	default:
		return answer{Obstacle: fmt.Sprintf(`is down or does not answer (%v); see "ringkv status"`, err)}
	}
}

func partitionName(p ring.PartitionID) string {
	if p == ring.MetaPartition {
		return "the metadata group"
	}
	return fmt.Sprintf("partition %d", p)
}
