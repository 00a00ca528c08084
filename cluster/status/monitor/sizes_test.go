package monitor

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// coldReader takes a report's whole time for the first read of each partition.
type coldReader struct{ engine.Reader }

func (r coldReader) Get(key []byte) ([]byte, error) {
	time.Sleep(measureFor + 1)
	return r.Reader.Get(key)
}

// Partitions 0 and 1 have 100 and 300 bytes of expired keys. The record of partition 2 is damaged.
func TestPartitionsThatAreNotMeasuredGetTheMean(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memdb.New().Batch()
		defer b.Discard()
		for p, record := range [][]byte{layout.AppendMeta(nil, &layout.Meta{Bytes: 100}), layout.AppendMeta(nil, &layout.Meta{Bytes: 300}), {0xff}} {
			if err := b.Set(layout.MetaKey(ring.PartitionID(p), layout.MetaRecord), record); err != nil {
				t.Fatal(err)
			}
		}
		for disk, c := range map[string]struct {
			reader engine.Reader
			want   [3]uint64
		}{
			"warm": {b, [3]uint64{100, 300, 200}},
			"cold": {coldReader{b}, [3]uint64{100, 100, 100}},
		} {
			groups := []worker.GroupMembers{{Partition: 0, Leads: true}, {Partition: 1, Leads: true}, {Partition: 2, Leads: true}}
			countStored(c.reader, groups, len(groups))
			if got := [3]uint64{groups[0].Bytes, groups[1].Bytes, groups[2].Bytes}; got != c.want {
				t.Errorf("%s disk: sizes %v, want %v", disk, got, c.want)
			}
		}
	})
}
