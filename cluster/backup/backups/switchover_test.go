package backups

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// tardyCluster delays each command. It leaves some without an answer, and applies these much later, or never.
type tardyCluster struct {
	*memoryCluster
	late sync.WaitGroup

	rngMu sync.Mutex
	rng   *rand.Rand
}

func (c *tardyCluster) draw(n int) int {
	c.rngMu.Lock()
	defer c.rngMu.Unlock()
	return c.rng.IntN(n)
}

func (c *tardyCluster) pause(mostMs int) {
	time.Sleep(time.Duration(c.draw(mostMs*1000)) * time.Microsecond)
}

func (c *tardyCluster) apply(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	c.pause(5)
	switch c.draw(30) {
	case 0:
		c.late.Go(func() {
			c.pause(100)
			_, _ = c.memoryCluster.apply(ctx, p, cmd)
		})
		fallthrough
	case 1:
		return command.Result{}, errors.New("no answer")
	}
	return c.memoryCluster.apply(ctx, p, cmd)
}

// Switchovers to two standbys race with cancellations, suspensions and resumes. Epochs never fall. So if all partitions end in the epoch
// of a record, none has served since the suspension that the record names.
func TestRecordOfASuccessorIsFinal(t *testing.T) {
	recorded, runs := 0, tier.Pick(100, 1000)
	for seed := range uint64(runs) {
		synctest.Test(t, func(t *testing.T) {
			c := &tardyCluster{memoryCluster: newMemoryCluster(t, 4), rng: rand.New(rand.NewPCG(seed, 0))}
			records := raceSwitchovers(t.Context(), c)
			if len(records) > 1 {
				t.Fatalf("seed %d: the source has accepted %v", seed, records)
			}
			for record := range records {
				recorded++
				for p := range ring.PartitionID(c.partitions()) {
					c.reopen(p)
					if id := suspensionID(c.parts[p].Meta().Suspension); id != record.Suspension {
						t.Fatalf("seed %d: partition %d is in suspension %q after the record %v", seed, p, id, record)
					}
				}
				r := c.node(c.memoryCluster).r
				if err := r.Resume(t.Context(), false); !errors.Is(err, standby.ErrConflict) {
					t.Fatalf("seed %d: a resume after the record: %v", seed, err)
				}
				if err := r.Resume(t.Context(), true); err != nil || c.put("k").Status != command.StatusCreated {
					t.Fatalf("seed %d: a forced resume: %v", seed, err)
				}
			}
		})
	}
	if recorded == 0 || recorded == runs {
		t.Errorf("%d of %d runs have a record, want both outcomes", recorded, runs)
	}
}

// raceSwitchovers returns the records that the source has confirmed.
func raceSwitchovers(ctx context.Context, c *tardyCluster) map[standby.Switchover]bool {
	var (
		r       = c.node(c).r
		callers sync.WaitGroup
		mu      sync.Mutex
		records = map[standby.Switchover]bool{}
	)
	repeat := func(call func()) {
		callers.Go(func() {
			for range 3 {
				c.pause(20)
				call()
			}
		})
	}
	for i := range 2 {
		repeat(func() {
			s, err := r.BeginSwitchover(ctx)
			if err != nil {
				return
			}
			c.pause(10)
			s.Successor = fmt.Sprint("standby ", i)
			if _, err := r.RecordSuccessor(ctx, s); err == nil {
				mu.Lock()
				defer mu.Unlock()
				records[s] = true
			}
		})
	}
	repeat(func() { _, _ = r.CancelSwitchover(ctx) })
	repeat(func() { _, _ = r.Suspend(ctx) })
	repeat(func() { _ = r.Resume(ctx, false) })
	callers.Wait()
	c.late.Wait()
	return records
}

// partlyDownCluster has one partition without a leader.
type partlyDownCluster struct {
	*memoryCluster
	leaderless ring.PartitionID
}

func (c partlyDownCluster) apply(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	if p == c.leaderless {
		return command.Result{}, errors.New("no leader")
	}
	return c.memoryCluster.apply(ctx, p, cmd)
}

// recordStandby takes the steps of a switchover at its source.
func (c *memoryCluster) recordStandby() standby.Switchover {
	r := c.node(c).r
	s, err := r.BeginSwitchover(c.t.Context())
	c.must(err)
	s.Successor = "b"
	_, err = r.RecordSuccessor(c.t.Context(), s)
	c.must(err)
	return s
}

// After a failover the old site returns without partition 0, and the operator suspends the others.
func TestCancelEndsNoSuspensionThatMissedPartition0(t *testing.T) {
	c := newMemoryCluster(t, 4)
	if _, err := c.node(partlyDownCluster{c, decider}).r.Suspend(t.Context()); !errors.Is(err, router.ErrUnknownOutcome) {
		t.Fatalf("a suspension without partition 0: %v", err)
	}
	r := c.node(c).r
	_, err := r.BeginSwitchover(t.Context())
	c.must(err)
	if s, err := r.CancelSwitchover(t.Context()); err != nil || s.Suspension == "" || !c.parts[1].Suspended() {
		t.Errorf("the cancellation has ended the operator's suspension: %+v, %v", s, err)
	}
}

// No site serves until the command is repeated, and the standby has all writes already.
func TestRecordedSwitchoverIsRepeatedWithoutSomePartitions(t *testing.T) {
	c := newMemoryCluster(t, 4)
	want := c.recordStandby()
	if got, err := c.node(partlyDownCluster{c, 2}).r.BeginSwitchover(t.Context()); err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

// Partition 0 returns with its record, after the others were resumed by force and have taken writes.
func TestRecordIsOutdatedByAForcedResumeOfTheOthers(t *testing.T) {
	c := newMemoryCluster(t, 4)
	c.recordStandby()
	if err := c.node(partlyDownCluster{c, decider}).r.Resume(t.Context(), true); !errors.Is(err, router.ErrUnknownOutcome) {
		t.Fatalf("a forced resume without partition 0: %v", err)
	}
	r := c.node(c).r
	if _, err := r.BeginSwitchover(t.Context()); !errors.Is(err, standby.ErrConflict) || c.parts[1].Suspended() {
		t.Errorf("a switchover that cannot finish: %v; it has suspended the others: %t", err, c.parts[1].Suspended())
	}
	c.must(r.Resume(t.Context(), true))
	c.recordStandby()
}

// lateReadCluster calls a function when partition 0 has answered for the first time, and before the others get their command.
type lateReadCluster struct {
	*memoryCluster
	meanwhile func()
	called    chan struct{}
	once      sync.Once
}

func (c *lateReadCluster) apply(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	if p == decider {
		defer c.once.Do(func() {
			c.meanwhile()
			close(c.called)
		})
	} else {
		<-c.called
	}
	return c.memoryCluster.apply(ctx, p, cmd)
}

// The second terminal finds partition 0 serving, and the other one suspended. It must not take that for an operator's suspension.
func TestSuspensionOfTwoSwitchoversIsCancelable(t *testing.T) {
	c := newMemoryCluster(t, 2)
	r := c.node(c).r
	second := &lateReadCluster{memoryCluster: c, called: make(chan struct{}), meanwhile: func() { _, _ = r.BeginSwitchover(t.Context()) }}
	_, err := c.node(second).r.BeginSwitchover(t.Context())
	c.must(err)
	if s, err := r.CancelSwitchover(t.Context()); err != nil || s.Suspension != "" {
		t.Errorf("the cancellation has left %+v: %v", s, err)
	}
}
