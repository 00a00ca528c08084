package lease

import (
	"errors"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Rebuild passes to emit the records in r that pass Verify, each with its entry of the expiry index. It reports whether it has left one out,
// such as a waiter for a lost lease.
func Rebuild(r engine.Reader, id ring.PartitionID, meta *layout.Meta, emit func(key, value []byte) error) (dropped bool, err error) {
	v := verifier{r: r, id: id, meta: meta, checkHeld: func(name string) error {
		rec, err := readRecord(r, id, []byte(name))
		if err == nil && !rec.held() {
			err = engine.Corruptf("the lease %q is free, but has a waiter", name)
		}
		return err
	}}
	for _, b := range [...]struct {
		bucket layout.Bucket
		check  func(key, value []byte) (expiryKey []byte, err error)
	}{{layout.BucketLease, v.lease}, {layout.BucketWaiter, v.waiter}, {layout.BucketEndedWaiter, v.ended}} {
		start, end := layout.BucketRange(id, b.bucket)
		err := r.Scan(start, end, false, func(k, value []byte) (bool, error) {
			expiryKey, err := b.check(k[layout.PrefixBytes:], value)
			if errors.Is(err, engine.ErrCorrupt) {
				dropped = true
				return true, nil
			}
			if err != nil {
				return false, err
			}
			return true, errors.Join(emit(k, value), emit(expiryKey, nil))
		})
		if err != nil {
			return dropped, err
		}
	}
	return dropped, nil
}

// VerifyExpire reads what is needed to end so many leases and waits that are due at a time, and so many more entries of the expiry index.
// It returns ErrCorrupt if that is damaged.
func (t *Table) VerifyExpire(r engine.Reader, until command.Millis, due, more int) error {
	if t.next == layout.Never {
		return nil
	}
	_, end := layout.BucketRange(t.id, layout.BucketLeaseExpiry)
	return r.Scan(layout.LeaseExpiryKey(t.id, t.next, 0, nil), end, true, func(k, _ []byte) (bool, error) {
		x, err := layout.SplitLeaseExpiryKey(k)
		switch {
		case err != nil || t.locked(&x):
		case x.At > until || due == 0:
			more--
		default:
			due--
			err = t.verifyDue(r, &x)
		}
		return more > 0, err
	})
}

func (t *Table) verifyDue(r engine.Reader, x *layout.LeaseExpiry) error {
	name := x.Of
	if x.Kind != layout.ExpiryOfLease {
		id, err := layout.SplitWaiterID(x.Of)
		if err != nil || t.waiters[id] == nil {
			return err
		}
		name = []byte(t.waiters[id].name)
	}
	_, err := readRecord(r, t.id, name)
	return err
}
