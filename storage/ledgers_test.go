package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/writeback"
)

// testdata/txn/journals.txt and fields.txt have the rules. These tests reach the limits. replica.applyEntry fails if an entry exceeds
// its ApplyCost or the engine's batch.

const (
	documentKey = "{t}doc"
	journalKey  = "{t}log"
	mebibyte    = 1 << 20
)

func ledgerTxn(k command.Kind, seq uint64, ops ...command.TxnOp) *command.Command {
	c := rangeTxn(k, seq, ops...)
	c.Level = feature.Ledgers
	return c
}

func appendOp(includes ...string) command.TxnOp {
	op := command.TxnOp{Kind: command.OpAppend, Key: []byte(journalKey), Value: []byte("{}"), Edit: &command.Edit{MaxBytes: mebibyte}}
	op.Range = command.JournalRange(op.Key)
	for i, key := range includes {
		op.Edit.Members = append(op.Edit.Members, command.EditMember{Name: fmt.Append(nil, i), Key: []byte(key)})
	}
	return op
}

func patchOp(key, patch string) command.TxnOp {
	return command.TxnOp{Kind: command.OpPatch, Key: []byte(key), Value: []byte(patch), Edit: &command.Edit{MaxBytes: mebibyte}}
}

func addFieldOp(key string) command.TxnOp {
	return command.TxnOp{Kind: command.OpAddField, Key: []byte(key), By: 1, Edit: &command.Edit{MaxBytes: mebibyte, Field: []byte("/n")}}
}

// document returns an object of so many bytes, or a little less: head, copies of a unit, and tail.
func document(size int, head, unit, tail string) []byte {
	return []byte(head + strings.Repeat(unit, (size-len(head)-len(tail))/len(unit)) + tail)
}

func textDocument(size int) []byte { return document(size, `{"n":0,"text":"`, "x", `"}`) }

func (r *replica) putValue(key string, value []byte) {
	r.apply(&command.Command{Kind: command.KindPut, Key: []byte(key), Value: value})
}

func (r *replica) wantValue(key string, want []byte) {
	r.t.Helper()
	if it, err := r.get(key); err != nil || !bytes.Equal(it.Value, want) {
		r.t.Fatalf("%.40s has %d bytes, %.40q, %v; want %d bytes, %.40q", key, len(it.Value), it.Value, err, len(want), want)
	}
}

func TestRestartKeepsTheNumberAndTheLocksOfAnAppend(t *testing.T) {
	for name, restart := range map[string]func(*replica){
		"restart": (*replica).open,
		"raft snapshot": func(r *replica) {
			b := r.snapshot()
			*r = *newReplica(r.t, r.id)
			r.must(r.install(b))
		},
	} {
		t.Run(name, func(t *testing.T) {
			const entry = journalKey + "/0000000000000000042"
			r := newReplica(t, 0)
			r.putValue(journalKey, []byte("41"))
			r.putValue(documentKey, []byte("90"))
			prepare := ledgerTxn(command.KindPrepare, 1, appendOp(documentKey))
			voted := renderReply(r.apply(prepare).Txn)
			restart(r)
			for key, locked := range map[string]bool{
				journalKey: true, entry: true, documentKey: true, journalKey + "/0000000000000000041": false,
			} {
				if res := r.apply(&command.Command{Kind: command.KindDelete, Key: []byte(key)}); (res.Status == command.StatusBlocked) != locked {
					t.Errorf("delete of %s: %v", key, res.Status)
				}
			}
			if again := renderReply(r.finish(prepare)); again != voted || !strings.Contains(voted, "=42@") {
				t.Errorf("has voted %s, and then %s", voted, again)
			}
			r.wantValue(journalKey, []byte("42"))
			r.wantValue(entry, []byte(`{"0":90}`))
		})
	}
}

// J3, with as many appends as a transaction may have.
func TestAppendsOfOneBranchGetConsecutiveNumbers(t *testing.T) {
	eachKind(t, func(t *testing.T, r *replica, k command.Kind) {
		r.putValue(journalKey, []byte("98"))
		results := r.finish(ledgerTxn(k, 1, slices.Repeat([]command.TxnOp{appendOp(journalKey)}, command.MaxTxnAppends)...)).Vote.Then.Results
		for i := range command.MaxTxnAppends {
			if got := string(results[i].Value); got != fmt.Sprint(99+i) {
				t.Errorf("append %d has number %s", i, got)
			}
			r.wantValue(fmt.Sprintf("%s/%019d", journalKey, 99+i), fmt.Appendf(nil, `{"0":%d}`, 98+i))
		}
		r.wantValue(journalKey, []byte("226"))
	})
}

