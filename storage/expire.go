package storage

import (
	"slices"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

const (
	// MaxExpire is the number of keys that one KindExpire lets expire at most.
	MaxExpire = 1024
	// expireBytes is approximately the length of all keys that one KindExpire lets expire at most: watchers are notified of all
	// of them together.
	expireBytes = 128 << 10
)

// expire moves the expiry threshold towards the command's clock, past as many keys as one command may. These keys are absent
// from then on and share one new version. It reads only the expiry index; purge deletes the items later.
//
// No key expires in a standby: the source may have renewed it, and its expiries arrive as deletions.
func (p *Partition) expire(b engine.Batch, c *command.Command) (command.Result, error) {
	if p.Standby() {
		if h := &p.meta.ExpiryThreshold; len(h.Key) > 0 && c.Level >= feature.Vacuums {
			*h = layout.ExpiryThreshold{At: h.At + 1} // the key is from before the standby began, and all loaded keys expire later
		}
		if first, err := p.firstExpiry(b); err == nil { // the bound only decides what a leader proposes, so damage may leave it low
			p.nextExpiry = first
		}
		return command.Result{Status: command.StatusExpired}, nil
	}
	x := expiry{p: p, b: b, to: c.Clock, keysLeft: min(c.Limit, MaxExpire), bytesLeft: expireBytes}
	if err := x.run(); err != nil {
		return command.Result{}, err
	}
	res := command.Result{Status: command.StatusExpired, Count: x.count}
	if x.count > 0 {
		res.Version = p.meta.Revision
	}
	return res, nil
}

// expiry is a KindExpire while it is applied.
type expiry struct {
	p         *Partition
	b         engine.Batch
	to        command.Millis
	keysLeft  uint32 // remaining limits
	bytesLeft int
	last      layout.ExpiryThreshold // just after the last key
	next      command.Millis         // first expiry time after the threshold
	truncated bool                   // a limit stopped it before the clock
	count     uint32                 // keys that expired
}

func (x *expiry) run() error {
	p := x.p
	if p.nextExpiry == layout.Never {
		x.next = layout.Never // the index has nothing to read
	} else if err := x.scan(); err != nil {
		return err
	}
	switch {
	case !x.truncated && x.to > p.meta.ExpiryThreshold.At:
		p.meta.ExpiryThreshold = layout.ExpiryThreshold{At: x.to}
	case x.truncated && x.last.Key != nil:
		p.meta.ExpiryThreshold = x.last
	}
	p.nextExpiry = x.next
	return nil
}

func (x *expiry) scan() error {
	x.next = layout.Never
	_, end := layout.BucketRange(x.p.id, layout.BucketExpiry)
	return x.b.Scan(x.p.firstUnexpired(x.p.nextExpiry), end, false, func(k, value []byte) (bool, error) {
		at, key, err := layout.SplitExpiryKey(k)
		if err != nil {
			return false, err
		}
		x.truncated = at <= x.to && (x.keysLeft == 0 || x.bytesLeft <= 0)
		if x.truncated || at > x.to {
			x.next = at
			return false, nil
		}
		x.keysLeft--
		x.bytesLeft -= len(key)
		x.last = layout.ExpiryThreshold{At: at - 1, Key: append(x.last.Key[:0], key...)}
		return true, x.expireKey(at, key, value)
	})
}

// expireKey lets a key expire, or defers that while a transaction has the key locked: what existed at the vote must exist at
// the decision.
func (x *expiry) expireKey(at command.Millis, key, value []byte) error {
	p := x.p
	if _, locked := p.locks.Holder(command.ItemSpace, key, true, command.TxnID{}); locked {
		p.deferExpiry(key)
		return x.b.Set(layout.DeferredKey(p.id, key), nil)
	}
	length, err := p.lengthOf(x.b, key, value)
	if err != nil {
		return err
	}
	if x.count == 0 {
		p.meta.Revision++
	}
	x.count++
	p.noteExpired(at, key, length)
	return nil
}

// noteExpired updates the bookkeeping for a key that expired at the newest version.
func (p *Partition) noteExpired(expiresAt command.Millis, key []byte, length uint64) {
	p.meta.LastRemoval = p.meta.Revision
	p.meta.Expired++
	p.expirations++
	p.meta.ExpiredBytes += uint64(len(key)) + length
	p.oldestExpired = min(p.oldestExpired, expiresAt)
	p.recorder.Expire(p.meta.Applied, key, p.meta.Revision)
}

// expireDeferred ends the deferral of unlocked keys that no other transaction has locked. It runs after every command that may
// release locks. It does not visit all deferred keys, of which there may be thousands while a coordinator is down.
func (p *Partition) expireDeferred(b engine.Batch) error {
	slices.Sort(p.unlocked)
	for _, name := range slices.Compact(p.unlocked) { // a key may be locked by name and in a range
		if _, locked := p.locks.Holder(command.ItemSpace, []byte(name), true, command.TxnID{}); locked {
			continue
		}
		if err := p.endDeferral(b, []byte(name)); err != nil {
			return err
		}
	}
	clear(p.unlocked)
	p.unlocked = p.unlocked[:0]
	return nil
}

// endDeferral lets a deferred key expire, unless it was overwritten or deleted under the lock.
func (p *Partition) endDeferral(b engine.Batch, key []byte) error {
	delete(p.deferred, string(key))
	if err := b.Delete(layout.DeferredKey(p.id, key)); err != nil {
		return err
	}
	rec, err := p.lookupHead(b, key)
	if err != nil {
		return err
	}
	if p.expired(key, &rec) {
		p.meta.Revision++
		p.noteExpired(rec.ExpiresAt, key, rec.Length)
	}
	return nil
}

// noteUnlocked notes the deferred keys under the locks of r, which are about to be released.
func (p *Partition) noteUnlocked(r *txnRecord) {
	if len(p.deferred) == 0 {
		return
	}
	p.unlocked = append(p.unlocked, p.deferredInRanges(r)...)
	for i := range r.locks {
		key := r.locks[i].ItemKey()
		if _, ok := p.deferred[string(key)]; ok {
			p.unlocked = append(p.unlocked, string(key))
		}
	}
}

// firstUnexpired returns the start of the expiry index after the threshold, given that it has no expiry time before next.
func (p *Partition) firstUnexpired(next command.Millis) []byte {
	h := &p.meta.ExpiryThreshold
	if len(h.Key) > 0 && next <= h.At+1 {
		return layout.ExpiryKey(p.id, h.At+1, append(slices.Clone(h.Key), 0))
	}
	return layout.ExpiryKey(p.id, max(next, h.At+1), nil)
}

// firstExpiry returns the first expiry time after the threshold.
func (p *Partition) firstExpiry(r engine.Reader) (command.Millis, error) {
	first := layout.Never
	_, end := layout.BucketRange(p.id, layout.BucketExpiry)
	err := r.Scan(p.firstUnexpired(0), end, true, func(k, _ []byte) (bool, error) {
		at, _, err := layout.SplitExpiryKey(k)
		first = at
		return false, err
	})
	return first, err
}
