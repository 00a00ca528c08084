package storage_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/locktable"
)

// lockedReplica returns a replica with shared locks on a (1.1.1, 1.1.2), exclusive locks on c, f and big (1.1.1), and a shared
// lock on the lease m (1.1.1).
func lockedReplica(t *testing.T) *replica {
	r := newReplica(t, theirs)
	op := func(k command.OpKind, key string) command.TxnOp {
		return command.TxnOp{Kind: k, Key: []byte(key), Value: []byte{}}
	}
	for seq, p := range []command.Prepare{
		{
			If: []command.TxnCondition{
				{Test: command.TestAbsent, Key: []byte("a")}, {Test: command.TestAbsent, Key: []byte("c")}, {
					Test: command.TestFencingToken, Key: []byte("m"), Want: 1,
				},
			},
			Then: []command.TxnOp{op(command.OpPut, "c"), op(command.OpGet, "c"), op(command.OpDelete, "f")}, HasElse: true,
			Else: []command.TxnOp{
				op(command.OpAdd, "big"),
			},
		},
		{Then: []command.TxnOp{op(command.OpGet, "a")}},
	} {
		p.Protocol, p.Participants, p.Partitions, p.StartTS, p.Ordered = command.Auto, []ring.PartitionID{theirs, 9}, 2, 7, true
		id := command.TxnID{Node: 1, Incarnation: 1, Seq: uint64(seq + 1)}
		res := r.apply(&command.Command{Kind: command.KindPrepare, Txn: &command.Txn{ID: id, Attempt: 1, Primary: theirs, Prepare: &p}})
		if res.Txn.Kind != command.ReplyYes {
			t.Fatalf("got %+v", res.Txn)
		}
	}
	return r
}

func TestLockTable(t *testing.T) {
	l := lockedReplica(t).p.Locks()
	one, two := command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, command.TxnID{Node: 1, Incarnation: 1, Seq: 2}
	for _, c := range []struct {
		space     command.LockSpace
		name      string
		exclusive bool
		own       command.TxnID
		want      bool
	}{
		{command.ItemSpace, "a", false, command.TxnID{}, false},
		{command.ItemSpace, "a", true, command.TxnID{}, true},
		{command.ItemSpace, "a", true, one, true}, // the other one
		{command.ItemSpace, "a", true, two, true},
		{command.ItemSpace, "c", false, command.TxnID{}, true},
		{command.ItemSpace, "c", true, one, false},
		{command.ItemSpace, "c", true, two, true},
		{command.ItemSpace, "big", false, command.TxnID{}, true},
		{command.ItemSpace, "m", true, command.TxnID{}, false},
		{command.LeaseSpace, "m", false, command.TxnID{}, false},
		{command.LeaseSpace, "m", true, command.TxnID{}, true},
		{command.IdempotencySpace, "m", true, command.TxnID{}, false},
		{command.ItemSpace, "k", true, command.TxnID{}, false},
	} {
		holder, got := l.Holder(c.space, []byte(c.name), c.exclusive, c.own)
		if got != c.want || got && (holder.ID == c.own || holder.StartTS != 7 || !holder.Ordered) {
			t.Errorf("%+v: got %v %+v", c, got, holder)
		}
	}
	if o, ok := l.ExclusiveHolder([]byte("c")); !ok || o.ID != one {
		t.Errorf("XLocked: %v %v", o, ok)
	}
	if _, ok := l.ExclusiveHolder([]byte("a")); ok {
		t.Error("a shared lock counts as exclusive")
	}
	if l.Len() != 5 {
		t.Errorf("%d names, want 5", l.Len())
	}
}

func TestLockTableXLockedIn(t *testing.T) {
	l := lockedReplica(t).p.Locks()
	for _, c := range []struct{ start, end, want string }{
		{"", "", `["big" "c" "f"]`},
		{"c", "", `["c" "f"]`},
		{"big", "f", `["big" "c"]`},
		{"biga", "c", `[]`},
		{"g", "", `[]`},
	} {
		var end []byte
		if c.end != "" {
			end = []byte(c.end)
		}
		if got := fmt.Sprintf("%q", l.ExclusiveKeys([]byte(c.start), end)); got != c.want {
			t.Errorf("[%q, %q): %s, want %s", c.start, c.end, got, c.want)
		}
	}
	if got := new(locktable.Table).ExclusiveKeys(nil, nil); got != nil {
		t.Errorf("of an empty table: %q", got)
	}
}