func TestEditsOfLargeDocuments(t *testing.T) {
	eachKind(t, func(t *testing.T, r *replica, k command.Kind) {
		doc := textDocument(mebibyte)
		var adds, shrinks, grows []command.TxnOp
		for i := range 9 {
			key := fmt.Sprint(documentKey, i, strings.Repeat("k", 1000))
			r.apply(&command.Command{Kind: command.KindPut, Key: []byte(key), Value: doc, TTL: 1000, ContentType: "application/json"})
			adds = append(adds, addFieldOp(key))
			shrinks = append(shrinks, patchOp(key, `{"text":null}`))
			grows = append(grows, patchOp(key, string(doc)))
		}
		if reply := r.finish(ledgerTxn(k, 1, adds...)); reply.Reason != command.ReasonTooLarge {
			t.Fatalf("9 MiB: %s", renderReply(reply))
		}
		first := string(adds[0].Key)
		r.finish(ledgerTxn(k, 2, adds[:8]...))
		r.wantValue(first, bytes.Replace(doc, []byte("0"), []byte("1"), 1))
		r.finish(ledgerTxn(k, 3, shrinks[:8]...))
		r.wantValue(first, []byte(`{"n":1}`))
		r.finish(ledgerTxn(k, 4, grows[:7]...))
		r.wantValue(first, doc)
		r.verify()
	})
}

func TestEntryIncludesALargeDocument(t *testing.T) {
	eachKind(t, func(t *testing.T, r *replica, k command.Kind) {
		doc := textDocument(mebibyte - len(`{"0":}`))
		r.putValue(documentKey, doc)
		r.finish(ledgerTxn(k, 1, slices.Repeat([]command.TxnOp{appendOp(documentKey)}, 8)...))
		r.wantValue(journalKey+"/0000000000000000008", slices.Concat([]byte(`{"0":`), doc, []byte("}")))
		oneByteMore := ledgerTxn(k, 2, patchOp(documentKey, `{"n":10}`), appendOp(documentKey))
		if f := r.finish(oneByteMore).Vote.Then.Failed; f == nil || f.Failure != command.OpTooLarge {
			t.Errorf("failed: %+v", f)
		}
		r.wantValue(journalKey, []byte("8"))
		r.verify()
	})
}

// No put could restore such a value from a backup.
func TestNoEditExceedsTheLongestValue(t *testing.T) {
	r := newReplica(t, 0)
	r.putValue(documentKey, textDocument(command.MaxValueBytes))
	op := patchOp(documentKey, `{"n":10}`)
	op.Edit.MaxBytes = 1 << 30
	if f := r.finish(ledgerTxn(command.KindSingle, 1, op)).Vote.Then.Failed; f == nil || f.Failure != command.OpTooLarge {
		t.Errorf("failed: %+v", f)
	}
}

// A PUT stores any Content-Type, even one that ends where a content encoding would begin.
func TestPatchOfADocumentWithATruncatedContentType(t *testing.T) {
	r := newReplica(t, 0)
	r.apply(&command.Command{
		Kind: command.KindPut, Key: []byte(documentKey), Value: []byte("{}"), ContentType: `application/json; ringkv-content-encoding="`,
	})
	r.finish(ledgerTxn(command.KindSingle, 1, patchOp(documentKey, `{"a":1}`)))
	r.wantValue(documentKey, []byte(`{"a":1}`))
}

// verifyAsLeader makes the checks of a leader without other replicas.
func (r *replica) verifyAsLeader(c *command.Command, data []byte) error {
	b := r.e.Batch()
	defer b.Discard()
	if err := r.p.VerifyCommand(b, data, false); err != nil || !c.Txn.Prepare.HasRanges() {
		return err
	}
	return r.p.VerifyRanges(b, data)
}

// floods returns transactions that use documentKey as often as they can.
func floods(k command.Kind) map[string]*command.Command {
	all := func(op command.TxnOp) []command.TxnOp { return slices.Repeat([]command.TxnOp{op}, command.MaxTxnItems) }
	conditions := ledgerTxn(k, 1)
	condition := command.TxnCondition{Test: command.TestFieldAbsent, Key: []byte(documentKey), Field: []byte("/n")}
	conditions.Txn.Prepare.If = slices.Repeat([]command.TxnCondition{condition}, command.MaxTxnItems)
	includes := appendOp(slices.Repeat([]string{documentKey}, 16)...)
	return map[string]*command.Command{
		"patches":    ledgerTxn(k, 1, all(patchOp(documentKey, `{"n":1}`))...),
		"adds":       ledgerTxn(k, 1, all(addFieldOp(documentKey))...),
		"conditions": conditions,
		"includes":   ledgerTxn(k, 1, all(includes)[:command.MaxTxnAppends]...),
		// An append makes the leader evaluate the whole transaction.
		"append and adds": ledgerTxn(k, 1, append([]command.TxnOp{appendOp()}, all(addFieldOp(documentKey))[1:]...)...),
	}
}

