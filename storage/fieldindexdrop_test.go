package storage_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/memdb"
)

// On a nearly full disk a node makes only the passes for dropped indexes. They must not take space for the builds that have paused.
func TestDropBuildsNoOtherIndex(t *testing.T) {
	e := memdb.New()
	b, old := smallIndex(t, e)
	p, k := ring.PartitionID(0), b.batch.FieldIndexes()
	paused := []*fieldindex.Index{newFieldIndex(t, 99, string(old[0].Prefix), "/other")}
	check(t, k.Adopt(paused, feature.Newest, func() []ring.PartitionID { return []ring.PartitionID{p} }))
	for len(k.Pending(true)) > 0 {
		_, err := k.Reconcile(p, true)
		check(t, err)
	}
	v := e.View()
	defer v.Close()
	if bytes := indexing.NewReader(v).Bytes(p); bytes != 0 || servesQueries(v, 99, p) {
		t.Errorf("the partition has %d bytes of entries, or serves the index that has paused", bytes)
	}
}
