package workload

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// LockName is the lock of the part Locks. Others may contend for it too.
const LockName = "lock"

// fencedKeys have the token of the last holder that wrote.
var fencedKeys = [...]string{"fence/a", "fence/b"}

// locks checks that a lock has one holder, that its tokens grow, and that a former holder cannot write.
type locks struct {
	*run

	lock    sync.Mutex                              // guards what follows
	holder  *client.Lock                            // the last one, until it begins to unlock
	highest api.FencingToken                        // of all grants, also of those that were lost before they arrived
	stored  [len(fencedKeys)]map[api.Version]uint64 // the tokens that each key was seen with
}

func newLocks(r *run) *locks {
	return &locks{run: r, stored: [...]map[api.Version]uint64{{}, {}}}
}

func (l *locks) setUp(context.Context, *worker) error { return nil }

func (l *locks) step(ctx context.Context, c *worker) { _ = l.hold(ctx, c) }

// hold acquires the lock, writes the fenced keys, and unlocks. It returns an error unless that write has succeeded.
func (l *locks) hold(ctx context.Context, c *worker) error {
	began, before := l.Now(), l.highestToken()
	ttl := pick(c.rng, time.Second, 3*time.Second, 10*time.Second)
	if l.Strict {
		ttl = 30 * time.Second // a holder that loses its lock cannot unlock it
	}
	held, err := c.Lock(ctx, LockName, client.LockTTL(ttl))
	if err != nil {
		l.request(c, "lock", began, err, "")
		return err
	}
	l.request(c, "lock", began, nil, "token %d", held.Token())
	l.granted(held, before)
	time.Sleep(pick(c.rng, 0, 0, 100*time.Millisecond, 100*time.Millisecond, 1500*time.Millisecond))
	ctx, cancel := context.WithTimeout(l.ctx, l.limit(5*time.Second))
	defer cancel()
	err = l.write(ctx, c, held.Token())
	l.lock.Lock()
	if l.holder == held {
		l.holder = nil
	}
	l.lock.Unlock()
	began = l.Now()
	l.request(c, "unlock", began, held.Unlock(ctx), "token %d", held.Token())
	if c.rng.IntN(3) == 0 {
		_ = l.write(ctx, c, held.Token())
	}
	return err
}

func (l *locks) highestToken() api.FencingToken {
	l.lock.Lock()
	defer l.lock.Unlock()
	return l.highest
}

func (l *locks) isLost(held *client.Lock) bool {
	select {
	case <-held.Lost():
		return true
	default:
		until, _ := held.ValidUntil()
		return l.RealTime && time.Now().After(until) // the timer of Lost is late
	}
}

// granted checks a grant. before is the highest token at the time of its request.
func (l *locks) granted(held *client.Lock, before api.FencingToken) {
	l.lock.Lock()
	defer l.lock.Unlock()
	if l.isLost(held) { // a later grant may have overtaken it
		if held.Token() <= before {
			l.Fail("token %d was requested after token %d was granted", held.Token(), before)
		}
		l.highest = max(l.highest, held.Token())
		return
	}
	if l.holder != nil && !l.isLost(l.holder) {
		l.Fail("the lock has two holders, with the tokens %d and %d", l.holder.Token(), held.Token())
	}
	if held.Token() <= l.highest {
		l.Fail("the lock is held with token %d after token %d", held.Token(), l.highest)
	}
	l.holder, l.highest = held, held.Token()
}

// write stores a token if the lock is still held with it.
func (l *locks) write(ctx context.Context, c *worker, token api.FencingToken) error {
	began, highest := l.Now(), l.highestToken()
	txn, value := client.NewTxn().IfLock(LockName, token), strconv.AppendUint(nil, uint64(token), 10)
	for _, key := range fencedKeys {
		txn.Get(key).Put(key, value)
	}
	result, err := c.Transact(ctx, txn)
	l.request(c, "fenced write", began, err, "token %d", token)
	if err == nil && token < highest {
		l.Fail("transaction %s wrote with token %d after token %d was granted", result.ID, token, highest)
	}
	if err != nil || result.Lost {
		return err
	}
	for i := range fencedKeys {
		if old := result.Results[2*i]; old.Exists { // perhaps of a write whose outcome was unknown
			l.saw(i, old.Version, old.Value)
		}
		l.saw(i, result.Results[2*i+1].Version, value)
	}
	return nil
}

// saw records a version of the i-th fenced key.
func (l *locks) saw(i int, version api.Version, value []byte) {
	token, err := strconv.ParseUint(string(value), 10, 64)
	l.lock.Lock()
	defer l.lock.Unlock()
	if known, ok := l.stored[i][version]; err != nil || ok && known != token {
		l.Fail("version %d of %s has %q, which nobody wrote there", version, fencedKeys[i], value)
	}
	l.stored[i][version] = token
}

// readAll requires that the lock becomes free. The fenced write reads the last values.
func (l *locks) readAll(ctx context.Context, c *worker) error { return l.hold(ctx, c) }

func (l *locks) sawSnapshot(map[string][]byte, time.Duration, time.Duration) {}

// check requires that the tokens in each key never fall from version to version.
func (l *locks) check() {
	for i, tokens := range l.stored {
		var last uint64
		for _, version := range slices.Sorted(maps.Keys(tokens)) {
			if tokens[version] < last {
				l.Fail("token %d wrote version %d of %s, after token %d", tokens[version], version, fencedKeys[i], last)
			}
			last = tokens[version]
		}
	}
}
