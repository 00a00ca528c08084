package workload

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

const (
	lockName = "lock"
	fenceKey = "fence" // the token of the last holder that wrote
)

// locks checks that a lock has one holder, that its tokens grow, and that a former holder cannot write.
type locks struct {
	*run

	lock    sync.Mutex   // guards what follows
	holder  *client.Lock // the last one, until it begins to unlock
	highest api.FencingToken
}

func newLocks(r *run) *locks { return &locks{run: r} }

func (l *locks) setUp(context.Context, *worker) error { return nil }

func (l *locks) step(ctx context.Context, c *worker) { _ = l.hold(ctx, c) }

func (l *locks) hold(ctx context.Context, c *worker) error {
	began := l.Now()
	held, err := c.Lock(ctx, lockName, client.LockTTL(pick(c.rng, time.Second, 3*time.Second, 10*time.Second)))
	if err != nil {
		l.request(c, "lock", began, err, "")
		return err
	}
	l.request(c, "lock", began, nil, "token %d", held.Token())
	l.granted(held)
	time.Sleep(pick(c.rng, 0, 0, 100*time.Millisecond, 100*time.Millisecond, 1500*time.Millisecond))
	ctx, cancel := context.WithTimeout(l.ctx, l.limit(5*time.Second))
	defer cancel()
	l.write(ctx, c, held.Token())
	l.lock.Lock()
	if l.holder == held {
		l.holder = nil
	}
	l.lock.Unlock()
	began = l.Now()
	l.request(c, "unlock", began, held.Unlock(ctx), "token %d", held.Token())
	if c.rng.IntN(3) == 0 {
		l.write(ctx, c, held.Token())
	}
	return nil
}

func isLost(l *client.Lock) bool {
	select {
	case <-l.Lost():
		return true
	default:
		return false
	}
}

func (l *locks) granted(held *client.Lock) {
	l.lock.Lock()
	defer l.lock.Unlock()
	if isLost(held) {
		return
	}
	if l.holder != nil && !isLost(l.holder) {
		l.Fail("the lock has two holders, with the tokens %d and %d", l.holder.Token(), held.Token())
	}
	if held.Token() <= l.highest {
		l.Fail("the lock is held with token %d after token %d", held.Token(), l.highest)
	}
	l.holder, l.highest = held, held.Token()
}

// write stores a token if the lock is still held with it.
func (l *locks) write(ctx context.Context, c *worker, token api.FencingToken) {
	began := l.Now()
	l.lock.Lock()
	highest := l.highest
	l.lock.Unlock()
	result, err := c.Transact(ctx, client.NewTxn().IfLock(lockName, token).Put(fenceKey, strconv.AppendUint(nil, uint64(token), 10)))
	l.request(c, "fenced write", began, err, "token %d", token)
	if err == nil && token < highest {
		l.Fail("transaction %s wrote with token %d after token %d was granted", result.ID, token, highest)
	}
}

// readAll requires that the lock becomes free.
func (l *locks) readAll(ctx context.Context, c *worker) error { return l.hold(ctx, c) }

func (l *locks) sawSnapshot(map[string][]byte, time.Duration, time.Duration) {}

func (l *locks) check() {}
