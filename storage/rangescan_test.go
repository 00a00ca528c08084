package storage_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// scanMeter counts what the scans of batches read, and their gets.
type scanMeter struct {
	engine.Engine
	keys, bytes, gets int
}

func (m *scanMeter) Batch() engine.Batch { return scanMeterBatch{m.Engine.Batch(), m} }

type scanMeterBatch struct {
	engine.Batch
	m *scanMeter
}

func (b scanMeterBatch) Get(key []byte) ([]byte, error) {
	b.m.gets++
	return b.Batch.Get(key)
}

func (b scanMeterBatch) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return b.Batch.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		b.m.keys, b.m.bytes = b.m.keys+1, b.m.bytes+len(key)+len(value)
		return fn(key, value)
	})
}

// The worker of every replica applies the entry, and serves no other partition meanwhile. So the work must not grow with the expired
// keys that wait for their purge. At least it must not be repeated for every transaction.
func TestRangesDoNotStepOverAllExpiredKeysAgainAndAgain(t *testing.T) {
	const expired, pops = 20_000, 50
	m := &scanMeter{Engine: memdb.New()}
	r := newReplicaOn(t, 0, m)
	r.fill("{jobs}/a", expired, nil, 5)
	r.fill("{jobs}/b", pops, nil, 0)
	for _, due := r.p.NextExpiry(); due; _, due = r.p.NextExpiry() {
		r.apply(&command.Command{Kind: command.KindExpire, Clock: 5, Limit: storage.MaxExpire})
	}
	m.keys = 0
	for i := range uint64(pops) {
		first := command.Range{Limit: 1}
		r.finish(rangeTxn(command.KindSingle, i+1, onRange(command.OpList, "{jobs}/", first), onRange(command.OpDeleteRange, "{jobs}/", first)))
	}
	if m.keys > 2*expired {
		t.Errorf("%d pops of one key each have read %d keys", pops, m.keys)
	}
}

// No limit of a transaction counts the values of the keys that it counts. So it must not read them again and again.
func TestCountsDoNotReadValuesWithoutLimit(t *testing.T) {
	m := &scanMeter{Engine: memdb.New()}
	r := newReplicaOn(t, 0, m)
	r.fill("{t}/", 1000, make([]byte, 30_000), 0)
	c := rangeTxn(command.KindSingle, 1)
	for i := range command.MaxTxnRanges {
		count := &command.Range{Start: fmt.Appendf(nil, "{t}/%04d", i), Max: 1000}
		c.Txn.Prepare.If = append(c.Txn.Prepare.If, command.TxnCondition{Test: command.TestCount, Key: []byte("{t}/"), Range: count})
	}
	m.bytes, m.gets = 0, 0
	for i, got := range r.apply(c).Txn.Vote.If {
		if !got.Holds || int(got.Version) != 1000-i {
			t.Errorf("count %d: %+v", i, got)
		}
	}
	if m.bytes > 2*engine.MaxApplyBytes || m.gets > 1000 {
		t.Errorf("one entry has scanned %d MiB, and made %d gets", m.bytes>>20, m.gets)
	}
	r.fill("{t}/", 10, nil, 0)
	c.Txn.ID.Seq++
	m.keys, m.gets = 0, 0
	if r.apply(c); m.keys+m.gets > 0 {
		t.Errorf("the next entry has scanned %d keys, and made %d gets", m.keys, m.gets)
	}
}

// A node may have thousands of partitions. What they remember together has a limit, and the newest ones keep their part.
func TestPartitionsShareTheMemoryForRanges(t *testing.T) {
	const partitions, expired, lasting = 128, 64, 100
	e := memdb.New()
	batch, all := storage.NewBatch(e), map[ring.PartitionID]*replica{}
	placement, _ := ring.New(partitions)
	var r *replica
	for tag := 0; len(all) < 100; tag++ {
		prefix := fmt.Sprintf("{%d}", tag)
		id := placement.Partition([]byte(prefix))
		if all[id] != nil {
			continue
		}
		r = newReplicaOn(t, id, e)
		all[id] = r
		r.fill(prefix+"a", expired, nil, 1)
		r.fill(prefix+strings.Repeat("k", 1000), lasting, nil, 0)
		r.apply(&command.Command{Kind: command.KindExpire, Clock: 1, Limit: storage.MaxExpire})
		c := rangeTxn(command.KindSingle, 1, onRange(command.OpList, prefix, command.Range{Limit: lasting, KeysOnly: true}))
		c.Txn.Primary, c.Txn.Prepare.Partitions, c.Txn.Prepare.Participants = id, partitions, []ring.PartitionID{id}
		_, err := batch.Apply(r.p, r.p.Meta().Applied+1, 1, command.Append(nil, c))
		r.must(errors.Join(err, batch.Commit()))
	}
	total := 0
	for _, r := range all {
		total += r.p.KnownKeyBytes()
	}
	if last := r.p.KnownKeyBytes(); total > storage.MaxKnownTotal || total < storage.MaxKnownTotal/2 || last == 0 {
		t.Errorf("all partitions remember %d bytes of keys, and the last one %d", total, last)
	}
}
