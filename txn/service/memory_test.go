package service_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

// A transaction whose results exceed the node's memory is refused before it has any effect.
func TestResultsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const valueBytes, keys = 10 << 10, 40
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		var gets []command.TxnOp
		for i := range keys {
			g.put(fmt.Sprint("k", i), strings.Repeat("x", valueBytes))
			gets = append(gets, get(fmt.Sprint("k", i)))
		}
		for _, ops := range [][]command.TxnOp{gets, append(gets[:keys:keys], put("written", "yes"))} {
			for _, room := range []int64{keys / 2 * valueBytes, 2 * keys * valueBytes} {
				ctx := budget.NewContext(t.Context(), budget.NewPool(room))
				o, err := s.Transact(ctx, &txn.Request{Then: ops})
				switch {
				case room < keys*valueBytes:
					if !errors.Is(err, txn.ErrTooLarge) || g.get("written") == "yes" {
						t.Errorf("%d operations without room: %v, and %q was written", len(ops), err, g.get("written"))
					}
				case err != nil || len(o.Results) != len(ops) || ctx.Claim.Bytes() < keys*valueBytes:
					t.Errorf("%d operations: %v, with %d bytes taken", len(ops), err, ctx.Claim.Bytes())
				}
			}
		}
	})
}

// inMemoryTest runs a test in virtual time, with 20 values of 100 KiB and their gets.
func inMemoryTest(t *testing.T, test func(t *testing.T, g *groups, s *service.Service, gets []command.TxnOp)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		gets := make([]command.TxnOp, 20)
		for i := range gets {
			g.put(fmt.Sprint("k", i), strings.Repeat("x", 100<<10))
			gets[i] = get(fmt.Sprint("k", i))
		}
		test(t, g, s, gets)
	})
}

func withRoom(t *testing.T, bytes int64) context.Context {
	t.Helper()
	return budget.NewContext(t.Context(), budget.NewPool(bytes))
}

// Each of them has too few gets to be measured, but together they could bring more than the node has.
func TestResultsOfManyTransactionsAreBounded(t *testing.T) {
	inMemoryTest(t, func(t *testing.T, g *groups, s *service.Service, gets []command.TxnOp) {
		const clients, each = 100, 8 * 100 << 10
		pool, ended := budget.NewPool(16<<20), make(chan error)
		begun := make(map[command.TxnID]bool)
		g.mu.Lock()
		g.refuse = func(_ ring.PartitionID, c *command.Command) error {
			if c.Kind != command.KindPrepare {
				return nil
			}
			g.mu.Lock()
			defer g.mu.Unlock()
			begun[c.Txn.ID] = true
			return errDown
		}
		g.mu.Unlock()
		for i := range clients {
			go func() {
				ctx := budget.NewContext(t.Context(), pool)
				defer ctx.Claim.Release()
				_, err := s.Transact(ctx, &txn.Request{Then: append([]command.TxnOp{put(fmt.Sprint("own", i), "v")}, gets[:8]...)})
				ended <- err
			}()
		}
		synctest.Wait()
		g.mu.Lock()
		if n := int64(len(begun)); n == 0 || n*each > pool.Size() {
			t.Errorf("%d transactions run at once", n)
		}
		g.refuse = nil
		g.mu.Unlock()
		for range clients {
			if err := <-ended; err != nil && !errors.Is(err, txn.ErrOverloaded) {
				t.Error(err)
			}
		}
	})
}

func TestSmallResultsNeedNoRoom(t *testing.T) {
	inMemoryTest(t, func(t *testing.T, _ *groups, s *service.Service, _ []command.TxnOp) {
		pool := budget.NewPool(16 << 20)
		pool.Add(pool.Size() + 1)
		r := &txn.Request{Then: []command.TxnOp{put("a", "1"), get("b")}}
		if _, err := s.Transact(budget.NewContext(t.Context(), pool), r); err != nil {
			t.Error(err)
		}
	})
}

func TestValuesOfConditionsNeedNoRoom(t *testing.T) {
	inMemoryTest(t, func(t *testing.T, _ *groups, s *service.Service, gets []command.TxnOp) {
		r := &txn.Request{Then: gets[:1]}
		for _, op := range gets {
			r.If = append(r.If, command.TxnCondition{Test: command.TestExists, Key: op.Key})
		}
		if o, err := s.Transact(withRoom(t, 1<<20), r); err != nil || o.Decision != command.DecideThen {
			t.Errorf("%v, or a condition has failed", err)
		}
	})
}

func TestMeasuringKeepsIdempotency(t *testing.T) {
	inMemoryTest(t, func(t *testing.T, g *groups, s *service.Service, gets []command.TxnOp) {
		key := &command.IdempotencyKey{}
		r := &txn.Request{Then: append(gets, put("written", "yes")), IdempotencyKey: key}
		if _, err := s.Transact(withRoom(t, 16<<20), r); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second) // until the response is stored
		other := *key
		other.BodyHash[0]++
		if _, err := s.Transact(withRoom(t, 1<<20), &txn.Request{Then: r.Then, IdempotencyKey: &other}); !errors.Is(err, txn.ErrIdempotencyKeyReused) {
			t.Errorf("another request with the key: %v", err)
		}
		g.mu.Lock()
		g.lost = make(map[ring.PartitionID]bool)
		for p := range ring.PartitionID(partitions) {
			g.lost[p] = p != g.ring.Partition(key.Hash[:])
		}
		g.mu.Unlock()
		if o, err := s.Transact(withRoom(t, 16<<20), r); err != nil || !o.Replayed {
			t.Errorf("repeated while the partitions of its gets are down: %v", err)
		}
	})
}
