package sortedmap_test

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	sm "github.com/ringkv/ringkv/internal/test/check/sortedmap"
)

const maxSteps = 100_000

// txn returns a transaction whose conditions held. Without results the client does not know them.
func txn(call, ret time.Duration, in sm.Request, results ...sm.Result) sm.Txn {
	return sm.Txn{Call: call, Return: ret, Request: in, Response: sm.Response{Status: sm.Then, Results: results}}
}

func refused(call, ret time.Duration, in sm.Request, failed ...sm.Failure) sm.Txn {
	return sm.Txn{Call: call, Return: ret, Request: in, Response: sm.Response{Status: sm.Else, Failed: failed}}
}

func unknown(call time.Duration, in sm.Request) sm.Txn { return sm.Txn{Call: call, Request: in} }

// found returns the result of a list from items like "x=1".
func found(items ...string) (r sm.Result) {
	for _, it := range items {
		key, value, _ := strings.Cut(it, "=")
		r.Items = append(r.Items, sm.Item{Key: key, Value: value})
	}
	return r
}

func page(call, ret time.Duration, items ...string) sm.Txn {
	return txn(call, ret, sm.Do(sm.List(sm.Span{}, 0)), found(items...))
}

func put(call, ret time.Duration, items ...string) sm.Txn {
	var in sm.Request
	for _, it := range found(items...).Items {
		in.Then = append(in.Then, sm.Put(it.Key, it.Value))
	}
	return txn(call, ret, in)
}

func expiring(key string, ttl time.Duration) sm.Request {
	op := sm.Put(key, "1")
	op.TTL = ttl
	return sm.Do(op)
}

// verdict is a history whose last transaction has two forms, of which only one is right.
type verdict struct {
	name         string
	before       []sm.Txn
	wrong, right sm.Txn
}

func checkVerdicts(t *testing.T, verdicts []verdict) {
	t.Helper()
	for _, v := range verdicts {
		t.Run(v.name, func(t *testing.T) {
			if err := sm.Check(append(slices.Clip(v.before), v.right), maxSteps); err != nil {
				t.Errorf("the right history fails: %v", err)
			}
			if err := sm.Check(append(slices.Clip(v.before), v.wrong), maxSteps); err == nil || errors.Is(err, sm.ErrUndecided) {
				t.Errorf("the wrong history gives %v", err)
			}
		})
	}
}

// TestShortcutsOfTransactions has what clients see of the shortcuts in txn/PROTOCOL.md, and of those of the Go SDK. Two others only
// stop progress, which no history shows.
func TestShortcutsOfTransactions(t *testing.T) {
	a, b, none := sm.Prefix("a/"), sm.Prefix("b/"), sm.Result{}
	fill := func(empty sm.Span, key string) sm.Request {
		return sm.Request{If: []sm.Condition{sm.Count(empty, 0, 0)}, Then: []sm.Op{sm.Put(key, "1")}}
	}
	between := sm.Do(sm.List(sm.Span{Start: "a{a}", End: "ba{a}"}, 0))
	listAndPut, readAndAppend := sm.Do(sm.List(a, 5), sm.Put("y", "1")), sm.Do(sm.Get("y"), sm.Put("a/2", "1"))
	readBoth, getA := sm.Do(sm.Get("a/1"), sm.Get("y")), sm.Do(sm.Get("a/1"))
	deleted := []sm.Txn{put(0, 1, "a/1=1"), txn(2, 3, sm.Do(sm.DeleteRange(a, 0)), sm.Result{Deleted: 1})}
	checkVerdicts(t, []verdict{
		{"same tag in both bounds", []sm.Txn{put(0, 1, "b=1")}, txn(2, 3, between, none), txn(2, 3, between, found("b=1"))},
		{"lock only keys found", []sm.Txn{txn(0, 9, fill(a, "b/1"))}, txn(0, 9, fill(b, "a/1")), refused(0, 9, fill(b, "a/1"))},
		{"check locks of stored keys only", []sm.Txn{put(0, 1, "a/1=1", "y=1")},
			txn(2, 3, sm.Do(sm.List(a, 5)), none), txn(2, 3, sm.Do(sm.List(a, 5)), found("a/1=1"))},
		{"always hold only through the last key", []sm.Txn{put(0, 1, "a/1=1"), txn(2, 9, listAndPut, found("a/1=1"), none)},
			txn(2, 9, readAndAppend, none, none), txn(2, 9, readAndAppend, found("y=1"), none)},
		{"PUT ignores ranges", append(slices.Clip(deleted), put(4, 5, "a/1=2")), page(6, 7), page(6, 7, "a/1=2")},
		{"readers ignore ranges", deleted, txn(4, 5, getA, found("a/1=1")), txn(4, 5, getA, none)},
		{"expiry ignores ranges", []sm.Txn{txn(0, 1, expiring("a/1", 3)), txn(2, 9, listAndPut, found("a/1=1"), none)},
			txn(4, 5, readBoth, none, none), txn(4, 5, readBoth, none, found("y=1"))},
		{"tx.List without count", []sm.Txn{put(2, 3, "a/1=1"), txn(4, 5, sm.Do(sm.Get("y")), none)},
			txn(0, 9, listAndPut, none, none), txn(0, 9, listAndPut, found("a/1=1"), none)},
		{"tx.List by count and highest version",
			[]sm.Txn{put(0, 1, "a/1=1"), put(2, 3, "a/2=4"), txn(2, 9, sm.Do(sm.Get("y"), sm.Put("a/1", "3")), none, none)},
			txn(4, 9, listAndPut, found("a/1=1", "a/2=4"), none), txn(4, 9, listAndPut, found("a/1=3", "a/2=4"), none)},
	})
}

