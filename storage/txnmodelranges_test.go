package storage_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/command"
)

// The model has no intervals. It knows a few keys, and takes a range for the set of those in it. All bounds are among them, so two
// ranges overlap only if their sets do.

// modelTag is in partition 1 of 2.
const modelTag = "{a}"

// rangeKeys returns the known keys in ascending order: the bounds, and the entries of modelJournal.
func rangeKeys() []string {
	keys := rangeBounds()
	return slices.Insert(keys, slices.Index(keys, modelJournal+"\x00")+1, modelEntries()...)
}

// rangeBounds returns, in ascending order, the keys that are written by name, the next key after each, and some between them.
func rangeBounds() []string {
	keys := []string{modelTag}
	for _, k := range []string{"a", "b", "c", "f", "i"} {
		keys = append(keys, modelTag+k, modelTag+k+"\x00")
	}
	return keys
}

// TestRangeModel is TestTxnModel with ranges.
func TestRangeModel(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		w := newDrawer()
		w.ranges = true
		checkTxnModel(t, w)
	})
}

// busyKind draws mostly prepares, and what happens to their ranges until the decision.
func busyKind(t *rapid.T) command.Kind {
	return rapid.SampledFrom([]command.Kind{
		command.KindPut, command.KindPut, command.KindPut, command.KindPrepare, command.KindPrepare, command.KindPrepare,
		command.KindExpire, command.KindExpire, command.KindCommit, command.KindCommit, command.KindSingle, command.KindAbort,
		command.KindDelete, command.KindPurge, command.KindRefuse,
	}).Draw(t, "busy")
}

func tagged(key []byte) []byte { return append([]byte(modelTag), key...) }

// addRanges moves the keys of p into the tag, and adds ranges where they are valid.
func addRanges(t *rapid.T, p *command.Prepare) {
	p.If = p.If[:min(len(p.If), rapid.IntRange(0, 1).Draw(t, "conditions on keys"))]
	for i := range p.If {
		if p.If[i].Test != command.TestFencingToken {
			p.If[i].Key = tagged(p.If[i].Key)
		}
	}
	if rapid.Bool().Draw(t, "count?") {
		prefix, r := drawRange(t)
		r.Min = rapid.Uint32Range(0, 2).Draw(t, "min")
		r.Max = rapid.SampledFrom([]uint32{r.Min, r.Min + 1, r.Min + 4, command.NoMax}).Draw(t, "max")
		p.If = append(p.If, command.TxnCondition{Index: uint32(len(p.If)), Test: command.TestCount, Key: prefix, Range: r})
	}
	p.Then = withRanges(t, p.Then)
	if p.HasElse {
		p.Else = withRanges(t, p.Else)
	}
}

func withRanges(t *rapid.T, ops []command.TxnOp) []command.TxnOp {
	for i := range ops {
		ops[i].Key = tagged(ops[i].Key)
	}
	return insertRanges(t, ops, rapid.IntRange(0, 3))
}

func insertRanges(t *rapid.T, ops []command.TxnOp, number *rapid.Generator[int]) []command.TxnOp {
	prefix, bounds := drawRange(t)
	for range number.Draw(t, "ranges") {
		if rapid.Bool().Draw(t, "another range?") {
			prefix, bounds = drawRange(t)
		}
		op := command.TxnOp{Kind: command.OpDeleteRange, Key: prefix, Range: new(*bounds)}
		op.Range.Limit = rapid.Uint32Range(0, 2).Draw(t, "limit")
		if rapid.Bool().Draw(t, "list?") {
			op.Kind, op.Range.Limit, op.Range.KeysOnly = command.OpList, max(op.Range.Limit, 1), rapid.Bool().Draw(t, "keys only?")
		}
		more := slices.Insert(slices.Clone(ops), rapid.IntRange(0, len(ops)).Draw(t, "at"), op)
		if (&command.Prepare{Then: more}).CheckRanges() == nil {
			ops = more
		}
	}
	for i := range ops {
		ops[i].Index = uint32(i)
	}
	return ops
}

func drawRange(t *rapid.T) (prefix []byte, r *command.Range) {
	bound := rapid.SampledFrom(append(make([]string, 8), rangeBounds()...))
	prefix = tagged([]byte(rapid.SampledFrom([]string{"", "", "", "", "c"}).Draw(t, "prefix")))
	return prefix, &command.Range{Start: []byte(bound.Draw(t, "start")), End: []byte(bound.Draw(t, "end"))}
}

// keysOf returns the known keys in a range, whether they exist or not.
func keysOf(prefix []byte, r *command.Range) []string {
	return slices.DeleteFunc(rangeKeys(), func(k string) bool {
		return !strings.HasPrefix(k, string(prefix)) || k < string(r.Start) || len(r.End) > 0 && k >= string(r.End)
	})
}

// walk returns the first limit keys that exist in a range, and all keys that it has passed to find them.
func (m *participant) walk(prefix []byte, r *command.Range, limit uint32) (found, passed []string) {
	for _, k := range keysOf(prefix, r) {
		if len(found) == int(limit) {
			break
		}
		passed = append(passed, k)
		if _, exists := m.items[k]; exists {
			found = append(found, k)
		}
	}
	return found, passed
}

func countLimit(r *command.Range) uint32 {
	if r.Max == command.NoMax {
		return r.Min
	}
	return r.Max + 1
}

