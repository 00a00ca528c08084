package storage_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Each record of a bucket that follows from other records is damaged in each way. Two of the ways leave the number of records as it is.
func TestVerifyFindsInDerivedRecords(t *testing.T) {
	r := replicaWithEveryRecord(t)
	for _, bucket := range []layout.Bucket{
		layout.BucketItemChunk, layout.BucketExpiry, layout.BucketResponseChunk, layout.BucketIdempotencyExpiry, layout.BucketLeaseExpiry,
	} {
		cells := r.column(byte(bucket))
		if len(cells) == 0 {
			t.Fatalf("bucket %#x is empty", bucket)
		}
		for _, c := range cells {
			other := bytes.Clone(c.key)
			other[layout.PrefixBytes+3]++
			c.value = append([]byte{}, c.value...) // nil would delete it
			for name, damage := range map[string][]pair{
				"is gone":            {{c.key, nil}},
				"has a twin":         {{other, c.value}},
				"has another key":    {{c.key, nil}, {other, c.value}},
				"has another length": {{c.key, append(bytes.Clone(c.value[:min(len(c.value), 10_000)]), 0)}},
			} {
				r.write(damage...)
				r.wantCorrupt("record %q %s", c.key, name)
				r.write(c, pair{other, nil})
				r.verify()
			}
		}
	}
}

func TestVerifyFindsAWaiterForAFreeLease(t *testing.T) {
	r := replicaWithEveryRecord(t)
	r.write(pair{r.column(byte(layout.BucketLease))[0].key, nil})
	for _, c := range r.column(byte(layout.BucketLeaseExpiry)) {
		if bytes.HasSuffix(c.key, []byte("lock")) {
			r.write(pair{c.key, nil})
		}
	}
	if n := len(r.column(byte(layout.BucketLeaseExpiry))); n != 1 {
		t.Fatalf("%d entries of the expiry index are left, want that of the waiter", n)
	}
	r.wantCorrupt("a waiter has no lease")
}

func (r *replica) wantCorrupt(format string, args ...any) {
	r.t.Helper()
	v := r.e.View()
	defer v.Close()
	if err := storage.Verify(v, r.id); !errors.Is(err, engine.ErrCorrupt) {
		r.t.Fatalf(format+": %v, want ErrCorrupt", append(args, err)...)
	}
}
