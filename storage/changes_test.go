package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
)

// recorded is a replica that records its changes.
type recorded struct {
	*replica
	kept []change.Batch
}

func newRecorded(t tb, id ring.PartitionID) *recorded {
	r := &recorded{replica: newReplica(t, id)}
	r.p.RecordChanges()
	return r
}

// reopen restarts the replica. Recording continues from where it was.
func (r *recorded) reopen() {
	r.take()
	r.open()
	r.p.RecordChanges()
}

func (r *recorded) take() {
	c := r.p.TakeChanges()
	c.Data = bytes.Clone(c.Data)
	r.kept = append(r.kept, c)
}

// behind returns all changes after an index.
func (r *recorded) behind(after uint64) []change.Change {
	r.t.Helper()
	var all []change.Change
	from := uint64(0)
	for _, c := range r.kept {
		if c.From != from || c.Through < from {
			r.t.Fatalf("changes from %d through %d behind %d", c.From, c.Through, from)
		}
		from = c.Through
		changes, err := change.Decode(c, after)
		r.must(err)
		all = append(all, changes...)
	}
	if from != r.p.Meta().Applied {
		r.t.Fatalf("changes up to %d, applied %d", from, r.p.Meta().Applied)
	}
	return all
}

func renderChange(c *change.Change) string {
	out := fmt.Sprintf("%d.%d %v %q v%d", c.Index, c.Number, c.Kind, c.Key, c.Version)
	switch {
	case c.Value == nil && c.Kind == change.Put:
		out += " value gone"
	case len(c.Value) > 100:
		out += fmt.Sprintf(" %d bytes", len(c.Value))
	case c.Kind == change.Put:
		out += fmt.Sprintf(" %q", c.Value)
	}
	if c.TTL != 0 {
		out += fmt.Sprintf(" ttl=%d", c.TTL)
	}
	if !c.Txn.IsZero() {
		out += fmt.Sprintf(" txn=%v home=%d", c.Txn, c.Primary)
	}
	if c.Last {
		out += " last"
	}
	return out + "\n"
}

// TestChangesScripts runs the scenarios of testdata/changes: the commands of TestTxnScripts and
//
//	changes [after=INDEX]: every change behind the index, with the values that can be had now
//	put key=K bytes=N: a value of so many bytes
func TestChangesScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/changes", func(t *testing.T, path string) {
		r := newRecorded(t, 1)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			r.t = t
			switch {
			case d.Cmd == "changes":
				r.take()
				return r.render(uint64(number(t, d, "after")))
			case d.Cmd == "reopen":
				r.reopen()
				return ""
			case d.Cmd == "put" && d.HasArg("bytes"):
				c := parseCommand(t, d)
				c.Value = bytes.Repeat([]byte("x"), number(t, d, "bytes"))
				return renderResult(r.apply(c))
			}
			return runTxnLine(t, r.replica, d)
		})
	})
}

func (r *recorded) render(after uint64) string {
	v := r.e.View()
	defer v.Close()
	var out strings.Builder
	for _, c := range r.behind(after) {
		r.must(storage.ReadChangeValue(v, r.id, &c))
		out.WriteString(renderChange(&c))
	}
	return out.String()
}

// replay is the state that a watcher derives from changes: the version and value of each key.
type replay map[string]string

func (r *recorded) state() replay {
	items, _ := r.scan(storage.ScanOptions{})
	s := make(replay)
	for _, it := range items {
		s[string(it.Key)] = fmt.Sprintf("v%d %x", it.Version, it.Value)
	}
	return s
}

// follow applies changes. They must be numbered and have ascending versions.
func (s replay) follow(t *rapid.T, changes []change.Change) {
	versions := make(map[string]command.Version)
	index, number := uint64(0), uint32(0)
	for i, c := range changes {
		if c.Index != index {
			number = 0
		}
		last := i+1 == len(changes) || changes[i+1].Index != c.Index
		if c.Index < index || c.Number != number || c.Last != last || c.Version <= versions[string(c.Key)] {
			t.Fatalf("change %d of %d is %s", i, len(changes), renderChange(&c))
		}
		index, number = c.Index, c.Number+1
		versions[string(c.Key)] = c.Version
		s[string(c.Key)] = fmt.Sprintf("v%d %x", c.Version, c.Value)
		if c.Kind != change.Put {
			delete(s, string(c.Key))
		}
	}
}

