package consistentcut_test

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// A backup commits a prepared range with the keys of its vote, although others have come since.
func TestApplyDeletesAPreparedRange(t *testing.T) {
	db := memdb.New()
	b := db.Batch()
	part, err := storage.OpenPartition(b, 0)
	if err != nil {
		t.Fatal(err)
	}
	id := command.TxnID{Node: 1, Incarnation: 1, Seq: 1}
	put := func(key string) command.Command { return command.Command{Kind: command.KindPut, Key: []byte(key)} }
	pop := command.Command{Kind: command.KindPrepare, Txn: &command.Txn{ID: id, Attempt: 1, Prepare: &command.Prepare{
		Protocol: command.Auto, Participants: []ring.PartitionID{0}, Partitions: 1,
		Then: []command.TxnOp{{Kind: command.OpDeleteRange, Key: []byte("{q}"), Range: &command.Range{Limit: 2}}},
	}}}
	for i, c := range []command.Command{put("{q}1"), put("{q}2"), put("{q}4"), pop, put("{q}3")} {
		if _, err := part.Apply(b, uint64(i+1), 1, command.Append(nil, &c)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(part.Flush(b), b.Commit()); err != nil {
		t.Fatal(err)
	}
	v := db.View()
	defer v.Close()
	settled, _, err := consistentcut.Apply(v, 0, 0, []consistentcut.Settled{{ID: id, Attempt: 1, Decision: command.DecideThen}})
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]error{"{q}1": engine.ErrNotFound, "{q}2": engine.ErrNotFound, "{q}3": nil, "{q}4": nil} {
		if _, err := storage.Get(settled, 0, []byte(key)); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", key, err, want)
		}
	}
	if err := storage.Verify(settled, 0); err != nil {
		t.Error(err)
	}
}
