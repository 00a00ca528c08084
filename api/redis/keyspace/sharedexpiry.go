package keyspace

import (
	"context"
	"maps"
	"sync"
)

// unsharedExpiries is how many expiries of readers may run before further readers share them. Sharing can cost a second round trip, and
// the wait for a lock on another reader's key.
const unsharedExpiries = 64

// expireFunc lets overdue keys of one partition expire, and reports for each whether it is absent. The result is empty if it fails.
type expireFunc func(ctx context.Context, keys [][]byte) (absent map[string]bool)

// expiryCrowd keeps the readers of the same overdue keys from taking all places for transactions. The zero value is ready.
type expiryCrowd struct {
	mu      sync.Mutex // guards the rest
	running int
	byKey   map[string]*runningExpiry // an expiry is added when it begins, unless the key has one
}

type runningExpiry struct {
	keys   [][]byte
	absent map[string]bool
	done   chan struct{} // closed when absent is set
}

// share is expire for one of many readers. An expiry that runs already may be older than the reader's command, so only the next counts.
func (c *expiryCrowd) share(ctx context.Context, keys [][]byte, expire expireFunc) map[string]bool {
	absent := make(map[string]bool, len(keys))
	for fresh := false; len(keys) > 0 && ctx.Err() == nil; fresh = true {
		own, others := c.join(keys)
		if len(own.keys) > 0 {
			own.absent = expire(ctx, own.keys)
			c.end(own)
			maps.Copy(absent, own.absent)
		}
		keys = nil
		for key, other := range others {
			select {
			case <-other.done:
			case <-ctx.Done():
				return absent
			}
			if gone, known := other.absent[key]; known && fresh {
				absent[key] = gone
			} else {
				keys = append(keys, []byte(key))
			}
		}
	}
	return absent
}

// join divides keys between a new expiry and running ones. If the new one has keys, the caller must run and end it.
func (c *expiryCrowd) join(keys [][]byte) (own *runningExpiry, others map[string]*runningExpiry) {
	own, others = &runningExpiry{done: make(chan struct{})}, make(map[string]*runningExpiry)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byKey == nil {
		c.byKey = make(map[string]*runningExpiry)
	}
	for _, key := range keys {
		switch other := c.byKey[string(key)]; {
		case other == nil:
			c.byKey[string(key)] = own
		case c.running >= unsharedExpiries:
			others[string(key)] = other
			continue
		}
		own.keys = append(own.keys, key)
	}
	if len(own.keys) > 0 {
		c.running++
	}
	return own, others
}

func (c *expiryCrowd) end(e *runningExpiry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range e.keys {
		if c.byKey[string(key)] == e {
			delete(c.byKey, string(key))
		}
	}
	c.running--
	close(e.done)
}
