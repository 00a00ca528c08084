package storage_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// countingView counts the records that are read.
type countingView struct {
	engine.View
	records int
}

func (v *countingView) counted(fn func(k, value []byte) (bool, error)) func(k, value []byte) (bool, error) {
	return func(k, value []byte) (bool, error) {
		v.records++
		return fn(k, value)
	}
}

func (v *countingView) Get(key []byte) ([]byte, error) {
	v.records++
	return v.View.Get(key)
}

func (v *countingView) Scan(start, end []byte, keysOnly bool, fn func(k, value []byte) (bool, error)) error {
	return v.View.Scan(start, end, keysOnly, v.counted(fn))
}

func (v *countingView) ScanReverse(start, end []byte, fn func(k, value []byte) (bool, error)) error {
	return v.View.ScanReverse(start, end, v.counted(fn))
}

// A scan of folders reads one record of each, and no value. A key that may be deleted does not stand for its folder.
func TestScanOfFoldersReadsOneKeyOfEach(t *testing.T) {
	r := newReplica(t, 0)
	for _, folder := range []string{"p/a/", "p/b/", "p/\xff/"} {
		for i := range 10 {
			r.apply(&command.Command{Kind: command.KindPut, Key: fmt.Append(nil, folder, i), Value: make([]byte, 40<<10)})
		}
	}
	r.apply(&command.Command{Kind: command.KindPut, Key: []byte("p/a0"), Value: []byte("v")}) // the first key behind p/a/
	for _, c := range []struct {
		o       storage.ScanOptions
		want    []string
		records int
	}{
		{storage.ScanOptions{}, []string{"p/a/0=", "p/a0=v", "p/b/0=", "p/\xff/0="}, 4},
		{storage.ScanOptions{Reverse: true}, []string{"p/a/9=", "p/a0=v", "p/b/9=", "p/\xff/9="}, 4},
		{storage.ScanOptions{Start: []byte("p/a/5"), End: []byte("p/b/5")}, []string{"p/a/5=", "p/a0=v", "p/b/0="}, 3},
		{storage.ScanOptions{Unsure: [][]byte{[]byte("p/a0"), []byte("p/b/0")}}, []string{"p/a/0=", "p/a0=v", "p/b/1=", "p/\xff/0="}, 5},
	} {
		c.o.Folders = storage.Folders{Delimiter: "/", PrefixBytes: 2}
		v := &countingView{View: r.e.View()}
		items, next, err := storage.Scan(v, 0, c.o)
		v.Close()
		var got []string
		for _, it := range items {
			got = append(got, string(it.Key)+"="+string(it.Value))
		}
		if err != nil || next != nil || !slices.Equal(got, c.want) || v.records != c.records {
			t.Errorf("%+v: %.20q from %d records, next %q, %v", c.o, got, v.records, next, err)
		}
	}
}
