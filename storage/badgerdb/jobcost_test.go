package badgerdb

import (
	"crypto/sha256"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// expiringTest is a partition in a metered engine.
type expiringTest struct {
	*garbageTest
	part *storage.Partition
}

// forgetPages empties the page cache whenever a merge begins or writes a table, as much more data than memory would.
func (x *expiringTest) forgetPages() {
	m, _ := x.fs.(*meteredFS)
	x.compactor.merging.Lock()
	defer x.compactor.merging.Unlock()
	x.compactor.free = func(string) (int64, error) {
		m.cached.Clear()
		return 1 << 40, nil
	}
}

// apply commits commands together, and returns the sum of their counts. Merges then have a second.
func (x *expiringTest) apply(commands ...*command.Command) (count uint32) {
	b := x.Batch()
	for _, c := range commands {
		res, err := x.part.Apply(b, x.part.Meta().Applied+1, 1, command.Append(nil, c))
		must(x.t, err)
		count += res.Count
	}
	must(x.t, x.part.Flush(b))
	must(x.t, b.Commit())
	x.pass(time.Second)
	return count
}

// load puts keys in random order, each with an idempotency key. Every other one has a TTL.
func (x *expiringTest) load() {
	var all []*command.Command
	for n := range x.keys {
		key, seq := garbageKey(n*7919%x.keys), uint64(n+1)
		sum := sha256.Sum256(key)
		all = append(all, &command.Command{Kind: command.KindSingle, Txn: &command.Txn{
			ID: command.TxnID{Node: 1, Incarnation: 1, Seq: seq}, Attempt: 1, Watermark: seq, Prepare: &command.Prepare{
				Protocol: command.OnePhase, Participants: []ring.PartitionID{0}, Partitions: 1,
				IdempotencyKey: &command.IdempotencyKey{Hash: [16]byte(sum[:])},
				Then:           []command.TxnOp{{Kind: command.OpPut, Key: key, Value: make([]byte, x.valueBytes), TTL: command.Millis(n % 2 * 1000)}},
			},
		}})
	}
	for commands := range slices.Chunk(all, 50) {
		x.apply(commands...)
	}
}

// expire removes the keys with a TTL, and all idempotency keys.
func (x *expiringTest) expire() {
	for _, kind := range []command.Kind{command.KindExpire, command.KindPurge, command.KindGC} {
		for x.apply(&command.Command{Kind: kind, Clock: 2 * storage.IdempotencyTTL, Limit: storage.MaxPurge}) > 0 {
			continue
		}
	}
}

// The bounds are those of DESIGN.md. Merges write a byte up to seven times on each level, and read up to twice as much. An idle engine
// reads and writes nothing. Expired data leaves at most an eighth of garbage. Sweeps write up to seven bytes for each that they free, and
// read up to eight for each that they write.
func TestCostsOfMergesAndSweeps(t *testing.T) {
	tier.Long(t)
	synctest.Test(t, func(t *testing.T) {
		x := &expiringTest{garbageTest: newMeteredTest(t)}
		x.keys, x.valueBytes = 4000, 1000
		x.forgetPages()
		v := x.View()
		var err error
		x.part, err = storage.OpenPartition(v, 0)
		v.Close()
		must(t, err)

		load := x.costOf(x.load)
		full, levels := x.DiskBytes()>>10, int64(lastLevel-x.policy.baseLevel(x.tree.current)+1)
		t.Logf("load: %+v KiB for %d on %d levels", load, full, levels)
		if keys := x.part.Meta().Keys; keys != uint64(x.keys) || load.written > (1+7*levels)*full || load.read > 2*load.written {
			t.Errorf("the load of %d keys costs too much", keys)
		}

		x.pass(10 * time.Minute) // spot checks sample each new table once
		if idle := x.costOf(func() { x.pass(time.Hour) }); idle != (cost{}) {
			t.Errorf("an idle hour costs %+v KiB", idle)
		}

		expiry := x.costOf(x.expire)
		left := x.DiskBytes() >> 10
		must(t, x.Compact())
		live := x.DiskBytes() >> 10
		t.Logf("expiry: %+v KiB to free %d; %d are left, %d of them live", expiry, full-left, left, live)
		if live > full/2 || left-live > left/8 || expiry.written > 7*(full-left) || expiry.read > 8*expiry.written {
			t.Error("the expiry frees too little, or costs too much")
		}
	})
}
