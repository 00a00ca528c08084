package storage_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

const restoreID = 77

func (r *replica) restore(step command.RestoreStep, records []byte) command.Result {
	r.t.Helper()
	res := r.apply(&command.Command{
		Kind: command.KindRestore, Level: feature.Restores, Clock: 1000,
		Restore: &command.Restore{Step: step, ID: restoreID, Revision: 5000, Records: records},
	})
	r.verify()
	return res
}

func someRecords() []byte {
	var records []byte
	for i := range 100 {
		records = command.AppendRestoredItem(records, &command.RestoredItem{Key: fmt.Appendf(nil, "k%d", i), Value: []byte("v"), Version: command.Version(9 + i)})
	}
	records = command.AppendRestoredItem(records, &command.RestoredItem{
		Key: []byte("long"), Value: bytes.Repeat([]byte("x"), 100_000), ContentType: "text/plain", Version: 8, TTL: 500,
	})
	return command.AppendRestoredResponse(records, &command.RestoredResponse{IdempotencyKey: command.IdempotencyKey{Hash: [16]byte{1}}, TTL: 10, Response: []byte("answer")})
}

func TestRestore(t *testing.T) {
	r := newReplica(t, 1)
	r.apply(&command.Command{Kind: command.KindPut, Key: []byte("k")})
	if res := r.restore(command.RestoreBegin, nil); res.Status != command.StatusConditionFailed {
		t.Fatalf("a restore into a partition with a key: %v", res.Status)
	}
	r.apply(&command.Command{Kind: command.KindDelete, Key: []byte("k")})
	for range 2 { // every step may be repeated
		r.restore(command.RestoreBegin, nil)
		r.restore(command.RestoreLoad, someRecords())
		r.open()
	}
	if res := r.apply(&command.Command{Kind: command.KindPut, Key: []byte("x")}); res.Status != command.StatusRestoring || !r.p.Restoring() {
		t.Errorf("a put meanwhile: %v", res.Status)
	}
	for range 2 {
		if res := r.restore(command.RestoreFinish, nil); res.Status != command.StatusRestored || r.p.Restoring() {
			t.Errorf("finish: %v", res.Status)
		}
	}
	if it, err := r.get("long"); err != nil || len(it.Value) != 100_000 || it.Version != 8 || it.ExpiresAt != 1500 || it.ContentType != "text/plain" {
		t.Errorf("got version %d, expiry %d, %v", it.Version, it.ExpiresAt, err)
	}
	v := r.e.View()
	found, _, err := storage.ScanResponses(v, 1, nil, 1000)
	v.Close()
	if err != nil || len(found) != 1 || string(found[0].Response) != "answer" || found[0].TTL != 1010 {
		t.Errorf("idempotency keys: %+v, %v", found, err)
	}
	if res := r.apply(&command.Command{Kind: command.KindPut, Key: []byte("x")}); res.Version != 5001 {
		t.Errorf("the next put has version %d", res.Version)
	}
	if res := r.restore(command.RestoreLoad, someRecords()); res.Status != command.StatusConditionFailed {
		t.Errorf("a late load: %v", res.Status)
	}
	if res := r.restore(command.RestoreBegin, nil); res.Count != 1 {
		t.Errorf("a late begin: %+v", res)
	}
}

func TestUndoRestore(t *testing.T) {
	r := newReplica(t, 1)
	r.restore(command.RestoreBegin, nil)
	r.restore(command.RestoreLoad, someRecords())
	for r.restore(command.RestoreUndo, nil).Count > 0 {
		if !r.p.Restoring() {
			t.Fatal("clients may use the partition too early")
		}
	}
	if m := r.p.Meta(); m.Keys != 0 || r.p.Restoring() {
		t.Errorf("%d keys are left", m.Keys)
	}
	r.open()
	if res := r.restore(command.RestoreUndo, nil); res.Status != command.StatusRestored || res.Count != 0 {
		t.Errorf("a repeated undo: %+v", res)
	}
	for _, late := range []command.RestoreStep{command.RestoreBegin, command.RestoreLoad, command.RestoreFinish} {
		if res := r.restore(late, nil); res.Status != command.StatusConditionFailed || r.p.Restoring() {
			t.Errorf("a late step %d: %v", late, res.Status)
		}
	}
}

// The first step of an undo excludes the rest of the restore, and the seal excludes an undo. Both outlast a restart.
func TestUndoAndSealExcludeEachOther(t *testing.T) {
	loaded := func() (*replica, func(command.RestoreStep) command.Result) {
		r := newReplica(t, 1)
		r.restore(command.RestoreBegin, nil)
		r.restore(command.RestoreLoad, someRecords())
		return r, func(step command.RestoreStep) command.Result {
			defer r.open()
			return r.apply(&command.Command{Kind: command.KindRestore, Level: feature.ExclusiveRestores, Restore: &command.Restore{Step: step, ID: restoreID}})
		}
	}
	r, apply := loaded()
	apply(command.RestoreUndo)
	for _, step := range []command.RestoreStep{command.RestoreBegin, command.RestoreLoad, command.RestoreSeal, command.RestoreFinish} {
		if res := apply(step); res.Status != command.StatusConditionFailed || !r.p.Restoring() {
			t.Errorf("step %d during an undo: %v", step, res.Status)
		}
	}
	for apply(command.RestoreUndo).Count > 0 {
	}
	if m := r.p.Meta(); m.Keys != 0 || r.p.Restoring() {
		t.Errorf("%d keys are left", m.Keys)
	}

	r, apply = loaded()
	for _, step := range []command.RestoreStep{command.RestoreSeal, command.RestoreSeal, command.RestoreFinish, command.RestoreSeal} {
		if res, undo := apply(step), apply(command.RestoreUndo); res.Status != command.StatusRestored || undo.Status != command.StatusConditionFailed {
			t.Errorf("step %d: %v; an undo after it: %v", step, res.Status, undo.Status)
		}
	}
	if m := r.p.Meta(); m.Keys != 101 || r.p.Restoring() {
		t.Errorf("%d keys are restored", m.Keys)
	}
}
