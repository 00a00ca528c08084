package systemtest

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/layout"
)

func keyOfEachPartition(t *testing.T, partitions int) []string {
	t.Helper()
	return fleet.KeysWithPrefix(t, "key/", partitions)
}

func alterDirectory(dir string, keys []string) error {
	e, err := badgerdb.Open(badgerdb.Config{Dir: datadir.Engine(dir)})
	if err != nil {
		return err
	}
	b := e.Batch()
	for p, key := range keys {
		k := layout.AppendItemKey(nil, ring.PartitionID(p), []byte(key))
		old, err := b.Get(k)
		if err != nil {
			return errors.Join(err, e.Close())
		}
		rec, err := layout.DecodeItem(old)
		rec.Inline = []byte("wrong")
		if err := errors.Join(err, b.Set(k, layout.AppendItem(nil, &rec))); err != nil {
			return errors.Join(err, e.Close())
		}
	}
	return errors.Join(b.Commit(), e.Sync(), e.Close())
}
