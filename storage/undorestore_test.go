package storage_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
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
