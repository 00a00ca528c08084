package watchcheck

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
)

// exampleHistory returns writes of all kinds with known outcomes, and the correct events for them.
func exampleHistory() (*History, Events) {
	h := &History{}
	sale := &transaction{id: "T1", puts: []string{"w/order", "w/stock"}}
	refund := &transaction{id: "T2", puts: []string{"w/order", "w/brief"}}
	for _, d := range []struct {
		key string
		write
	}{
		{"w/plain", write{value: "a", version: 3}},
		{"w/plain", write{value: "b", version: 4}},
		{"w/plain", write{value: "refused", result: aborted}},
		{"w/plain", write{remove: true}},
		{"w/plain", write{remove: true}}, // nothing was there
		{"w/plain", write{value: "c", version: 9}},
		{"w/order", write{value: "o1", version: 2, txn: sale}},
		{"w/stock", write{value: "s1", version: 7, txn: sale}},
		{"w/order", write{value: "o2", version: 5, txn: refund}},
		{"w/stock", write{remove: true, found: present, txn: refund}},
		{"w/brief", write{value: "x", version: 11, ttl: true, txn: refund}},   // expires
		{"w/brief", write{value: "y", version: 13, ttl: true, found: absent}}, // is overwritten
		{"w/brief", write{value: "z", version: 14, keepTTL: true, found: present}},
	} {
		h.add(d.key, &d.write)
	}
	return h, Events{
		"w/plain": {put("a", 3, ""), put("b", 4, ""), {kind: client.EventDelete, version: 6}, put("c", 9, "")},
		"w/order": {put("o1", 2, "T1"), put("o2", 5, "T2")},
		"w/stock": {put("s1", 7, "T1"), {kind: client.EventDelete, version: 8, txn: "T2"}},
		"w/brief": {
			put("x", 11, "T2"), {kind: client.EventExpire, version: 12}, put("y", 13, ""), put("z", 14, ""),
			{kind: client.EventExpire, version: 15},
		},
	}
}

func put(value string, version uint64, txn string) event {
	return event{kind: client.EventPut, value: value, version: version, txn: txn}
}

// TestCheckAcceptsCorrectEvents shows that Check accepts correct events.
func TestCheckAcceptsCorrectEvents(t *testing.T) {
	h, events := exampleHistory()
	if err := h.Check("w/", events); err != nil {
		t.Error(err)
	}
	some := Events{"w/stock": events["w/stock"]}
	if err := h.Check("w/s", some); err != nil {
		t.Errorf("one key of two in a transaction: %v", err)
	}
	if err := CheckSame("w/s", events, some); err != nil {
		t.Error(err)
	}
}

// alterations returns ways to make the i-th event of a key wrong. ok is false if the alteration is not possible for
// that event.
func alterations() map[string]func(events []event, i int) (_ []event, ok bool) {
	change := func(alter func(e *event)) func([]event, int) ([]event, bool) {
		return func(events []event, i int) ([]event, bool) { alter(&events[i]); return events, true }
	}
	return map[string]func([]event, int) ([]event, bool){
		"dropped": func(events []event, i int) ([]event, bool) { return slices.Delete(events, i, i+1), true },
		"doubled": func(events []event, i int) ([]event, bool) {
			return slices.Insert(events, i, events[i]), true
		},
		"repeated at the end": func(events []event, i int) ([]event, bool) {
			return append(events, events[i]), i < len(events)-1
		},
		"doubled under a new version": func(events []event, i int) ([]event, bool) {
			again := events[i]
			again.version++
			return slices.Insert(events, i+1, again), true
		},
		"swapped with the next": func(events []event, i int) ([]event, bool) {
			if i+1 == len(events) {
				return nil, false
			}
			events[i], events[i+1] = events[i+1], events[i]
			return events, true
		},
		"swapped with the next, but for the versions": func(events []event, i int) ([]event, bool) {
			if i+1 == len(events) {
				return nil, false
			}
			a, b := &events[i], &events[i+1]
			*a, *b = *b, *a
			a.version, b.version = b.version, a.version
			return events, true
		},
		"an invented put behind it": func(events []event, i int) ([]event, bool) {
			return slices.Insert(events, i+1, put("invented", events[i].version+1, "")), true
		},
		"a refused put behind it": func(events []event, i int) ([]event, bool) {
			return slices.Insert(events, i+1, put("refused", events[i].version+1, "")), true
		},
		"an invented delete behind it": func(events []event, i int) ([]event, bool) {
			return slices.Insert(events, i+1, event{kind: client.EventDelete, version: events[i].version + 1}), true
		},
		"an invented expiry behind it": func(events []event, i int) ([]event, bool) {
			return slices.Insert(events, i+1, event{kind: client.EventExpire, version: events[i].version + 1}), true
		},
		"another value":       change(func(e *event) { e.value += "?" }),
		"another transaction": change(func(e *event) { e.txn += "?" }),
		"no transaction": func(events []event, i int) ([]event, bool) {
			was := events[i].txn
			events[i].txn = ""
			return events, was != ""
		},
		"version of its own": func(events []event, i int) ([]event, bool) {
			events[i].version += 100
			return events[:i+1], events[i].kind == client.EventPut
		},
		"a delete for an expiry": func(events []event, i int) ([]event, bool) {
			return recast(events, i, client.EventExpire, client.EventDelete)
		},
		"an expiry for a delete": func(events []event, i int) ([]event, bool) {
			return recast(events, i, client.EventDelete, client.EventExpire)
		},
		"a delete for a put": func(events []event, i int) ([]event, bool) {
			return recast(events, i, client.EventPut, client.EventDelete)
		},
	}
}