// TestShortcutsOfSnapshots has the pages that the shortcuts of snapshots give. A pause at the leaders only stops progress.
func TestShortcutsOfSnapshots(t *testing.T) {
	move := func(at time.Duration, from, to, value string) sm.Txn {
		return txn(at, at+1, sm.Do(sm.Delete(from), sm.Put(to, value)))
	}
	first := put(0, 1, "x=1", "y=1")
	checkVerdicts(t, []verdict{
		{"compare items of two rounds", []sm.Txn{put(0, 1, "x=1"), move(3, "x", "y", "2"), move(5, "y", "x", "3")},
			page(2, 9), page(2, 9, "y=2")},
		{"verify only returned keys", []sm.Txn{put(1, 2, "x=1", "y=1")}, page(0, 9, "x=1"), page(0, 9)},
		{"verify without locks", []sm.Txn{first, put(2, 3, "x=2", "y=2")}, page(4, 5, "x=2", "y=1"), page(4, 5, "x=2", "y=2")},
		{"changes before locks", []sm.Txn{first, put(2, 9, "x=2", "y=2")}, page(4, 5, "x=2", "y=1"), page(4, 5, "x=1", "y=1")},
		{"verify before all is read", []sm.Txn{first, put(3, 4, "x=2", "y=2")}, page(2, 9, "x=2", "y=1"), page(2, 9, "x=1", "y=1")},
		{"verify unconfirmed", []sm.Txn{first, put(2, 3, "y=2")}, page(4, 5, "x=1", "y=1"), page(3, 5, "x=1", "y=1")},
		{"note indexes after opening the view", []sm.Txn{first, unknown(2, put(0, 0, "x=2", "y=2").Request)},
			page(2, 9, "x=2", "y=1"), page(2, 9, "x=2", "y=2")},
	})
}

func TestModel(t *testing.T) {
	all := sm.Span{}
	three := []sm.Txn{put(0, 1, "x=1", "y=1", "z=1")}
	pop := sm.Do(sm.List(all, 1), sm.DeleteRange(all, 1))
	popped := func(item string) sm.Txn { return txn(2, 9, pop, found(item), sm.Result{Deleted: 1}) }
	atMostOne := sm.Request{If: []sm.Condition{sm.Is("x", "1"), sm.Count(all, 0, 1), sm.Is("y", "2")}}
	last := sm.Do(sm.Op{Kind: sm.OpList, Limit: 2, Reverse: true, KeysOnly: true})
	late := []sm.Txn{unknown(0, sm.Do(sm.Put("x", "1")))}
	checkVerdicts(t, []verdict{
		{"a job is taken once", append(slices.Clip(three), popped("x=1")), popped("x=1"), popped("y=1")},
		{"a count stops above its maximum", three,
			refused(2, 3, atMostOne, sm.Failure{Index: 1, Count: 3}, sm.Failure{Index: 2}),
			refused(2, 3, atMostOne, sm.Failure{Index: 1, Count: 2}, sm.Failure{Index: 2})},
		{"keys in reverse", three, txn(2, 3, last, found("y", "z")), txn(2, 3, last, found("z", "y"))},
		{"an unknown write may be late", append(slices.Clip(late), page(1, 2), page(3, 4, "x=1")), page(5, 6), page(5, 6, "x=1")},
		{"an unknown write happens once", append(slices.Clip(late), page(1, 2, "x=1"), txn(3, 4, sm.Do(sm.Delete("x")))),
			page(5, 6, "x=1"), page(5, 6)},
		{"a key lasts for its TTL", []sm.Txn{txn(0, 1, expiring("x", 5))}, page(2, 4), page(2, 5)},
		{"an expired key does not return", []sm.Txn{txn(0, 1, expiring("x", 2)), page(3, 4)}, page(5, 6, "x=1"), page(4, 6, "x=1")},
	})
}

func TestSearchIsBounded(t *testing.T) {
	history := []sm.Txn{page(1, 2, "never=written")}
	for i := range 30 {
		history = append(history, unknown(0, sm.Do(sm.Put(strconv.Itoa(i), "1"))))
	}
	if err := sm.Check(history, 1000); !errors.Is(err, sm.ErrUndecided) {
		t.Fatalf("got %v, want ErrUndecided", err)
	}
}

func TestRecorderOrdersEventsOfOneInstant(t *testing.T) {
	r := sm.NewRecorder(func() time.Duration { return time.Second })
	r.Begin(1, sm.Do(sm.Put("x", "1"))).End(sm.Response{Status: sm.Then})
	remove := r.Begin(1, sm.Request{})
	remove.SetRequest(sm.Do(sm.Delete("x")))
	remove.End(sm.Response{})
	r.Begin(2, sm.Do(sm.Get("x"))).End(sm.Response{Status: sm.Then, Results: []sm.Result{{}}})
	if requests, unknown := r.Size(); requests != 3 || unknown != 1 {
		t.Errorf("%d requests, %d unknown; want 3 and 1", requests, unknown)
	}
	if err := sm.Check(r.History(), maxSteps); err != nil {
		t.Errorf("the delete of unknown outcome explains the read, but: %v", err)
	}
	remove.Abort()
	if err := sm.Check(r.History(), maxSteps); err == nil || !strings.Contains(err.Error(), "the map is [{x 1}]") {
		t.Errorf("the read misses a put that had returned, but: %v", err)
	}
}