// Each read of the value and each edit allocates a copy of it. So the allocated bytes count the work.
func TestFloodsOfEditsAreRefusedAfterBoundedWork(t *testing.T) {
	eachKind(t, func(t *testing.T, r *replica, k command.Kind) {
		doc := textDocument(mebibyte)
		r.putValue(documentKey, doc)
		seq := uint64(0)
		for name, c := range floods(k) {
			seq++
			c.Txn.ID.Seq = seq
			data := command.Append(nil, c)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			r.must(r.verifyAsLeader(c, data))
			reply := r.applyEntry(data).Txn
			runtime.ReadMemStats(&after)
			if copies := (after.TotalAlloc - before.TotalAlloc) / mebibyte; reply.Reason != command.ReasonTooLarge || copies > 32 {
				t.Errorf("%s: %.100s, after %d MiB", name, renderReply(reply), copies)
			}
		}
		r.wantValue(documentKey, doc)
	})
}

func TestLeaderFindsDamageInWhatEditsRead(t *testing.T) {
	r := newReplica(t, 0)
	r.putValue(documentKey, textDocument(2*engine.MaxValueBytes))
	b := r.e.Batch()
	r.must(errors.Join(b.Delete(layout.ItemChunkKey(0, []byte(documentKey), 1)), b.Commit()))
	for name, c := range floods(command.KindSingle) {
		if err := r.verifyAsLeader(c, command.Append(nil, c)); !errors.Is(err, engine.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// BenchmarkFloodOfEdits measures how long a transaction beyond the limit occupies the worker, with the documents that are slowest to
// parse. ns/op is the time on a single replica. Other replicas skip the verification, and take apply-ms/op.
func BenchmarkFloodOfEdits(b *testing.B) {
	tables, err := badgerdb.Open(badgerdb.Config{Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	e := writeback.New(tables) // as on a node
	defer e.Close()
	r := newReplicaOn(b, 0, e)
	const size = mebibyte - 16 // leaves room for the member n
	for shape, doc := range map[string][]byte{
		"members":       document(size, "{", `"":0,`, `"":0}`),
		"escaped names": document(size, "{", `"\n":0,`, `"":0}`),
		"numbers":       document(size, `{"a":[`, "0,", "0]}"),
		"brackets":      document(size, `{"a":[`, "[[[]]],", "0]}"),
		"spaces":        document(size, `{"a":[`, `{ "a":1},`, "0]}"),
	} {
		r.t = b
		r.putValue(documentKey, doc)
		for kind, k := range map[string]command.Kind{"single": command.KindSingle, "prepare": command.KindPrepare} {
			for name, c := range floods(k) {
				b.Run(shape+"/"+kind+"/"+name, func(b *testing.B) { benchmarkRefusal(b, r, c) })
			}
		}
	}
}

func benchmarkRefusal(b *testing.B, r *replica, c *command.Command) {
	r.t = b
	var applying float64
	for b.Loop() {
		c.Txn.ID.Seq = r.p.Meta().Applied
		data := command.Append(nil, c)
		r.must(r.verifyAsLeader(c, data))
		verified := b.Elapsed()
		if reply := r.applyEntry(data).Txn; reply.Reason != command.ReasonTooLarge {
			b.Fatalf("%.100s", renderReply(reply))
		}
		applying += (b.Elapsed() - verified).Seconds()
	}
	b.ReportMetric(1000*applying/float64(b.N), "apply-ms/op")
}

// An entry that was logged below level 18 replaces the array for ever, even if a replica applies it after the level has risen.
func TestOnlyAGuardedPatchKeepsAnArray(t *testing.T) {
	const before, after = `{"n":0,"lines":[1,2]}`, `{"n":1,"lines":{"0":3}}`
	r := newReplica(t, 0)
	r.putValue(documentKey, []byte(before))
	wantDocument := func(want string) {
		t.Helper()
		if it, err := r.get(documentKey); err != nil || string(it.Value) != want {
			t.Errorf("the document is %s, %v; want %s", it.Value, err, want)
		}
	}
	old := patchOp(documentKey, `{"n":1,"lines":{"0":3}}`)
	guarded := old
	guarded.Kind = command.OpGuardedPatch
	c := ledgerTxn(command.KindSingle, 1, guarded)
	c.Level = feature.CheckedArguments
	if f := r.finish(c).Vote.Then.Failed; f == nil || f.Failure != command.OpReplacesArray || f.Member != 2 {
		t.Errorf("the guarded patch has failed with %+v", f)
	}
	wantDocument(before)
	if f := r.finish(ledgerTxn(command.KindSingle, 2, old)).Vote.Then.Failed; f != nil {
		t.Errorf("the old patch has failed with %+v", f)
	}
	wantDocument(after)
}