// TestChangesTellEverything checks that the state as of any index, with the changes after it, is the current state.
func TestChangesTellEverything(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		r, w := newRecorded(t, theirs), newDrawer()
		states := []replay{{}}
		for range rapid.IntRange(1, 25).Draw(t, "commands") {
			r.apply(w.command(t))
			states = append(states, r.state())
			switch rapid.IntRange(0, 5).Draw(t, "between") {
			case 0:
				r.reopen()
			case 1:
				r.take()
			}
		}
		r.take()
		from := rapid.IntRange(0, len(states)-1).Draw(t, "from")
		got := maps.Clone(states[from])
		got.follow(t, r.behind(uint64(from)))
		if want := r.state(); !maps.Equal(got, want) {
			t.Fatalf("from index %d: got\n%v, want\n%v", from, got, want)
		}
	})
}

// TestChangesAreTheSameEverywhere checks that replicas that take their changes at different times record the same.
func TestChangesAreTheSameEverywhere(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		one, other, w := newRecorded(t, theirs), newRecorded(t, theirs), newDrawer()
		for range rapid.IntRange(1, 20).Draw(t, "commands") {
			data := command.Append(nil, w.command(t))
			one.applyEntry(slices.Clone(data))
			other.applyEntry(data)
			one.take()
			if rapid.Bool().Draw(t, "take") {
				other.take()
			}
		}
		other.take()
		a, b := one.behind(0), other.behind(0)
		for i := range min(len(a), len(b)) {
			if renderChange(&a[i]) != renderChange(&b[i]) {
				t.Fatalf("change %d: %s, %s", i, renderChange(&a[i]), renderChange(&b[i]))
			}
		}
		if len(a) != len(b) {
			t.Fatalf("%d and %d changes", len(a), len(b))
		}
	})
}

// FuzzChanges checks that any data either decodes to ordered changes that survive the encoding between nodes, or is
// ErrMalformed.
func FuzzChanges(f *testing.F) {
	r := newRecorded(f, 1)
	r.apply(&command.Command{Kind: command.KindPut, Key: []byte("k"), Value: []byte("v")})
	r.apply(&command.Command{Kind: command.KindPut, Key: []byte("l"), Value: make([]byte, change.MaxValueBytes+1)})
	r.apply(&command.Command{Kind: command.KindDelete, Key: []byte("k")})
	f.Add(r.p.TakeChanges().Data)
	f.Add([]byte{17, 1, 1, 2, 3, 4, 3, 9, 1, 'k', 16, 2, 1, 1, 1, 'k', 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		changes, err := change.Decode(change.Batch{From: 5, Through: 1 << 20, Data: data}, 5)
		if err != nil {
			if !errors.Is(err, command.ErrMalformed) {
				t.Fatalf("%v is no ErrMalformed", err)
			}
			return
		}
		at := uint64(5)
		for _, c := range changes {
			if c.Index < at || c.Index > 1<<20 || c.Kind == 0 {
				t.Fatalf("behind %d: %s", at, renderChange(&c))
			}
			at = c.Index
		}
		checkHistoryTravels(t, &change.History{Changes: changes, Through: at})
	})
}

func checkHistoryTravels(t *testing.T, h *change.History) {
	t.Helper()
	b := change.AppendHistory(nil, h)
	again, err := change.DecodeHistory(b)
	if err != nil || !bytes.Equal(change.AppendHistory(nil, &again), b) || len(again.Changes) != len(h.Changes) {
		t.Fatalf("history does not travel: %v", err)
	}
}

// FuzzHistory checks that each history has one encoding.
func FuzzHistory(f *testing.F) {
	f.Add(change.AppendHistory(nil, &change.History{Through: 7}))
	f.Add(change.AppendHistory(nil, &change.History{Through: 9, Changes: []change.Change{
		{Index: 8, Kind: change.Put, Key: []byte("k"), Version: 3, Value: []byte{}, TTL: 5, Txn: command.TxnID{Node: 1, Incarnation: 2,
			Seq: 3}, Primary: 4},
		{Index: 8, Number: 1, Last: true, Kind: change.Put, Key: []byte("l"), Version: 3},
		{Index: 9, Last: true, Kind: change.Expire, Key: []byte("m"), Version: 4},
	}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := change.DecodeHistory(b)
		if err != nil {
			if !errors.Is(err, command.ErrMalformed) {
				t.Fatalf("%v is no ErrMalformed", err)
			}
			return
		}
		if again := change.AppendHistory(nil, &h); !bytes.Equal(again, b) {
			t.Fatalf("%x decodes to what encodes as %x", b, again)
		}
	})
}
