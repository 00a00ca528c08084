package service_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

// lose makes the partition of key unavailable, or available again.
func (g *groups) lose(key string, lost bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lost = map[ring.PartitionID]bool{g.ring.Partition([]byte(key)): lost}
}

// TestLostPartitionStopsNoOther checks that transactions with an unavailable partition leave room for those of other
// partitions, however many clients retry.
func TestLostPartitionStopsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.startWith(1, 1, service.Config{MaxRunning: 16})
		defer s.Close()
		k := g.apart(3)
		token := &command.IdempotencyKey{BodyHash: [32]byte{1}}
		for g.ring.Partition(token.Hash[:]) == g.ring.Partition([]byte(k[0])) {
			token.Hash[0]++
		}
		once := &txn.Request{Then: []command.TxnOp{add(k[0], 1), add(k[1], 1)}, IdempotencyKey: token}
		done, err := s.Transact(t.Context(), once)
		if err != nil {
			t.Fatal(err)
		}
		g.eventually("unfinished", func() bool { return s.TxnCounts().Running == 0 })
		g.lose(k[0], true)
		for i := range 20 {
			r := &txn.Request{
				Then: []command.TxnOp{put(k[0], "x"), put(k[1], "x")}, Protocol: command.TwoPhase, Timeout: 20 * time.Millisecond,
			}
			if _, err := s.Transact(t.Context(), r); err == nil || errors.Is(err, txn.ErrOverloaded) {
				t.Fatalf("transaction %d over the lost partition: %v", i+1, err)
			}
		}
		if _, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put(k[1], "y"), put(k[2], "y")}}); err != nil {
			t.Errorf("over the others: %v", err)
		}
		if o, err := s.Transact(t.Context(), once); err != nil || !o.Replayed || o.ID != done.ID {
			t.Errorf("what was answered before: %+v, %v", o, err)
		}
		g.lose(k[0], false)
		if _, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put(k[0], "z"), put(k[1], "z")}}); err != nil {
			t.Errorf("when it is back: %v", err)
		}
		g.eventually("some are unfinished", func() bool { return s.TxnCounts().Running == 0 })
	})
}

// TestLostPartitionStopsNoOtherRecovery checks that transactions of other partitions are recovered although more than
// MaxRecoveries need an unavailable one.
func TestLostPartitionStopsNoOtherRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		const places = 4
		s := g.startWith(1, 1, service.Config{MaxRecoveries: places})
		defer s.Close()
		k := g.apart(3)
		for i := range 2 * places {
			g.leave(uint64(i+1), fmt.Sprintf("{%s}%d", k[1], i), k[0])
		}
		stranded := g.open()
		g.lose(k[0], true)
		for _, o := range stranded {
			s.ReportInDoubt(o)
		}
		r := &txn.Request{Then: []command.TxnOp{put(k[0], "x")}, Timeout: 20 * time.Millisecond}
		if _, err := s.Transact(t.Context(), r); err == nil {
			t.Fatal("a partition without a majority has done something")
		}
		synctest.Wait()
		g.leave(100, k[2], k[1])
		g.eventually("a transaction over living partitions is in doubt", func() bool {
			open := g.open()
			for _, o := range open {
				s.ReportInDoubt(o)
			}
			return len(open) == len(stranded)
		})
		g.lose(k[0], false)
		g.eventually("some are in doubt", func() bool {
			open := g.open()
			for _, o := range open {
				s.ReportInDoubt(o)
			}
			return len(open) == 0
		})
	})
}

// TestFewWaitForALostPartition checks the limit of transactions that wait for an unavailable partition.
func TestFewWaitForALostPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		const places = 4
		s := g.startWith(1, 1, service.Config{MaxRunning: places})
		defer s.Close()
		k := g.apart(2)
		write := func(timeout time.Duration) error {
			r := &txn.Request{Then: []command.TxnOp{put(k[0], "x"), put(k[1], "x")}, Protocol: command.TwoPhase, Timeout: timeout}
			_, err := s.Transact(t.Context(), r)
			return err
		}
		g.lose(k[0], true)
		if err := write(20 * time.Millisecond); err == nil {
			t.Fatal("a partition without a majority has done something")
		}
		synctest.Wait() // the answer can come before the service has marked the partition
		waited := make(chan error, places)
		for range places {
			go func() { waited <- write(time.Minute) }()
		}
		synctest.Wait()
		if len(waited) > 0 {
			t.Fatalf("fewer wait than may run: %v", <-waited)
		}
		if err := write(time.Second); !errors.Is(err, txn.ErrOverloaded) {
			t.Errorf("more wait than may run: %v", err)
		}
		g.lose(k[0], false)
		refused := 0 // the first transaction keeps its place until its abort is applied
		for range places {
			err := <-waited
			if errors.Is(err, txn.ErrOverloaded) {
				refused++
			} else if err != nil {
				t.Errorf("when it is back: %v", err)
			}
		}
		if refused > 1 {
			t.Errorf("%d were refused when it was back", refused)
		}
	})
}

// TestOutcomeWaitsForNoProbe: a prepare waits for a lock until its deadline, so its group counts as unavailable until a probe returns. The
// coordinator must ask that group for the outcome meanwhile, because its client waits.
func TestOutcomeWaitsForNoProbe(t *testing.T) {
	const timeout, queueTime = 800 * time.Millisecond, 750 * time.Millisecond // the prepare's deadline is 700 ms
	for name, keys := range map[string]int{"one partition": 1, "two partitions": 2} {
		testnet.Run(t, name, func(t *testing.T) {
			g := newGroups(t)
			g.readTime = 300 * time.Millisecond
			k := g.apart(keys)
			var tries atomic.Int64
			g.refuse = func(p ring.PartitionID, c *command.Command) error {
				if p != g.ring.Partition([]byte(k[0])) || c.Txn == nil || c.Txn.Prepare == nil {
					return nil
				}
				if tries.Add(1) > 1 { // the first try must not block
					time.Sleep(queueTime)
				}
				return context.DeadlineExceeded
			}
			s := g.start(1, 1)
			defer s.Close()
			r := &txn.Request{Timeout: timeout}
			for _, key := range k {
				r.Then = append(r.Then, put(key, "x"))
			}
			began := time.Now()
			_, err := s.Transact(t.Context(), r)
			if took := time.Since(began); err == nil || errors.Is(err, txn.ErrUnknownOutcome) || took != timeout {
				t.Errorf("got %v after %v, want an abort after %v", err, took, timeout)
			}
		})
	}
}
