package rangeread_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
)

// world is two nodes with one partition each: keys in lower case are in partition 0, the others in 1. A node returns one item at a time.
type world struct {
	mu      sync.Mutex // guards what follows
	keys    []string
	changes [2][]string
	lost    bool                // the change log
	locked  []string            // keys
	at      map[string][]func() // what happens at the next calls of a step
	steps   []string

	unconfirmed []ring.NodeID
}

func partitionOf(key string) ring.PartitionID {
	if key == strings.ToLower(key) {
		return 0
	}
	return 1
}

func newWorld(keys ...string) *world { return &world{keys: keys, at: make(map[string][]func())} }

// step runs with mu held.
func (w *world) step(name string) {
	w.steps = append(w.steps, name)
	if events := w.at[name]; len(events) > 0 {
		w.at[name] = events[1:]
		events[0]()
	}
}

func (w *world) put(key string) {
	w.keys = append(slices.DeleteFunc(w.keys, func(k string) bool { return k == key }), key)
	w.changes[partitionOf(key)] = append(w.changes[partitionOf(key)], key)
}

func (w *world) count(step string) (n int) {
	for _, s := range w.steps {
		if s == step {
			n++
		}
	}
	return n
}

// changeLog is the change log of both nodes. Its methods run with mu held.
type changeLog struct{ *world }

func (l changeLog) Through(p ring.PartitionID) uint64 { return uint64(1 + len(l.changes[p])) }

func (l changeLog) Read(p ring.PartitionID, after uint64, _ int) (change.History, error) {
	if l.lost {
		return change.History{}, errors.New("compacted")
	}
	return change.History{Through: after + 1, Changes: []change.Change{{Key: []byte(l.changes[p][after-1])}}}, nil
}

func (w *world) Confirm(context.Context, []ring.PartitionID) error { w.step("confirm"); return nil }

func (w *world) Locked(_ context.Context, ps []ring.PartitionID, r rangeread.Range) (bool, error) {
	if ps[0] == 0 {
		w.step("locks")
	}
	return slices.ContainsFunc(w.locked, func(k string) bool { return partitionOf(k) == ps[0] && r.Contains([]byte(k)) }), nil
}

func (*world) Shares(int) []rangeread.Share {
	return []rangeread.Share{{Node: 1, Partitions: []ring.PartitionID{0}}, {Node: 2, Partitions: []ring.PartitionID{1}}}
}

func (w *world) Verify(ctx context.Context, _ ring.NodeID, c rangeread.Check) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return rangeread.Verify(ctx, w, changeLog{w}, c)
}

func (w *world) Unconfirmed() []ring.NodeID { return w.unconfirmed }

func (w *world) Read(_ context.Context, s rangeread.Share, q rangeread.Query) (page rangeread.Page[string], _ []rangeread.Mark, _ error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	view, marks := rangeread.Open(changeLog{w}, s.Partitions, func() []string {
		if s.Node == 1 {
			defer w.step("view")
		}
		return slices.Sorted(slices.Values(w.keys))
	})
	view = slices.DeleteFunc(view, func(k string) bool { return partitionOf(k) != s.Partitions[0] || !q.Contains([]byte(k)) })
	if q.Reverse {
		slices.Reverse(view)
	}
	if page.Items = view[:min(len(view), 1)]; len(view) > 1 {
		if page.Next = []byte(view[1]); q.Reverse {
			page.Next = append(page.Next, 0)
		}
	}
	return page, marks, nil
}

func (w *world) Complete(_ context.Context, items []string) ([]string, error) {
	w.step("complete")
	return items, nil
}

func (*world) Describe(key *string) ([]byte, int) { return []byte(*key), len(*key) }

func TestReadPage(t *testing.T) {
	all := rangeread.Query{Limit: 9, MaxBytes: 99}
	two, lastTwo := rangeread.Query{Limit: 2, MaxBytes: 99}, rangeread.Query{Limit: 2, MaxBytes: 99, Reverse: true}
	putAt := func(step string, keys ...string) func(*world) {
		return func(w *world) {
			for _, key := range keys {
				w.at[step] = append(w.at[step], func() { w.put(key) })
			}
		}
	}
	for _, c := range []struct {
		name     string
		query    rangeread.Query
		setup    func(*world)
		want     string // the keys, and + if the page has a Next
		attempts int
	}{
		{"quiet", all, putAt(""), "ACbdf", 1},
		{"limit", two, putAt(""), "AC+", 1},
		{"bytes", rangeread.Query{Limit: 9, MaxBytes: 3}, putAt(""), "ACb+", 1},
		{"reverse", lastTwo, putAt(""), "fd+", 1},
		{"insert after the view", all, putAt("view", "a"), "ACabdf", 2},
		{"insert while values are read", two, putAt("complete", "B"), "AB+", 2},
		{"commit just before the locks are checked", all, putAt("locks", "a"), "ACabdf", 2},
		{"write behind the page", two, putAt("complete", "e"), "AC+", 1},
		{"write behind the reversed page", lastTwo, putAt("complete", "B"), "fd+", 1},
		{"write in the reversed page", lastTwo, putAt("complete", "e"), "fe+", 2},
		{"second change in the log", two, func(w *world) { w.at["complete"] = []func(){func() { w.put("Z"); w.put("B") }} }, "AB+", 2},
		{"lost log", two, func(w *world) { w.lost = true; putAt("complete", "e")(w) }, "AC+", 2},
		{"lock behind the page", two, func(w *world) { w.locked = []string{"e"} }, "AC+", 1},
		{"lock on an absent key", two, func(w *world) {
			w.locked, w.at["complete"] = []string{"B"}, []func(){func() {}, func() {}, func() { w.locked = nil }}
		}, "AC+", 3},
		{"change that only a second verification sees", all, func(w *world) {
			w.unconfirmed, w.at["locks"] = []ring.NodeID{1}, []func(){func() {}, func() { w.put("a") }}
		}, "ACabdf", 2},
		{"busy writer", all, putAt("complete", "b", "b", "b", "b"), "ACbdf", 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld("A", "C", "b", "d", "f")
				c.setup(w)
				page, err := rangeread.ReadPage(t.Context(), rangeread.Reader{Scheduler: sched.System{}, Cluster: w}, w, c.query)
				got := strings.Join(page.Items, "")
				if page.Next != nil {
					got += "+"
				}
				if err != nil || got != c.want || w.count("complete") != c.attempts {
					t.Errorf("%q, %v; want %q. Steps: %v", got, err, c.want, w.steps)
				}
			})
		})
	}
}

func TestRangeThatStaysLocked(t *testing.T) {
	for _, c := range []struct {
		name     string
		timeout  time.Duration
		want     error
		attempts int
	}{
		{"the time ends first", 5 * time.Millisecond, rangeread.ErrNoMoment, 3},
		{"the attempts end first", time.Second, rangeread.ErrBusy, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld("a")
				w.locked = []string{"a"}
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				_, err := rangeread.ReadPage(ctx, rangeread.Reader{Scheduler: sched.System{}, Cluster: w}, w, rangeread.Query{Limit: 1, MaxBytes: 9})
				if !errors.Is(err, c.want) || w.count("complete") != c.attempts || w.count("confirm") == 0 {
					t.Errorf("%v after %v", err, w.steps)
				}
			})
		})
	}
}
