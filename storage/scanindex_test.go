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

// scanCountingView counts the scans of the engine.
type scanCountingView struct {
	countingView
	scans int
}

func (v *scanCountingView) Scan(start, end []byte, keysOnly bool, fn func(k, value []byte) (bool, error)) error {
	v.scans++
	return v.countingView.Scan(start, end, keysOnly, fn)
}

func TestIndexScanSeeksOnlyBehindLargeFolders(t *testing.T) {
	e := memdb.New()
	check(t, storage.CreateIndex(e))
	b := withKeys(t, e, 0)
	for folder, keys := range map[string]int{"{a}/": 3, "{b}/": 500, "{c}/": 1, "{d}/": 10} {
		for i := range keys {
			b.apply(0, putOf(fmt.Sprint(folder, i), 1))
		}
	}
	b.commit()
	v := &scanCountingView{countingView: countingView{View: e.View()}}
	defer v.Close()
	items, next, err := storage.ScanIndex(v, storage.IndexScanOptions{
		ScanOptions: storage.ScanOptions{Folders: storage.Folders{Delimiter: "/"}}, Partitions: func(ring.PartitionID) bool { return true },
	})
	if err != nil || next != nil || len(items) != 4 || v.scans != 2 || v.records > 100 {
		t.Errorf("%d items from %d scans and %d records, next %q, %v", len(items), v.scans, v.records, next, err)
	}
}

func TestIndexScanSeeksAtOnceWhileFoldersAreLarge(t *testing.T) {
	const large, small = 40, 200
	e := memdb.New()
	check(t, storage.CreateIndex(e))
	b := withKeys(t, e, 0)
	for folder := range large {
		for i := range 70 {
			b.apply(0, putOf(fmt.Sprintf("{a%d}/%d", folder, i), 1))
		}
	}
	for folder := range small {
		b.apply(0, putOf(fmt.Sprintf("{b%d}/0", folder), 1))
	}
	b.commit()
	v := &scanCountingView{countingView: countingView{View: e.View()}}
	defer v.Close()
	items, next, err := storage.ScanIndex(v, storage.IndexScanOptions{
		ScanOptions: storage.ScanOptions{Folders: storage.Folders{Delimiter: "/"}}, Partitions: func(ring.PartitionID) bool { return true },
	})
	if err != nil || next != nil || len(items) != large+small || v.scans > large+16 || v.records > 800 {
		t.Errorf("%d items from %d scans and %d records, next %q, %v", len(items), v.scans, v.records, next, err)
	}
}
