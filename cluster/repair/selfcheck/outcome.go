package selfcheck

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// firstRepeat is the time from a difference to the next comparison. It doubles with each further difference, up to the interval.
const firstRepeat = 5 * time.Second

// knownOutcome is the last outcome for a partition, and when the partition is due again.
type knownOutcome struct {
	outcome
	index  uint64        // 0: not compared yet
	repeat time.Duration // from a difference to the next comparison
	due    time.Time
}

// compareInTurn compares the partitions that this node leads, one after the other, each when it is due.
func (c *Checker) compareInTurn(ctx context.Context) {
	if c.cfg.Interval <= 0 {
		return
	}
	look := min(max(c.cfg.Interval/10, 10*time.Millisecond), time.Second)
	for routine.Sleep(ctx, look) {
		led, err := executor.Ask(ctx, c.cfg.Executor, func(w *worker.Worker) (led []ring.PartitionID) {
			w.Led(func(p ring.PartitionID, _ uint64) { led = append(led, p) })
			return led
		})
		c.forgetFailures(led)
		if err != nil || c.cfg.Usage() > worker.Normal {
			continue
		}
		if p, ok := c.nextDue(led, time.Now()); ok {
			if _, err := c.Compare(ctx, p); err != nil && !errors.Is(err, ErrNotCompared) {
				c.cfg.Logger.Debug("compare replicas", "partition", p, "err", err)
			}
		}
	}
}

// nextDue returns the partition that has been due for the longest time, and postpones it in case that it cannot be compared. A
// partition of which nothing is known is due at a random time within the interval, so that a restart does not make all due at once.
func (c *Checker) nextDue(led []ring.PartitionID, now time.Time) (next ring.PartitionID, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var first *knownOutcome
	for _, p := range led {
		o := c.outcomes[p]
		if o == nil {
			o = &knownOutcome{due: now.Add(rand.N(c.cfg.Interval))}
			c.outcomes[p] = o
		}
		if !o.due.After(now) && (first == nil || o.due.Before(first.due)) {
			first, next = o, p
		}
	}
	if first == nil {
		return 0, false
	}
	first.due = now.Add(min(c.cfg.Interval, time.Minute))
	return next, true
}

// note stores an outcome that the leader of p tells, and has this node's replica replaced if it is to be.
func (c *Checker) note(p ring.PartitionID, index uint64, o *outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := cmp.Or(c.outcomes[p], &knownOutcome{})
	if index <= old.index {
		return
	}
	now := time.Now()
	known := &knownOutcome{outcome: *o, index: index, due: now.Add(c.cfg.Interval*9/10 + rand.N(max(c.cfg.Interval, 0)/5+1))}
	if len(o.Unequal) > 0 {
		known.repeat = firstRepeat
		if len(old.Unequal) > 0 {
			known.repeat = 2 * old.repeat
		}
		known.due = now.Add(min(c.cfg.Interval, known.repeat))
	} else if len(old.Unequal) > 0 {
		c.cfg.Logger.Info("the replicas of a partition are equal again", "partition", p, "index", index)
	}
	c.outcomes[p] = known
	if o.Replace && slices.Contains(o.Unequal, c.cfg.Self()) {
		select {
		case c.replace <- replaceJob{p, o.Majority}:
		default: // the next comparison finds it again
		}
	}
}

// Stats returns the present state.
func (c *Checker) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := Stats{Unequal: make(map[ring.PartitionID]int), Replaced: c.count}
	for p, o := range c.outcomes {
		if o.index != 0 && c.cfg.Router.Leader(p) == c.cfg.Self() {
			s.Unequal[p] = len(o.Unequal)
		}
	}
	return s
}
