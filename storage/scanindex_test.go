package storage_test

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/memdb"
)

// Otherwise the keys in one folder of a follower would end the page.
func TestIndexScanSkipsTaggedFoldersOfOtherPartitions(t *testing.T) {
	e := memdb.New()
	check(t, storage.CreateIndex(e))
	b := withKeys(t, e, 0)
	for i := range 20 {
		for _, folder := range []string{"{a}/", "{c}/"} {
			b.apply(0, putOf(fmt.Sprint(folder, i), 1))
		}
	}
	b.apply(1, putOf("{b}/0", 1))
	b.apply(0, putOf("u/0", 1)) // a folder without a tag may have keys in any partition
	b.apply(1, putOf("u/1", 1))
	b.apply(0, putOf("u/2", 1))
	b.commit()
	v := e.View()
	defer v.Close()
	for _, reverse := range []bool{false, true} {
		items, next, err := storage.ScanIndex(v, storage.IndexScanOptions{
			ScanOptions: storage.ScanOptions{Reverse: reverse, Folders: storage.Folders{Delimiter: "/"}},
			Partitions:  func(p ring.PartitionID) bool { return p == 1 }, MaxEntries: 10,
		})
		if err != nil || next != nil || len(items) != 2 || string(items[0].Key) != "u/1" || string(items[1].Key) != "{b}/0" {
			t.Errorf("reverse %t: %d items, next %q, %v", reverse, len(items), next, err)
		}
	}
}
