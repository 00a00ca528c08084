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
