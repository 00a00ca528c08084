package service_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// Both requests compare a key and write it. The first is held up by a lock, so the second waits behind it.
func TestRequestThatHasLostInLine(t *testing.T) {
	keyOf := func(name byte) *command.IdempotencyKey { return &command.IdempotencyKey{Hash: [16]byte{name}} }
	for name, c := range map[string]struct {
		test          command.Test
		first, second *command.IdempotencyKey
		hasElse       bool
		want          command.Decision
		logged        bool
	}{
		"a version":                   {test: command.TestVersion, want: command.DecideNothing},
		"a value":                     {test: command.TestValue, want: command.DecideNothing},
		"a version, idempotent":       {test: command.TestVersion, second: keyOf(2), want: command.DecideNothing, logged: true},
		"a value may return":          {test: command.TestValue, second: keyOf(2), want: command.DecideNothing, logged: true},
		"it has lost to its own copy": {test: command.TestVersion, first: keyOf(1), second: keyOf(1), want: command.DecideThen},
		"an else branch":              {test: command.TestVersion, hasElse: true, want: command.DecideElse, logged: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGroups(t)
				s := g.start(1, 1)
				defer s.Close()
				k := g.apart(2)
				written, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put(k[0], "old")}})
				if err != nil {
					t.Fatal(err)
				}
				request := func(key *command.IdempotencyKey) *txn.Request {
					return &txn.Request{
						If:   []command.TxnCondition{{Test: c.test, Key: []byte(k[0]), Want: written.Results[0].Version, Value: []byte("old")}},
						Then: []command.TxnOp{put(k[0], "new"), add(k[1], 1)}, HasElse: c.hasElse, IdempotencyKey: key,
					}
				}
				g.leave(1, k[1], k[0])
				first := begin(t, s, request(c.first))
				time.AfterFunc(10*time.Millisecond, func() { g.abandon(1, k[1]) })
				o, err := s.Transact(t.Context(), request(c.second))
				if errors.Is(err, txn.ErrInFlight) { // its copy is storing the response
					synctest.Wait()
					o, err = s.Transact(t.Context(), request(c.second))
				}
				if err := errors.Join(err, <-first); err != nil || o.Decision != c.want || g.get(k[1]) != "1" {
					t.Fatalf("%+v, %v; the counter is %s", o, err, g.get(k[1]))
				}
				id, _, err := txn.IDKeys{Cluster: clusterID}.Parse(o.ID)
				if logged := id.Incarnation != 0 && !o.Replayed; err != nil || logged != c.logged {
					t.Errorf("it has used the log: %t, %v", logged, err)
				}
				if status, err := s.TxnStatus(t.Context(), o.ID); err != nil || (status == txn.StatusAborted) != (c.want == command.DecideNothing) {
					t.Errorf("its status is %d, %v", status, err)
				}
			})
		})
	}
}

// Buyers of a sold-out article have its key one after another, and change nothing. So the condition of the restocking stays true.
func TestRequestWhoseConditionsHoldGetsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(2)
		written, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put(k[0], "0")}})
		if err != nil {
			t.Fatal(err)
		}
		var seen sync.Map // when each transaction began
		g.mu.Lock()
		g.refuse = func(_ ring.PartitionID, c *command.Command) error { // so each takes at least 10 ms
			if c.Kind != command.KindPrepare {
				return nil
			}
			first, _ := seen.LoadOrStore(c.Txn.ID, time.Now())
			if began, _ := first.(time.Time); time.Since(began) < 10*time.Millisecond {
				return errNoLeader
			}
			return nil
		}
		g.mu.Unlock()
		var stop atomic.Bool
		var buyers sync.WaitGroup
		defer buyers.Wait()
		defer stop.Store(true)
		for range 8 {
			buyers.Go(func() {
				for !stop.Load() {
					_, _ = s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{add(k[0], -1), add(k[1], 1)}})
				}
			})
		}
		synctest.Wait()
		o, err := s.Transact(t.Context(), &txn.Request{
			If:   []command.TxnCondition{{Test: command.TestVersion, Key: []byte(k[0]), Want: written.Results[0].Version}},
			Then: []command.TxnOp{put(k[0], "100"), add(k[1], 1)},
		})
		if err != nil || o.Decision != command.DecideThen {
			t.Errorf("%+v, %v", o, err)
		}
	})
}