// TestLockTableHoldersStop checks that the callback can stop the iteration.
func TestLockTableHoldersStop(t *testing.T) {
	l := lockedReplica(t).p.Locks()
	for want := 1; want <= 2; want++ {
		n := 0
		l.Holders(command.ItemSpace, []byte("a"), true, func(*command.InDoubtTxn) bool {
			n++
			return n < want
		})
		if n != want {
			t.Errorf("%d visits, want %d", n, want)
		}
	}
	l.Holders(command.ItemSpace, []byte("a"), false, func(o *command.InDoubtTxn) bool {
		t.Errorf("%v is in the way of a shared lock", o.ID)
		return true
	})
	l.Holders(command.ItemSpace, []byte("c"), false, func(o *command.InDoubtTxn) bool { return false })
}

// TestLockTableIsAMap compares the table with a map, for any number of names and any order.
func TestLockTableIsAMap(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		r := newReplica(t, 0)
		x, s := map[string]uint64{}, map[string]map[uint64]bool{} // names to who holds them
		parts := map[uint64]*command.Prepare{}
		for seq := range uint64(rapid.IntRange(1, 40).Draw(t, "transactions")) {
			if rapid.IntRange(0, 2).Draw(t, "end one") == 0 {
				endOne(t, r, x, s, parts)
			}
			p := drawLocks(t, seq+1)
			if reply := r.apply(prepared(seq+1, p)).Txn; reply.Kind != command.ReplyYes {
				if reply.Reason != command.ReasonConflict {
					t.Fatalf("got %+v", reply)
				}
				continue
			}
			parts[seq+1] = p
			for _, op := range p.Then {
				switch {
				case op.Kind == command.OpPut:
					x[string(op.Key)] = seq + 1
				case s[string(op.Key)] == nil:
					s[string(op.Key)] = map[uint64]bool{}
					fallthrough
				default:
					s[string(op.Key)][seq+1] = true
				}
			}
		}
		compareLocks(t, r.p.Locks(), x, s)
	})
}

// drawLocks returns a prepare with gets and puts of keys that are rarely locked.
func drawLocks(t *rapid.T, seq uint64) *command.Prepare {
	p := &command.Prepare{Protocol: command.Auto, Participants: []ring.PartitionID{0, 9}, Partitions: 1}
	for n := range rapid.IntRange(1, 30).Draw(t, "keys") {
		key := fmt.Sprintf("own-%d-%d", seq, n)
		if rapid.Bool().Draw(t, "shared") {
			key = fmt.Sprintf("shared-%d", n)
		}
		op := command.TxnOp{Kind: command.OpGet, Key: []byte(key)}
		if key[0] == 'o' || rapid.IntRange(0, 30).Draw(t, "write") == 0 {
			op.Kind, op.Value = command.OpPut, []byte("v")
		}
		p.Then = append(p.Then, op)
	}
	return p
}

func prepared(seq uint64, p *command.Prepare) *command.Command {
	id := command.TxnID{Node: 1, Incarnation: 1, Seq: seq}
	return &command.Command{Kind: command.KindPrepare, Txn: &command.Txn{ID: id, Attempt: 1, Prepare: p}}
}

// endOne aborts or commits one of the transactions with locks.
func endOne(t *rapid.T, r *replica, x map[string]uint64, s map[string]map[uint64]bool, parts map[uint64]*command.Prepare) {
	open := slices.Sorted(maps.Keys(parts))
	if len(open) == 0 {
		return
	}
	seq := rapid.SampledFrom(open).Draw(t, "which")
	c := prepared(seq, nil)
	c.Kind = rapid.SampledFrom([]command.Kind{command.KindAbort, command.KindCommit}).Draw(t, "how")
	if c.Kind == command.KindCommit {
		c.Txn.Decision = command.DecideThen
	}
	r.apply(c)
	for _, op := range parts[seq].Then {
		if x[string(op.Key)] == seq {
			delete(x, string(op.Key))
		}
		delete(s[string(op.Key)], seq)
	}
	delete(parts, seq)
}

func compareLocks(t *rapid.T, l *locktable.Table, x map[string]uint64, s map[string]map[uint64]bool) {
	names := len(x)
	for name, seq := range x {
		if o, locked := l.ExclusiveHolder([]byte(name)); !locked || o.ID.Seq != seq {
			t.Fatalf("%s: got %v, %v", name, o, locked)
		}
	}
	for name, want := range s {
		got := map[uint64]bool{}
		l.Holders(command.ItemSpace, []byte(name), true, func(o *command.InDoubtTxn) bool { got[o.ID.Seq] = true; return true })
		if x[name] == 0 && !maps.Equal(got, want) {
			t.Fatalf("%s: got %v, want %v", name, got, want)
		}
		if len(want) > 0 {
			names++
		}
	}
	if l.Len() != names {
		t.Fatalf("%d names, want %d", l.Len(), names)
	}
	var keys []string
	for _, k := range l.ExclusiveKeys(nil, nil) {
		keys = append(keys, string(k))
	}
	if want := slices.Sorted(maps.Keys(x)); !slices.Equal(keys, want) {
		t.Fatalf("got %v, want %v", keys, want)
	}
}
