package storage_test

import (
	"fmt"
	"maps"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// accesses counts records by bucket.
type accesses map[layout.Bucket]int

func (a accesses) add(key []byte) { a[layout.Bucket(key[layout.PrefixBytes-1])]++ }

// tallyBatch counts what a command reads and writes.
type tallyBatch struct {
	engine.Batch
	read, set, deleted accesses
}

func (b *tallyBatch) Get(key []byte) ([]byte, error) {
	b.read.add(key)
	return b.Batch.Get(key)
}

func (b *tallyBatch) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return b.Batch.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		b.read.add(key)
		return fn(key, value)
	})
}

func (b *tallyBatch) Set(key, value []byte) error {
	b.set.add(key)
	return b.Batch.Set(key, value)
}

func (b *tallyBatch) Delete(key []byte) error {
	b.deleted.add(key)
	return b.Batch.Delete(key)
}

// fillWithRecordsThatEnd adds so many keys with a TTL, locks, and transactions with idempotency keys, at a time of the clock.
func (r *replica) fillWithRecordsThatEnd(first, n uint64, clock command.Millis) {
	for i := first; i < first+n; i++ {
		r.apply(&command.Command{Kind: command.KindPut, Key: fmt.Append(nil, "key", i), Value: []byte("v"), TTL: 5000, Clock: clock})
		r.apply(acquireCommand(fmt.Sprint("lock", i), i))
		r.apply(txnCommand(command.KindPrepare, i, &command.Prepare{
			IdempotencyKey: &command.IdempotencyKey{Hash: [16]byte{byte(i), byte(i >> 8)}},
			Then:           []command.TxnOp{{Kind: command.OpPut, Key: []byte("once")}},
		}))
		commit := txnCommand(command.KindCommit, i, nil)
		commit.Txn.Response = []byte("answer")
		r.apply(commit)
	}
}

// The commands that remove what is over read and write as docs/inside-a-node.md says: only the records that are due, and no value.
func TestRemovalsTouchOnlyWhatIsDue(t *testing.T) {
	const due, later, day = 20, 200, storage.IdempotencyTTL
	r := newReplica(t, 0)
	r.fillWithRecordsThatEnd(1, due, 1)
	r.fillWithRecordsThatEnd(1+due, later, day/2)
	for _, job := range []struct {
		name          string
		command       command.Command
		read, deleted accesses // the reads of an index may be two more
	}{
		{"expiry", command.Command{Kind: command.KindExpire, Clock: day / 2}, accesses{layout.BucketExpiry: due}, accesses{}},
		{
			"purge", command.Command{Kind: command.KindPurge},
			accesses{layout.BucketExpiry: due}, accesses{layout.BucketExpiry: due, layout.BucketItem: due},
		},
		{
			"locks", command.Command{Kind: command.KindExpireLeases, Clock: day / 2},
			accesses{layout.BucketLeaseExpiry: due, layout.BucketLease: due}, accesses{layout.BucketLeaseExpiry: due, layout.BucketLease: due},
		},
		{
			"idempotency keys", command.Command{Kind: command.KindGC, Clock: day + day/4},
			accesses{layout.BucketIdempotencyExpiry: due, layout.BucketIdempotencyKey: due},
			accesses{layout.BucketIdempotencyExpiry: due, layout.BucketIdempotencyKey: due},
		},
	} {
		job.command.Limit = storage.MaxGC
		b := r.tally(&job.command)
		near := func(got, want int) bool { return got >= want && got <= want+2 }
		if !maps.EqualFunc(b.read, job.read, near) || !maps.Equal(b.deleted, job.deleted) || len(b.set) > 0 {
			t.Errorf("%s has read %x, deleted %x and set %x; want %x, %x and nothing", job.name, b.read, b.deleted, b.set, job.read, job.deleted)
		}
	}
	r.apply(&command.Command{Kind: command.KindWatermark, Txn: &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1}, Watermark: 101}})
	left := len(r.column(byte(layout.BucketTxn))) - (due + later - 100)
	b := r.tally(&command.Command{Kind: command.KindGC, Limit: storage.MaxGC})
	if left == 0 || len(b.read) > 0 || !maps.Equal(b.deleted, accesses{layout.BucketTxn: left}) || b.set[layout.BucketPastDecisions] > 2 {
		t.Errorf("the removal of %d transaction records has read %x, deleted %x and set %x", left, b.read, b.deleted, b.set)
	}
	r.verify()
}

// tally applies a command, and counts its accesses without the flush of the bookkeeping.
func (r *replica) tally(c *command.Command) *tallyBatch {
	b := &tallyBatch{r.e.Batch(), accesses{}, accesses{}, accesses{}}
	defer b.Discard()
	_, err := r.p.Apply(b, r.p.Meta().Applied+1, 1, command.Append(nil, c))
	r.must(err)
	r.must(r.p.Flush(b.Batch))
	r.must(b.Commit())
	return b
}

// A step of the build of the key index reads at most 128 KiB and one value, so the steps that a worker allows limit its bytes too.
func TestStepOfTheIndexBuildReadsFewLongValues(t *testing.T) {
	const keys, valueBytes = 64, 16 << 10
	r := newReplica(t, 0)
	for i := range keys {
		r.apply(&command.Command{Kind: command.KindPut, Key: fmt.Append(nil, i), Value: make([]byte, valueBytes), TTL: 1000})
	}
	r.must(storage.DiscardIndex(r.e))
	steps := 0
	for complete := false; !complete; steps++ {
		var err error
		complete, err = storage.BuildIndex(r.e, feature.Newest)
		r.must(err)
	}
	if least := keys * valueBytes / (128<<10 + valueBytes); steps < least {
		t.Errorf("%d steps, want at least %d", steps, least)
	}
	v := r.e.View()
	defer v.Close()
	_, err := storage.VerifyIndex(v, nil)
	r.must(err)
}
