package lease

import (
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Verify returns ErrCorrupt if the stored leases contradict each other or meta: a record that does not decode, is missing in the
// expiry index or is newer than the partition; a waiter for a free lease; an entry of the expiry index without a record.
func Verify(r engine.Reader, id ring.PartitionID, meta *layout.Meta) error {
	v := verifier{r: r, id: id, meta: meta, awaited: make(map[string]bool)}
	v.checkHeld = func(name string) error {
		v.awaited[name] = true // the scan of the leases answers that
		return nil
	}
	if err := v.each(layout.BucketWaiter, v.waiter); err != nil {
		return err
	}
	if err := v.each(layout.BucketLease, v.lease); err != nil {
		return err
	}
	if len(v.awaited) > 0 {
		return engine.Corruptf("%d leases are free, but have waiters", len(v.awaited))
	}
	if err := v.each(layout.BucketEndedWaiter, v.ended); err != nil {
		return err
	}
	return v.expiries.Check(r, id, layout.BucketLeaseExpiry)
}

type verifier struct {
	r        engine.Reader
	id       ring.PartitionID
	meta     *layout.Meta
	expiries layout.DerivedRecords
	awaited  map[string]bool // the names that have waiters, until their leases are found

	checkHeld func(name string) error // gets the name that a waiter waits for
}

// each checks all records of a bucket. check returns the key that the expiry index must have for the record.
func (v *verifier) each(b layout.Bucket, check func(key, value []byte) (expiryKey []byte, err error)) error {
	start, end := layout.BucketRange(v.id, b)
	return v.r.Scan(start, end, false, func(k, value []byte) (bool, error) {
		expiryKey, err := check(k[layout.PrefixBytes:], value)
		if err != nil {
			return false, err
		}
		v.expiries.Expect(expiryKey, 0)
		return true, nil
	})
}

func (v *verifier) lease(name, value []byte) ([]byte, error) {
	rec, err := decodeRecord(value)
	if err == nil && rec.token > v.meta.Revision {
		err = engine.Corruptf("lease %q: its fencing token %d is newer than the partition", name, rec.token)
	}
	if rec.held() {
		delete(v.awaited, string(name))
	}
	return layout.LeaseExpiryKey(v.id, rec.expiresAt, layout.ExpiryOfLease, name), err
}

func (v *verifier) waiter(key, value []byte) ([]byte, error) {
	id, err := layout.SplitWaiterID(key)
	if err != nil {
		return nil, err
	}
	w, err := decodeWaiter(id, value)
	if err != nil {
		return nil, err
	}
	if w.arrival > v.meta.Applied {
		return nil, engine.Corruptf("waiter %v is newer than the partition", id)
	}
	return layout.WaiterExpiryKey(v.id, w.until, layout.ExpiryOfWait, id), v.checkHeld(w.name)
}

func (v *verifier) ended(key, value []byte) ([]byte, error) {
	id, err := layout.SplitWaiterID(key)
	if err != nil {
		return nil, err
	}
	until, err := decodeEnded(value)
	return layout.WaiterExpiryKey(v.id, until, layout.ExpiryOfEndedWaiter, id), err
}