func recast(events []event, i int, from, to client.EventKind) ([]event, bool) {
	was := events[i].kind
	events[i].kind = to
	return events, was == from
}

// TestCheckFindsEveryAlteration shows that Check finds each possible alteration of each event.
func TestCheckFindsEveryAlteration(t *testing.T) {
	count := 0
	for name, alter := range alterations() {
		_, truth := exampleHistory()
		for key := range truth {
			for i := range truth[key] {
				h, events := exampleHistory()
				falsified, ok := alter(slices.Clone(events[key]), i)
				if !ok {
					continue
				}
				count++
				honest := maps.Clone(events)
				events[key] = falsified
				if err := h.Check("w/", events); err == nil {
					t.Errorf("%s: event %d of %s: not found: %v", name, i, key, falsified)
				}
				if strings.Contains(name, "invented") || name == "dropped" {
					if err := CheckSame("w/", honest, events); err == nil {
						t.Errorf("%s: event %d of %s: no difference between the watchers found", name, i, key)
					}
				}
			}
		}
	}
	t.Logf("%d alterations", count)
}

// TestCheckWithUnknownOutcomes shows that a write of unknown outcome may have one event or none, and that a
// transaction of unknown outcome must have the events of all its writes or none.
func TestCheckWithUnknownOutcomes(t *testing.T) {
	lost := &transaction{puts: []string{"a", "b"}}
	expired := event{kind: client.EventExpire, version: 6}
	deleted := event{kind: client.EventDelete, version: 6}
	both := []*write{{value: "1", version: 5, ttl: true}, {value: "2", result: unknown, ttl: true}}
	end := []*write{{value: "1", version: 5, ttl: true}, {remove: true, result: unknown}}
	in := []*write{{value: "t", result: unknown, txn: lost}}
	for name, c := range map[string]struct {
		writes map[string][]*write
		events Events
		want   string // empty if the events are correct; "not received" if more events must arrive
	}{
		"not done":              {of(both), of([]event{put("1", 5, ""), expired}), ""},
		"done":                  {of(both), of([]event{put("1", 5, ""), put("2", 6, ""), {kind: client.EventExpire, version: 7}}), ""},
		"done after the expiry": {of(both), of([]event{put("1", 5, ""), expired, put("2", 7, ""), {kind: client.EventExpire, version: 8}}), ""},
		"done twice":            {of(both), of([]event{put("1", 5, ""), put("2", 6, ""), put("2", 7, "")}), "no write matches it"},
		"both expiries":         {of(both), of([]event{put("1", 5, ""), expired, {kind: client.EventExpire, version: 7}}), "no write matches it"},
		"not expired yet":       {of(both), of([]event{put("1", 5, ""), put("2", 6, "")}), "not received"},
		"delete done":           {of(end), of([]event{put("1", 5, ""), deleted}), ""},
		"delete not done":       {of(end), of([]event{put("1", 5, ""), expired}), ""},
		"neither, so far":       {of(end), of([]event{put("1", 5, "")}), "not received"},
		"delete and expiry":     {of(end), of([]event{put("1", 5, ""), deleted, {kind: client.EventExpire, version: 7}}), "no write matches it"},
		"transaction done":      {map[string][]*write{"a": in, "b": in}, Events{"a": {put("t", 5, "T")}, "b": {put("t", 5, "T")}}, ""},
		"transaction not done":  {map[string][]*write{"a": in, "b": in}, nil, ""},
		"half a transaction":    {map[string][]*write{"a": in, "b": in}, Events{"a": {put("t", 5, "T")}}, "not received"},
		"two names":             {map[string][]*write{"a": in, "b": in}, Events{"a": {put("t", 5, "T")}, "b": {put("t", 5, "U")}}, "the transaction is"},
		"no name":               {map[string][]*write{"a": in, "b": in}, Events{"a": {put("t", 5, "")}}, "no write matches it"},
		"nobody's":              {nil, Events{"a": {put("t", 5, "")}}, "no write matches this"},
		"beyond the prefix":     {map[string][]*write{"b": in}, Events{"b": {put("t", 5, "T")}}, "no write matches this"},
		"one name for two": {
			map[string][]*write{"a/1": {{value: "1", version: 1, txn: &transaction{id: "T", puts: []string{"a/1"}}}}, "a/2": {{value: "2", version: 2, txn: &transaction{id: "T", puts: []string{"a/2"}}}}},
			Events{"a/1": {put("1", 1, "T")}, "a/2": {put("2", 2, "T")}}, "two transactions have the id",
		},
		"must have been there": {
			of([]*write{{value: "1", version: 5, ttl: true}, {remove: true, found: present}}), of([]event{put("1", 5, ""), expired, put("2", 7, "")}), "say that the key was absent",
		},
	} {
		prefix := ""
		if name == "beyond the prefix" {
			prefix = "a"
		}
		err := (&History{all: c.writes}).Check(prefix, c.events)
		if got := fmt.Sprint(err); c.want == "" && err != nil || !strings.Contains(got, c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
		if errors.Is(err, ErrMissing) != (c.want == "not received") {
			t.Errorf("%s: %v: wrong decision whether to wait", name, err)
		}
	}
}

func of[T any](list []T) map[string][]T { return map[string][]T{"a": list} }

// TestCheckStored shows that CheckStored finds differences between the last events and the stored keys.
func TestCheckStored(t *testing.T) {
	_, events := exampleHistory()
	truth := map[string]uint64{"w/plain": 9, "w/order": 5}
	for name, c := range map[string]struct {
		change func(stored map[string]uint64)
		ok     bool
	}{
		"the same":              {func(map[string]uint64) {}, true},
		"another version":       {func(s map[string]uint64) { s["w/plain"] = 10 }, false},
		"not stored":            {func(s map[string]uint64) { delete(s, "w/order") }, false},
		"stored though deleted": {func(s map[string]uint64) { s["w/stock"] = 7 }, false},
		"stored though expired": {func(s map[string]uint64) { s["w/brief"] = 14 }, false},
		"no event":              {func(s map[string]uint64) { s["w/silent"] = 1 }, false},
	} {
		stored := maps.Clone(truth)
		c.change(stored)
		if err := CheckStored(events, stored); (err == nil) != c.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestCheckWithLargeValues shows that only the event of a large value may come without the value.
func TestCheckWithLargeValues(t *testing.T) {
	h := &History{}
	h.add("a", &write{value: "1", version: 5, large: true})
	without := of([]event{{kind: client.EventPut, version: 5, large: true}})
	with := of([]event{put("1", 5, "")})
	for name, events := range map[string]Events{"with": with, "without": without} {
		if err := h.Check("", events); err != nil {
			t.Errorf("%s its value: %v", name, err)
		}
	}
	if err := CheckSame("", with, without); err != nil {
		t.Error(err)
	}
	if err := h.Check("", of([]event{{kind: client.EventPut, version: 5}})); err == nil {
		t.Error("an empty value passes for a missing one")
	}
	h.all["a"][0].large = false
	if err := h.Check("", without); err == nil {
		t.Error("a short value may be missing")
	}
}
