package keyspace_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/txn"
)

// leavingConn is a traffic.Conn.
type leavingConn struct{ left atomic.Bool }

func (c *leavingConn) IsAbandoned() bool    { return c.left.Load() }
func (c *leavingConn) MayBeAbandoned() bool { return c.left.Load() }

// checkingStore refuses abandoned transactions, as a node does.
type checkingStore struct{ counterStore }

func (s *checkingStore) Transact(ctx context.Context, r *txn.Request) (*txn.Outcome, error) {
	if traffic.IsAbandoned(ctx) {
		return nil, api.ErrUnavailable
	}
	return s.counterStore.Transact(ctx, r)
}

// TestSharedCommitOmitsAbandonedJob queues three increments behind a first. One client leaves while its job waits, or while it runs.
func TestSharedCommitOmitsAbandonedJob(t *testing.T) {
	for _, whileItRuns := range []bool{false, true} {
		for leaves := 1; leaves < 4; leaves++ {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), keyspace.Timeout)
				defer cancel()
				store := new(checkingStore)
				db := keyspace.New(store)
				var running sync.WaitGroup
				for i := range 4 {
					conn, job := new(leavingConn), counterJob(ctx, t, db, "add")
					body := job.Body
					job.Body = func(v *keyspace.View) resp.Value {
						conn.left.Store(i == leaves)
						return body(v)
					}
					running.Go(func() {
						err := db.Run(traffic.WithConn(ctx, conn), job)[0].Err
						if (err != nil) != (i == leaves) || keyspace.IsUnknown(err) {
							t.Errorf("client %d leaves: job %d has got %v", leaves, i, err)
						}
					})
					synctest.Wait()
					conn.left.Store(i == leaves && !whileItRuns)
				}
				running.Wait()
				if got := string(store.item.Value); got != "3" {
					t.Errorf("client %d leaves: the counter is %s", leaves, got)
				}
			})
		}
	}
}