func opLimit(r *command.Range) uint32 {
	if r.Limit == 0 {
		return command.MaxRangeKeys
	}
	return r.Limit
}

// count evaluates a condition. It holds by all keys of the range, not by those that were counted.
func (m *participant) count(c command.TxnCondition) command.ConditionResult {
	all, _ := m.walk(c.Key, c.Range, command.MaxRangeKeys)
	n := uint32(len(all))
	return command.ConditionResult{
		Index: c.Index, Holds: n >= c.Range.Min && n <= c.Range.Max, Version: command.Version(min(n, countLimit(c.Range))),
	}
}

func (m *participant) execRange(op command.TxnOp, b *modelBranch) command.OpResult {
	res := command.OpResult{Index: op.Index, Kind: op.Kind, Key: op.Key}
	found, _ := m.walk(op.Key, op.Range, opLimit(op.Range))
	for _, k := range found {
		it := command.ListedItem{Key: []byte(k), Version: m.items[k].Version}
		switch {
		case op.Kind == command.OpDeleteRange:
			b.items[k] = nil
			res.Deleted++
			continue
		case !op.Range.KeysOnly:
			it.Value = append([]byte{}, m.items[k].Value...)
		}
		res.Items = append(res.Items, it)
	}
	return res
}

// heldLocks returns what a YES with this vote holds: its keys, and of its ranges what it has read (T3).
func (m *participant) heldLocks(p *command.Prepare, v *command.Vote) map[lockName]bool {
	locks := locksOfKeys(p)
	for _, c := range p.If {
		if c.Range != nil {
			_, passed := m.walk(c.Key, c.Range, countLimit(c.Range))
			lockAll(locks, passed, false)
		}
	}
	for i, ops := range [][]command.TxnOp{p.Then, p.Else} {
		failed := []*command.FailedOp{v.Then.Failed, v.Else.Failed}[i]
		for _, op := range ops {
			if op.Kind.OnRange() && (failed == nil || op.Index <= failed.Index) {
				_, passed := m.walk(op.Key, op.Range, opLimit(op.Range))
				lockAll(locks, passed, op.Kind == command.OpDeleteRange)
			}
		}
	}
	return locks
}

// wantedLocks returns what a prepare must find free: its keys, and its whole ranges.
func wantedLocks(p *command.Prepare) map[lockName]bool {
	locks := locksOfKeys(p)
	for _, c := range p.If {
		if c.Range != nil {
			lockAll(locks, keysOf(c.Key, c.Range), false)
		}
	}
	for _, op := range slices.Concat(p.Then, p.Else) {
		if op.Range != nil {
			lockAll(locks, keysOf(op.Key, op.Range), op.Kind != command.OpList)
		}
	}
	return locks
}

func lockAll(locks map[lockName]bool, keys []string, exclusive bool) {
	for _, k := range keys {
		n := lockName{command.ItemSpace, k}
		locks[n] = locks[n] || exclusive
	}
}

// compareRanges checks that no prepared transaction has a phantom: its whole request still gives the vote that it gave. It also
// checks what readers must wait for.
func (m *participant) compareRanges(t *rapid.T, r *replica) {
	for id, x := range m.txns {
		if x.state != command.TxnYes {
			continue
		}
		if now, _, _ := m.evaluate(x.part, x.version); !slices.Equal(renderVote(now), x.voted) {
			t.Fatalf("%v has voted %v, and would now vote %v", id, x.voted, renderVote(now))
		}
	}
	locks := r.p.Locks()
	for _, k := range rangeKeys() {
		key, next := []byte(k), []byte(k+"\x00")
		want := len(m.holders(command.ItemSpace, k, false, command.TxnID{})) > 0
		_, get := locks.ExclusiveHolder(key)
		listing := len(locks.ExclusiveKeys(key, next))+len(locks.ExclusiveRanges(key, next)) > 0
		if filter := r.p.LockFilter().MayContain(key); get != want || listing != want || want && !filter {
			t.Fatalf("%q is locked exclusively: %t; for a GET %t, a listing %t, the filter %t", k, want, get, listing, filter)
		}
	}
}

func renderRangeResult(r *command.OpResult) string {
	if r.Kind == command.OpDeleteRange {
		return fmt.Sprintf(" deleted=%d", r.Deleted)
	}
	var items []string
	for _, it := range r.Items {
		value := ""
		if it.Value != nil {
			value = fmt.Sprintf("=%.20s", it.Value)
		}
		items = append(items, fmt.Sprintf("%s%s@%d", it.Key, value, it.Version))
	}
	return fmt.Sprint(" ", items)
}

// parseRange reads the options [start=K] [end=K] [min=N] [max=N] [limit=N] [keys-only] of a script.
func parseRange(t *testing.T, options []string) *command.Range {
	r := new(command.Range)
	for _, o := range options {
		switch name, value, _ := strings.Cut(o, "="); name {
		case "count":
			r.Max = command.NoMax
		case "start":
			r.Start = []byte(value)
		case "end":
			r.End = []byte(value)
		case "min":
			r.Min = uint32(mustInt(t, value))
		case "max":
			r.Max = uint32(mustInt(t, value))
		case "limit":
			r.Limit = uint32(mustInt(t, value))
		case "keys-only":
			r.KeysOnly = true
		}
	}
	return r
}
