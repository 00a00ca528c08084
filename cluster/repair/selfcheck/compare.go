package selfcheck

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	answerWithin = time.Second            // a voter answers that it is not ready
	askTimeout   = 5 * time.Second        // of one call
	askPause     = 200 * time.Millisecond // before a voter that is behind is asked again
	patience     = 30 * time.Second       // with a voter that does not answer, or does not apply the entry
)

// ErrNotCompared is returned if this node does not lead the partition, if the members change, if there is only one replica, or if
// fewer than two have a hash. Another attempt may succeed.
var ErrNotCompared = errors.New("the replicas cannot be compared now")

// Compare compares the replicas of a partition that this node leads, and tells all voters the result. It takes as long as they need
// to hash their state.
func (c *Checker) Compare(ctx context.Context, p ring.PartitionID) (Result, error) {
	voters, err := executor.Ask(ctx, c.cfg.Executor, func(w *worker.Worker) []ring.NodeID { return w.CheckedVoters(p) })
	if err != nil {
		return Result{}, err
	}
	if len(voters) < 2 {
		c.reportComparison(p, true) // there is nothing to compare
		return Result{}, ErrNotCompared
	}
	cmd := command.Append(nil, &command.Command{Kind: command.KindCheck, Level: feature.ReplicaChecks})
	applied, err := c.cfg.Executor.Apply(ctx, p, cmd)
	if err != nil {
		return Result{}, fmt.Errorf("compare partition %d: %w", p, err)
	}
	index := uint64(applied.Version)
	answers := make([]Answer, len(voters))
	router.FanOut(len(voters), func(i int) { answers[i] = c.ask(ctx, voters[i], p, index) })
	if ctx.Err() != nil {
		return Result{}, context.Cause(ctx)
	}
	r := Compare(len(voters), answers)
	c.reportComparison(p, r.Compared >= 2)
	if r.Compared < 2 {
		return r, ErrNotCompared
	}
	if len(r.Unequal) > 0 {
		c.cfg.Logger.Error("the replicas of a partition differ", "partition", p, "index", index, "unequal", c.names(r.Unequal),
			"majority", c.names(r.Majority), "replace", r.Replace)
	}
	router.FanOut(len(voters), func(i int) { c.tell(ctx, voters[i], p, question{index, &outcome{r.Unequal, r.Majority, r.Replace}}) })
	return r, nil
}

// ask waits for the hash of one voter, as long as it makes progress.
func (c *Checker) ask(ctx context.Context, voter ring.NodeID, p ring.PartitionID, index uint64) Answer {
	for last := time.Now(); time.Since(last) < patience; {
		a, err := c.call(ctx, voter, p, question{Index: index})
		switch {
		case err == nil && a.Hashing:
			last = time.Now()
			continue
		case err == nil && !a.Behind:
			return a.Answer
		}
		if !routine.Sleep(ctx, askPause) {
			break
		}
	}
	return Answer{Node: voter}
}

// tell does not repeat: a voter that does not hear it hears the next one.
func (c *Checker) tell(ctx context.Context, voter ring.NodeID, p ring.PartitionID, q question) {
	if _, err := c.call(ctx, voter, p, q); err != nil {
		c.cfg.Logger.Debug("tell the outcome of a comparison", "partition", p, "to", voter, "err", err)
	}
}

func (c *Checker) call(ctx context.Context, voter ring.NodeID, p ring.PartitionID, q question) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return router.CallNode(ctx, c.cfg.Router, voter, &c.method, p, q)
}

// names are those of nodes, for the log.
func (c *Checker) names(ids []ring.NodeID) []string {
	out := make([]string, 0, len(ids))
	s := c.cfg.Router.State()
	for _, id := range ids {
		n, _ := s.Node(id)
		out = append(out, n.Name)
	}
	return out
}
