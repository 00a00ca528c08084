package keyspace_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// TestWaitingJobsLeaveMemoryForTheFirst: the arguments of a crowd would fill the pool. Those that fit into half of it must succeed.
func TestWaitingJobsLeaveMemoryForTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const argument, jobs = 1 << 20, 32
		limited, cancel := context.WithTimeout(t.Context(), keyspace.Timeout)
		defer cancel()
		db, pool := keyspace.New(new(counterStore)), budget.NewPool(jobs*argument)
		var running sync.WaitGroup
		defer running.Wait()
		for i := range jobs {
			running.Go(func() {
				ctx := budget.NewContext(limited, pool)
				defer ctx.Claim.Release()
				err := ctx.Claim.Wait(ctx, argument)
				if err == nil {
					err = db.Run(ctx, counterJob(ctx, t, db, "add"))[0].Err
				}
				if err != nil && (i <= jobs/2 || !errors.Is(err, budget.ErrExhausted)) {
					t.Errorf("job %d: %v", i, err)
				}
			})
			synctest.Wait()
		}
	})
}

// TestWaitingJobsHoldNoShare: more jobs wait for one key than the node's bound has room for.
func TestWaitingJobsHoldNoShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limited, cancel := context.WithTimeout(t.Context(), keyspace.Timeout)
		defer cancel()
		db, board := keyspace.New(new(counterStore)), traffic.NewBoard()
		board.Gate = admission.New(func() admission.Capacity { return admission.Capacity{Cores: 0.1} })
		var running sync.WaitGroup
		defer running.Wait()
		for i := range 100 {
			running.Go(func() {
				r := &traffic.Request{Context: limited, Board: board}
				if waited, err := r.Admit(r, admission.Redis, traffic.Write(1), time.Second); waited > 0 || err != nil {
					t.Errorf("job %d has waited for %v: %v", i, waited, err)
				}
				defer r.End()
				if err := db.Run(r, counterJob(r, t, db, "add"))[0].Err; err != nil {
					t.Errorf("job %d: %v", i, err)
				}
			})
			synctest.Wait()
		}
	})
}
