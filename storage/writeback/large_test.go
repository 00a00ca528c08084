package writeback_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/writeback"
)

// TestLargeCommit: the largest commit of a state machine reaches the disk.
func TestLargeCommit(t *testing.T) {
	dir := t.TempDir()
	open := func() (*badgerdb.Engine, *writeback.Engine) {
		inner, err := badgerdb.Open(badgerdb.Config{Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		return inner, writeback.New(inner)
	}
	inner, e := open()
	if e.MaxBatchBytes() < engine.MaxApplyBytes {
		t.Fatalf("a commit may have %d bytes, a batch of the inner engine %d", e.MaxBatchBytes(), inner.MaxBatchBytes())
	}
	commit(t, e, "key-1", "old")
	value := bytes.Repeat([]byte("v"), engine.MaxValueBytes)
	b, n := e.Batch(), 0
	for ; b.Size()+2*len(value) < engine.MaxApplyBytes; n++ {
		if err := b.Set(fmt.Appendf(nil, "key-%d", n), value); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	_, e = open()
	defer e.Close()
	v := e.View()
	defer v.Close()
	for i := range n {
		if got, err := v.Get(fmt.Appendf(nil, "key-%d", i)); err != nil || !bytes.Equal(got, value) {
			t.Fatalf("key %d of %d: %d bytes, %v", i, n, len(got), err)
		}
	}
}
