package lostkeys

import (
	"errors"
	"hash/maphash"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// A replica that has not applied an append or a patch must not offer their keys as current. It may offer a key that is only included.
func TestWrittenKeysOfAppendsAndPatches(t *testing.T) {
	id, log := command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, []byte("{j}log")
	put := command.Append(nil, &command.Command{Kind: command.KindPut, Key: []byte("{j}doc"), Value: []byte("{}")})
	prepare := command.Append(nil, &command.Command{Kind: command.KindPrepare, Level: feature.Ledgers, Txn: &command.Txn{
		ID: id, Attempt: 1, Prepare: &command.Prepare{
			Protocol: command.Auto, Participants: []ring.PartitionID{0}, Partitions: 1,
			Then: []command.TxnOp{{Kind: command.OpPatch, Key: []byte("{j}doc"), Value: []byte("{}"), Edit: &command.Edit{MaxBytes: 100}}, {
				Index: 1, Kind: command.OpAppend, Key: log, Value: []byte("{}"), Range: command.JournalRange(log),
				Edit: &command.Edit{MaxBytes: 100, Members: []command.EditMember{{Name: []byte("rate"), Key: []byte("{j}rate")}}},
			}},
		},
	}})
	commit := command.TxnCommand(command.KindCommit, &command.Txn{ID: id, Attempt: 1, Decision: command.DecideThen})
	entries := [][]byte{put, prepare, commit}
	for applied := 1; applied < len(entries); applied++ {
		state := memdb.New().Batch()
		defer state.Discard()
		part, err := storage.OpenPartition(state, 0)
		if err != nil {
			t.Fatal(err)
		}
		w := &writtenKeys{
			seed: maphash.MakeSeed(), hashes: map[uint64]struct{}{}, prefixes: map[string]struct{}{}, prepared: map[command.TxnID]struct{}{},
		}
		for i, data := range entries {
			if i < applied {
				_, err = part.Apply(state, uint64(i+1), 1, data)
				err = errors.Join(err, part.Flush(state))
			} else {
				err = w.add(state, data)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		for key, want := range map[string]bool{"{j}doc": false, "{j}log": false, "{j}log/0000000000000000001": false, "{j}rate": true} {
			if got := w.untouched(layout.AppendItemKey(nil, 0, []byte(key))); got != want {
				t.Errorf("after %d entries %s is current: %t", applied, key, got)
			}
		}
	}
}

// Any cluster may be asked whether it is a standby. That must not cost the keys of a replica that is behind.
func TestWrittenKeysOfAStandby(t *testing.T) {
	for step, want := range map[command.RestoreStep]error{command.StandbyState: nil, command.StandbyLoad: errUnknownKeys} {
		data := command.Append(nil, &command.Command{Kind: command.KindRestore, Level: feature.Standbys, Restore: &command.Restore{Step: step, ID: 1}})
		if err := new(writtenKeys).add(nil, data); !errors.Is(err, want) {
			t.Errorf("step %d: %v, want %v", step, err, want)
		}
	}
}
