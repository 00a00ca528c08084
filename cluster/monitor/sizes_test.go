package monitor

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/worker"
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

// The partitions have 100 and 300 bytes of expired keys.
func TestReportsOnAColdDiskMeasureInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memdb.New().Batch()
		defer b.Discard()
		var groups []*worker.GroupMembers
		for p, bytes := range []uint64{100, 300} {
			id := ring.PartitionID(p)
			groups = append(groups, &worker.GroupMembers{Partition: id})
			if err := b.Set(layout.MetaKey(id, layout.MetaRecord), layout.AppendMeta(nil, &layout.Meta{Bytes: bytes})); err != nil {
				t.Fatal(err)
			}
		}
		var z sizer
		for report, want := range [][2]uint64{{100, 100}, {100, 300}} {
			z.refresh(coldReader{b}, groups, leastSamples, 0)
			sizes := z.sizes(groups)
			if got := [2]uint64{sizes[0].Bytes, sizes[1].Bytes}; got != want {
				t.Errorf("report %d: sizes %v, want %v", report, got, want)
			}
		}
	})
}
