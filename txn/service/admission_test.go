package service_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

func addToAll(timeout time.Duration, keys ...string) *txn.Request {
	r := &txn.Request{Timeout: timeout}
	for _, key := range keys {
		r.Then = append(r.Then, add(key, 1))
	}
	return r
}

// begin lets a request run until it waits.
func begin(t *testing.T, s *service.Service, r *txn.Request) <-chan error {
	t.Helper()
	done := make(chan error, 1)
	go func() {
		_, err := s.Transact(t.Context(), r)
		done <- err
	}()
	synctest.Wait()
	return done
}

// A transaction that waits for a stuck key has no lock on its other keys in that group.
func TestStuckKeyStopsNoOtherAtTheCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(3)
		free := g.together(k[0], 1)[0]
		g.leave(1, k[0], k[1])
		for range 12 {
			stuck := begin(t, s, addToAll(5*time.Second, k[0], free, k[1]))
			for range 10 {
				if _, err := s.Transact(t.Context(), addToAll(2*time.Second, free, k[2])); err != nil {
					t.Fatal(err)
				}
			}
			<-stuck
		}
	})
}

func TestOneSlowTransactionGetsNoOtherRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(2)
		g.leave(1, k[0], k[1])
		<-begin(t, s, addToAll(20*time.Second, k...))
		first, second := begin(t, s, addToAll(time.Second, k...)), begin(t, s, addToAll(time.Second, k...))
		g.abandon(1, k[0])
		if err := errors.Join(<-first, <-second); err != nil {
			t.Error(err)
		}
	})
}

// "Aborted" would mislead a client that repeats a request which has committed.
func TestCrowdHidesNoStoredAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(2)
		r := addToAll(100*time.Millisecond, k...)
		r.IdempotencyKey = &command.IdempotencyKey{}
		if err := <-begin(t, s, r); err != nil {
			t.Fatal(err)
		}
		g.leave(1, k[0], k[1])
		begin(t, s, addToAll(time.Second, k...))
		if o, err := s.Transact(t.Context(), r); err != nil || !o.Replayed {
			t.Errorf("the same request: %+v, %v", o, err)
		}
		r.IdempotencyKey.BodyHash[0]++
		if _, err := s.Transact(t.Context(), r); !errors.Is(err, txn.ErrIdempotencyKeyReused) {
			t.Errorf("another body: %v", err)
		}
		r.IdempotencyKey.Hash[0]++
		if _, err := s.Transact(t.Context(), r); !errors.Is(err, txn.ErrCrowded) {
			t.Errorf("another idempotency key: %v", err)
		}
	})
}
