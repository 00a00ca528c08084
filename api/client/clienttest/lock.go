package clienttest

import (
	"context"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/storage/command"
)

// waiter is a request that waits for a lock. It does not wait in the state machine, where Advance would end its wait: clients count
// that in real time.
type waiter struct {
	lease   command.Lease
	lock    api.Lock // valid once granted is closed
	granted chan struct{}
}

// BreakLock takes a lock away from its holder, as if its TTL had ended.
func (c *Cluster) BreakLock(name string) {
	c.store.mu.Lock()
	defer c.store.mu.Unlock()
	if held, err := c.store.readLock([]byte(name)); err == nil {
		c.store.release(held.Name, command.Version(held.Token))
	}
}

// AcquireLock implements server.Locker.
func (s *store) AcquireLock(ctx context.Context, name []byte, r api.LockRequest, key *command.IdempotencyKey) (api.Lock, error) {
	w := &waiter{lease: command.Lease{Name: name, Owner: r.Owner, TTL: millis(r.TTL) - roundingMargin}, granted: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastWaiter++
	w.lease.Waiter = command.WaiterID{Node: 1, Incarnation: 1, Number: s.lastWaiter}
	if key != nil {
		w.lease.Waiter = command.SharedWaiter(key, 1)
	}
	if !s.grant(w) && r.Wait > 0 {
		s.waiters = append(s.waiters, w)
		s.mu.Unlock()
		select {
		case <-w.granted:
		case <-time.After(r.Wait):
		case <-ctx.Done():
		case <-s.closing:
		}
		s.mu.Lock()
		s.waiters = slices.DeleteFunc(s.waiters, func(other *waiter) bool { return other == w })
	}
	if w.lock.Token != 0 {
		return w.lock, nil // if the client has gone, the server releases the lock
	}
	held, err := s.readLock(name)
	if err != nil || ctx.Err() != nil {
		return api.Lock{}, api.ErrUnavailable
	}
	return api.Lock{}, &api.LockHeldError{Holder: api.LockHolder{Owner: held.Owner, TTLMs: held.TTL.Milliseconds()}}
}

// grant reports whether w has got its lock now.
func (s *store) grant(w *waiter) bool {
	lock, ok := s.applyLock(command.KindAcquireLease, &w.lease)
	if ok {
		w.lock = lock
		close(w.granted)
	}
	return ok
}

// grantLocks gives each free lock to the first request that waits for it.
func (s *store) grantLocks() { s.waiters = slices.DeleteFunc(s.waiters, s.grant) }

// applyLock applies an acquisition or a renewal, and reports whether it has succeeded.
func (s *store) applyLock(kind command.Kind, l *command.Lease) (api.Lock, bool) {
	r := s.apply(&command.Command{Kind: kind, Lease: l}).Lease
	lock := api.Lock{Name: l.Name, Owner: r.Owner, Token: api.FencingToken(r.FencingToken), TTL: duration(r.TTL + roundingMargin)}
	return lock, r.Kind == command.LeaseGranted
}

// RenewLock implements server.Locker.
func (s *store) RenewLock(_ context.Context, name []byte, token command.Version, ttl time.Duration) (api.Lock, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	renewal := &command.Lease{Name: name, FencingToken: token, TTL: max(millis(ttl), roundingMargin) - roundingMargin}
	if lock, ok := s.applyLock(command.KindRenewLease, renewal); ok {
		return lock, nil
	}
	return api.Lock{}, api.ErrLockLost
}

// ReleaseLock implements server.Locker.
func (s *store) ReleaseLock(_ context.Context, name []byte, token command.Version) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.release(name, token) {
		return api.ErrLockLost
	}
	return nil
}

// release reports whether the lock was held with token.
func (s *store) release(name []byte, token command.Version) bool {
	res := s.apply(&command.Command{Kind: command.KindReleaseLease, Lease: &command.Lease{Name: name, FencingToken: token}})
	s.grantLocks()
	return res.Lease.Kind == command.LeaseReleased
}

// ReadLock implements server.Locker.
func (s *store) ReadLock(_ context.Context, name []byte) (api.Lock, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.readLock(name)
}

func (s *store) readLock(name []byte) (api.Lock, error) {
	v := s.engine.View()
	defer v.Close()
	l, err := s.partition.Leases().Read(v, name, millis(s.now)+roundingMargin)
	if err != nil {
		return api.Lock{}, api.ErrLockNotFound
	}
	waiters := 0
	for _, w := range s.waiters {
		if slices.Equal(w.lease.Name, name) {
			waiters++
		}
	}
	return api.Lock{Name: name, Owner: l.Owner, Token: api.FencingToken(l.FencingToken), TTL: duration(l.TTL + roundingMargin), Waiters: &waiters}, nil
}
