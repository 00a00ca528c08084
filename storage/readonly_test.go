package storage_test

import (
	"errors"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// readPart reads the keys of a prepare as a coordinator does.
func (r *replica) readPart(p *command.Prepare) command.ReadSet {
	r.t.Helper()
	v := r.e.View()
	defer v.Close()
	keys, locks := p.Keys()
	s, err := storage.ReadKeys(v, r.id, keys, locks, func(int64) error { return nil })
	r.must(err)
	b := command.AppendReadSet(nil, &s)
	again, err := command.DecodeReadSet(b)
	r.must(err)
	return again
}

// TestEvaluateReads checks that EvaluateReads returns the vote that the participant would have given.
func TestEvaluateReads(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		r := newReplica(t, theirs)
		for _, key := range theirKeys() {
			if rapid.Bool().Draw(t, "there") {
				r.apply(&command.Command{
					Kind: command.KindPut, Key: key, Value: []byte(rapid.SampledFrom([]string{"1", "x", ""}).Draw(t, "value")),
				})
			}
		}
		p := &command.Prepare{Protocol: command.Auto, Participants: []ring.PartitionID{theirs, 9}, Partitions: 2}
		for i := range rapid.IntRange(0, 3).Draw(t, "conditions") {
			p.If = append(p.If, drawTest(t, uint32(i)))
		}
		draw := func(name string) (ops []command.TxnOp) {
			for i := range rapid.IntRange(0, 3).Draw(t, name) {
				ops = append(ops, command.TxnOp{Index: uint32(i), Kind: command.OpGet, Key: rapid.SampledFrom(theirKeys()).Draw(t, "key")})
			}
			return ops
		}
		p.Then = draw("then")
		if p.HasElse = rapid.Bool().Draw(t, "else?"); p.HasElse {
			p.Else = draw("else")
		}
		set := r.readPart(p)
		got, err := storage.EvaluateReads(p, &set)
		r.must(err)
		res := r.apply(&command.Command{Kind: command.KindPrepare, Txn: &command.Txn{
			ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, Attempt: 1, Primary: theirs, Prepare: p,
		}})
		want := res.Txn.Vote
		if g, w := renderReply(&command.TxnReply{Vote: &got}), renderReply(&command.TxnReply{Vote: want}); g != w {
			t.Fatalf("got  %s\nwant %s", g, w)
		}
		if meta := r.p.Meta(); set.Revision != meta.Revision || set.LastRemoval != meta.LastRemoval {
			t.Fatalf("read at revision %d, removal %d, want %d, %d", set.Revision, set.LastRemoval, meta.Revision, meta.LastRemoval)
		}
	})
}

func TestEvaluateReadsRefuses(t *testing.T) {
	get := command.TxnOp{Kind: command.OpGet, Key: []byte("a")}
	one := command.ReadSet{Items: []command.ReadItem{{}}}
	for name, c := range map[string]struct {
		part command.Prepare
		set  command.ReadSet
		want error
	}{
		"a write": {command.Prepare{Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte("a")}}}, one, storage.ErrNotRead},
		"a write in else": {
			command.Prepare{HasElse: true, Else: []command.TxnOp{{Kind: command.OpAdd, Key: []byte("a")}}}, one, storage.ErrNotRead,
		},
		"a token": {
			command.Prepare{Then: []command.TxnOp{get}, IdempotencyKey: &command.IdempotencyKey{}}, one, storage.ErrNotRead,
		},
		"too few items": {command.Prepare{Then: []command.TxnOp{get}}, command.ReadSet{}, storage.ErrNotRead},
		"too few locks": {
			command.Prepare{If: []command.TxnCondition{{Test: command.TestFencingToken, Key: []byte("m"), Want: 1}}},
			command.ReadSet{}, storage.ErrNotRead,
		},
		"too much to answer": {
			command.Prepare{Then: []command.TxnOp{get, get}},
			command.ReadSet{Items: []command.ReadItem{{Version: 1, Value: make([]byte, 5<<20)}}}, engine.ErrTooLarge,
		},
	} {
		if _, err := storage.EvaluateReads(&c.part, &c.set); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

// TestReadKeysIsBounded checks the limit of a message between nodes.
func TestReadKeysIsBounded(t *testing.T) {
	r := newReplica(t, theirs)
	keys := theirKeys()[:3]
	for _, key := range keys {
		r.apply(&command.Command{Kind: command.KindPut, Key: key, Value: make([]byte, 3<<20)})
	}
	v := r.e.View()
	defer v.Close()
	for n, want := range map[int]error{2: nil, 3: engine.ErrTooLarge} {
		if _, err := storage.ReadKeys(v, r.id, keys[:n], nil, func(int64) error { return nil }); !errors.Is(err, want) {
			t.Errorf("%d values: %v, want %v", n, err, want)
		}
	}
}

// TestReadKeysSeesRemovals checks that a key that was absent, created and deleted again does not look unchanged (R10).
func TestReadKeysSeesRemovals(t *testing.T) {
	r := newReplica(t, theirs)
	part := &command.Prepare{Then: []command.TxnOp{{Kind: command.OpGet, Key: []byte("a")}}}
	before := r.readPart(part)
	r.apply(&command.Command{Kind: command.KindSingle, Txn: &command.Txn{
		ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, Attempt: 1, Primary: theirs, Prepare: &command.Prepare{
			Protocol: command.OnePhase, Participants: []ring.PartitionID{theirs}, Partitions: 2,
			Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte("a"), Value: []byte("v")}},
		},
	}})
	if during := r.readPart(part); during.Items[0].Version == 0 || during.LastRemoval != before.LastRemoval {
		t.Fatalf("got %+v", during)
	}
	r.apply(&command.Command{Kind: command.KindSingle, Txn: &command.Txn{
		ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 2}, Attempt: 1, Primary: theirs, Prepare: &command.Prepare{
			Protocol: command.OnePhase, Participants: []ring.PartitionID{theirs}, Partitions: 2,
			Then: []command.TxnOp{{Kind: command.OpDelete, Key: []byte("a")}},
		},
	}})
	after := r.readPart(part)
	if !reflect.DeepEqual(after.Items, before.Items) || after.LastRemoval == before.LastRemoval {
		t.Fatalf("before %+v, after %+v", before, after)
	}
}
