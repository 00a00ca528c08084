package storage_test

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// An undo deletes the idempotency keys that the backup brought, and keeps those of the cluster's own transactions. Entries of older
// levels do what they did in the builds that wrote them.
func TestUndoRestoreDeletesIdempotencyKeys(t *testing.T) {
	const restored = 101
	for level, want := range map[feature.Level]int{feature.Restores: 1 + restored, feature.Newest: 1} {
		r := newReplica(t, 0)
		own := command.IdempotencyKey{Hash: [16]byte{0, 1}}
		r.apply(&command.Command{Kind: command.KindSingle, Txn: &command.Txn{
			ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, Attempt: 1,
			Prepare: &command.Prepare{
				Participants: []ring.PartitionID{0}, Partitions: 1, Protocol: command.OnePhase, IdempotencyKey: &own,
				Then: []command.TxnOp{{Kind: command.OpDelete, Key: []byte("k")}},
			},
		}})
		r.restore(command.RestoreBegin, nil)
		records := someRecords()
		for i := range byte(restored - 1) {
			response := command.RestoredResponse{IdempotencyKey: command.IdempotencyKey{Hash: [16]byte{2, i}}, TTL: 10, Response: []byte("answer")}
			if i == 50 {
				response.Response = make([]byte, command.MaxResponseBytes)
			}
			records = command.AppendRestoredResponse(records, &response)
		}
		r.restore(command.RestoreLoad, records)
		undo := command.Command{Kind: command.KindRestore, Level: level, Restore: &command.Restore{Step: command.RestoreUndo, ID: restoreID}}
		for r.apply(&undo).Count > 0 {
			if !r.p.Restoring() {
				t.Fatal("clients may use the partition too early")
			}
		}
		r.verify()
		v := r.e.View()
		found, _, err := storage.ScanResponses(v, 0, nil, 1<<30)
		v.Close()
		if err != nil || len(found) != want || found[0].Hash != own.Hash || r.p.Restoring() {
			t.Errorf("level %d: %d idempotency keys are left, %v; want %d, the first of them the cluster's own", level, len(found), err, want)
		}
	}
}

// tombstoneEngine counts the deleted keys in the ranges that its batches scan. A real engine reads past them until a compaction.
type tombstoneEngine struct {
	engine.Engine
	deleted []string
	passed  int
}

func (e *tombstoneEngine) Batch() engine.Batch { return tombstoneBatch{e.Engine.Batch(), e} }

type tombstoneBatch struct {
	engine.Batch
	e *tombstoneEngine
}

func (b tombstoneBatch) Delete(key []byte) error {
	b.e.deleted = append(b.e.deleted, string(key))
	return b.Batch.Delete(key)
}

func (b tombstoneBatch) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	for _, key := range b.e.deleted {
		if key >= string(start) && key < string(end) {
			b.e.passed++
		}
	}
	return b.Batch.Scan(start, end, keysOnly, fn)
}

// The second standby has the keys of the first one, so its undo must start at the first key again. The third one's has restarts.
func TestWorkOfUndoingAStandbyGrowsOnlyWithItsKeys(t *testing.T) {
	const count = 3000
	var records []byte
	for i := range count {
		records = command.AppendRestoredItem(records, &command.RestoredItem{Key: fmt.Appendf(nil, "k%d", i), Version: 1, TTL: 5})
		key := command.IdempotencyKey{Hash: [16]byte{byte(i), byte(i >> 8)}}
		records = command.AppendRestoredResponse(records, &command.RestoredResponse{IdempotencyKey: key, TTL: 10, Response: []byte("r")})
	}
	e := &tombstoneEngine{Engine: memdb.New()}
	r := newReplicaOn(t, 0, e)
	for id := uint64(1); id <= 3; id++ {
		apply := func(step command.RestoreStep, records []byte) command.Result {
			restore := &command.Restore{Step: step, ID: id, After: id - 1, Records: records}
			return r.apply(&command.Command{Kind: command.KindRestore, Level: feature.Standbys, Restore: restore})
		}
		apply(command.StandbyBegin, nil)
		apply(command.StandbyLoad, records)
		e.deleted, e.passed = nil, 0
		entries, deleted := 0, 0
		for ; r.p.Restoring(); entries++ {
			deleted += int(apply(command.RestoreUndo, nil).Count)
			if id == 3 {
				r.open()
			}
		}
		r.verify()
		if deleted != 2*count || entries > 7 || id < 3 && e.passed > 2*entries {
			t.Errorf("standby %d: %d entries have deleted %d records, and read past %d deleted ones", id, entries, deleted, e.passed)
		}
	}
}
