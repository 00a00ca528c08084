package client

import (
	"context"
	"errors"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
)

// Mirror is a live copy of all keys with a prefix, in the memory of this process. Reading it costs no request. It is safe for
// concurrent use.
//
// When Client.Mirror returns, the copy has every write that was acknowledged before the call. From then on it follows the
// cluster with a short delay. The versions of each key ascend, but two keys may be from different moments. So let a
// transaction with conditions decide what must be right, and use the copy to look things up.
//
// If nodes fail, the copy stays readable as it is, and continues at any node that reaches the cluster. If too many changes were
// missed, the Mirror reads the keys anew in the background.
type Mirror struct {
	c      *Client
	prefix string
	copy   atomic.Pointer[mirrorCopy] // what readers see; nil until the first listing is complete

	mu      sync.Mutex
	changed chan struct{} // closed at the next change; nil if nobody waits

	life   context.Context //nolint:containedctx // ended by Close, or by the client's
	cancel context.CancelCauseFunc
	done   chan struct{}
	err    error // why it has ended; set before done is closed
}

// Mirror copies the keys with a prefix, which may be empty, and keeps the copy up to date until Close. ctx applies to the call
// of Mirror only. Errors: *Error.
func (c *Client) Mirror(ctx context.Context, prefix string) (_ *Mirror, err error) {
	ctx, o := c.observe(ctx, opMirror, prefix)
	defer o.end(&err)
	m := &Mirror{c: c, prefix: prefix, done: make(chan struct{})}
	m.life, m.cancel = context.WithCancelCause(c.lifetime)
	complete := make(chan error, 1)
	if !c.background(func() { m.run(complete) }) {
		return nil, &Error{Op: opMirror, Key: prefix, Err: ErrClosed}
	}
	select {
	case err = <-complete:
	case <-ctx.Done():
		err = &Error{Op: opMirror, Key: prefix, Err: endOf(ctx)}
	}
	if err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

const opMirror = "mirror"

// Close ends the updates. The copy stays readable.
func (m *Mirror) Close() {
	m.cancel(ErrClosed)
	<-m.done
}

// Done returns a channel that is closed when the Mirror has ended: after Close, or if the cluster refuses to continue, for
// example because the access token has expired. Err then says why.
func (m *Mirror) Done() <-chan struct{} { return m.done }

// Err returns nil while the copy is kept up to date. Errors: *Error; ErrClosed after Close.
func (m *Mirror) Err() error {
	select {
	case <-m.done:
		return m.err
	default:
		return nil
	}
}

// Get returns the copy of key, and whether there is one. Do not modify its value. As in a listing, an item has no content type.
func (m *Mirror) Get(key string) (Item, bool) {
	if e, ok := m.tree().Get(&mirrorEntry{key: key}); ok {
		return e.item(), true
	}
	return Item{}, false
}

// Len returns the number of keys.
func (m *Mirror) Len() int { return m.tree().Len() }

// All returns all items in byte order of their keys, as they are when the loop begins.
func (m *Mirror) All() iter.Seq[Item] { return m.Range("", "") }

// Range returns the items from start, inclusive, to end, exclusive, in byte order of their keys. "" is no bound. The loop sees
// the items as they are when it begins.
func (m *Mirror) Range(start, end string) iter.Seq[Item] {
	return func(yield func(Item) bool) {
		m.tree().Ascend(&mirrorEntry{key: start}, func(e *mirrorEntry) bool {
			return (end == "" || e.key < end) && yield(e.item())
		})
	}
}

func (m *Mirror) tree() *mirrorTree { return m.copy.Load().shown.Load() }

// Changed returns a channel that is closed at the next change of the copy. Call it before you read the copy, so that you miss
// nothing:
//
//	for {
//		changed := m.Changed()
//		use(m.All())
//		<-changed
//	}
func (m *Mirror) Changed() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.changed == nil {
		m.changed = make(chan struct{})
	}
	return m.changed
}

func (m *Mirror) notify() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
}

// recheckAfter is how long Wait waits for a key that is not in the copy before it asks the cluster. The key may have been
// deleted since.
const recheckAfter = 250 * time.Millisecond

// Wait waits until the copy has this version of key or a later state of it. So a program sees what it has just written:
//
//	res, err := c.Put(ctx, key, value)
//	err = m.Wait(ctx, key, res.Version)
//
// Errors: *Error, with the error of ctx, or with that of Err if the Mirror has ended.
func (m *Mirror) Wait(ctx context.Context, key string, version api.Version) (err error) {
	ctx, o := m.c.observe(ctx, "mirror wait", key)
	defer o.end(&err)
	recheck := time.Tick(recheckAfter) // changes of other keys must not postpone it
	for {
		changed := m.Changed()
		item, exists := m.Get(key)
		if exists && item.Version >= version {
			return nil
		}
		select {
		case <-changed:
		case <-recheck:
			if exists {
				break
			}
			if _, err := m.c.Get(ctx, key); errors.Is(err, ErrNotFound) {
				return nil
			}
		case <-ctx.Done():
			return &Error{Op: opMirror, Key: key, Err: endOf(ctx)}
		case <-m.done:
			return m.err
		}
	}
}
