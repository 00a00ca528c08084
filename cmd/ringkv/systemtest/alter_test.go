package systemtest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/layout"
)

func keyOfEachPartition(t *testing.T, partitions int) []string {
	t.Helper()
	return keysWithPrefix(t, "key/", partitions)
}

// keysWithPrefix returns one key of each partition.
func keysWithPrefix(t *testing.T, prefix string, partitions int) []string {
	t.Helper()
	r, err := ring.New(partitions)
	if err != nil {
		t.Fatal(err)
	}
	keys := make([]string, partitions)
	for i, missing := 0, partitions; missing > 0; i++ {
		key := fmt.Sprint(prefix, i)
		if p := r.Partition([]byte(key)); keys[p] == "" {
			keys[p] = key
			missing--
		}
	}
	return keys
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
