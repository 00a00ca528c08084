package command_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

func TestSpanHasTheKeysOfItsRange(t *testing.T) {
	text := rapid.SliceOfN(rapid.SampledFrom([]byte{0, 'a', '}', '~', 0xff}), 0, 3)
	key := func(t *rapid.T, name string) []byte {
		return append([]byte(rapid.SampledFrom([]string{"{t}", "{t}", "{t}", "{t", ""}).Draw(t, name)), text.Draw(t, name)...)
	}
	seed.Check(t, func(t *rapid.T) {
		prefix, r := append([]byte("{t}"), text.Draw(t, "prefix")...), command.Range{Start: key(t, "start"), End: key(t, "end")}
		span := r.Span(prefix)
		for _, k := range []string{string(key(t, "key")), string(prefix), string(prefix) + "\xff\xff", string(r.Start), string(r.End)} {
			want := strings.HasPrefix(k, string(prefix)) && k >= string(r.Start) && (len(r.End) == 0 || k < string(r.End))
			one := command.Span{Start: []byte(k), End: []byte(k + "\x00")}
			if span.Contains([]byte(k)) != want || span.Overlaps(one) != want || one.Overlaps(span) != want {
				t.Fatalf("%q has %q: want %t", span, k, want)
			}
		}
		if all := (command.Span{End: []byte("\xff\xff\xff\xff")}); all.Overlaps(span) == span.Empty() {
			t.Fatalf("%q overlaps all keys: %t", span, span.Empty())
		}
	})
}

func TestCheckRanges(t *testing.T) {
	count := func(r command.Range) command.Prepare {
		return command.Prepare{If: []command.TxnCondition{{Test: command.TestCount, Key: []byte("{t}"), Range: &r}}}
	}
	then := func(ops ...command.TxnOp) command.Prepare { return command.Prepare{Then: ops} }
	op := func(k command.OpKind, key string) command.TxnOp { return command.TxnOp{Kind: k, Key: []byte(key)} }
	on := func(k command.OpKind, prefix string, r command.Range) command.TxnOp {
		return command.TxnOp{Kind: k, Key: []byte(prefix), Range: &r}
	}
	list := func(prefix string) command.TxnOp { return on(command.OpList, prefix, command.Range{Limit: 1000}) }
	remove := on(command.OpDeleteRange, "{t}a", command.Range{Limit: 1})
	long := make([]byte, command.MaxBoundBytes+1)
	for name, c := range map[string]struct {
		p    command.Prepare
		want string // where, "many", or empty if it is valid
	}{
		"the largest count":         {count(command.Range{Min: 1000, Max: 1000, Start: long[1:], End: long[1:]}), ""},
		"no max":                    {count(command.Range{Min: 1, Max: command.NoMax}), ""},
		"min too large":             {count(command.Range{Min: 1001, Max: command.NoMax}), "/if/0/count"},
		"max too large":             {count(command.Range{Max: 1001}), "/if/0/count"},
		"min above max":             {count(command.Range{Min: 2, Max: 1}), "/if/0/count"},
		"long start":                {count(command.Range{Start: long}), "/if/0/start"},
		"long end":                  {count(command.Range{End: long}), "/if/0/end"},
		"no tag":                    {then(list("t/")), "/then/0/prefix"},
		"open tag":                  {then(list("{t")), "/then/0/prefix"},
		"empty tag":                 {then(list("{}{t}")), "/then/0/prefix"},
		"text before the tag":       {then(list("a}{t}")), ""},
		"the tag only in bounds":    {then(on(command.OpDeleteRange, "", command.Range{Start: []byte("a{a}"), End: []byte("ba{a}")})), "/then/0/prefix"},
		"list without limit":        {then(on(command.OpList, "{t}", command.Range{})), "/then/0/limit"},
		"limit too large":           {then(on(command.OpDeleteRange, "{t}", command.Range{Limit: 1001})), "/then/0/limit"},
		"pop, and put again":        {then(list("{t}a"), remove, op(command.OpPut, "{t}a1")), ""},
		"after a get":               {then(op(command.OpGet, "{t}a1"), remove), ""},
		"after a put":               {then(op(command.OpPut, "{t}a1"), remove), "/then/1/prefix"},
		"after a put beside it":     {then(op(command.OpPut, "{t}b"), remove), ""},
		"after a deleted range":     {then(remove, list("{t}")), "/then/1/prefix"},
		"after another range":       {then(remove, list("{t}b")), ""},
		"a write of the other one":  {command.Prepare{Then: []command.TxnOp{remove}, HasElse: true, Else: []command.TxnOp{remove}}, ""},
		"after a touch in else":     {command.Prepare{HasElse: true, Else: []command.TxnOp{op(command.OpTouch, "{t}a"), remove}}, "/else/1/prefix"},
		"16 ranges":                 {then(slices.Repeat([]command.TxnOp{list("{t}")}, 16)...), ""},
		"17 ranges":                 {then(slices.Repeat([]command.TxnOp{list("{t}")}, 17)...), "many"},
		"128 appends and 16 ranges": {then(slices.Concat(slices.Repeat([]command.TxnOp{list("{u}")}, 16), appends(128))...), ""},
		"129 appends":               {command.Prepare{Then: appends(64), HasElse: true, Else: appends(65)}, "many"},
		"list without a range":      {then(op(command.OpList, "{t}")), "/then/0/prefix"},
		"get with a range":          {then(on(command.OpGet, "{t}", command.Range{})), "/then/0/prefix"},
	} {
		err, got := c.p.CheckRanges(), ""
		if bad, ok := errors.AsType[*command.RangeError](err); ok {
			got = bad.Where()
		} else if errors.Is(err, command.ErrTooManyRanges) {
			got = "many"
		}
		c.p.Protocol, c.p.Participants, c.p.Partitions = command.OnePhase, []ring.PartitionID{0}, 1
		cmd := command.Command{Kind: command.KindSingle, Txn: &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, Attempt: 1, Prepare: &c.p}}
		if got != c.want || cmd.Valid() != (c.want == "") {
			t.Errorf("%s: %v, valid %t, want %q", name, err, cmd.Valid(), c.want)
		}
	}
}

// FuzzRanges checks that commands and votes with ranges have one encoding, and that no range of a valid command leaves its
// partition or is missed by Inspect.
func FuzzRanges(f *testing.F) {
	prefix := []byte("{t}")
	f.Add(command.TxnCommand(command.KindSingle, &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, Attempt: 1, Prepare: &command.Prepare{
		Protocol: command.OnePhase, Participants: []ring.PartitionID{0}, Partitions: 1, ListBytes: 9,
		If: []command.TxnCondition{{Test: command.TestCount, Key: prefix, Range: &command.Range{Start: []byte("{t}a"), Max: 3}}},
		Then: []command.TxnOp{
			{Kind: command.OpList, Key: prefix, Range: &command.Range{Limit: 1, KeysOnly: true}},
			{Kind: command.OpDeleteRange, Key: prefix, Range: &command.Range{End: []byte("{t}b")}},
		},
	}}))
	f.Add(command.AppendVote(nil, &command.Vote{Then: command.BranchVote{Results: []command.OpResult{
		{Kind: command.OpList, Key: prefix, Items: []command.ListedItem{{Key: prefix, Value: []byte{}, Version: 1}, {Key: prefix, Version: 2}}},
		{Kind: command.OpDeleteRange, Key: prefix, Deleted: 2},
	}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if v, err := command.DecodeVote(b); err == nil && !bytes.Equal(command.AppendVote(nil, v), b) {
			t.Fatalf("%x is a second encoding of %+v", b, v)
		}
		locks := command.RangeLocksOf(b)
		c, err := command.Decode(b)
		if err != nil {
			return
		}
		if !bytes.Equal(command.Append(nil, &c), b) {
			t.Fatalf("%x is a second encoding of %+v", b, c)
		}
		var prefixes [][]byte
		_, err = command.Inspect(b, func(space command.LockSpace, key []byte, _ bool) {
			if space == command.RangeSpace {
				prefixes = append(prefixes, key)
			}
		})
		if err != nil || len(prefixes) != len(locks) {
			t.Fatalf("Inspect finds %q for %d ranges: %v", prefixes, len(locks), err)
		}
		for i, l := range locks {
			if c.Valid() && !l.Empty() && (!ring.HasTag(prefixes[i]) || !bytes.HasPrefix(l.Start, prefixes[i])) {
				t.Fatalf("the range of %q is %q", prefixes[i], l.Span)
			}
		}
	})
}

func appends(n int) []command.TxnOp {
	key := []byte("{t}")
	return slices.Repeat([]command.TxnOp{{Kind: command.OpAppend, Key: key, Range: command.JournalRange(key), Edit: &command.Edit{}}}, n)
}

// Older builds skip a command with more than 16 appends and ranges together.
func TestLevelOfManyAppends(t *testing.T) {
	count := []command.TxnCondition{{Test: command.TestCount, Key: []byte("{u}"), Range: &command.Range{}}}
	for name, c := range map[string]struct {
		p    command.Prepare
		want feature.Level
	}{
		"16 appends":             {command.Prepare{Then: appends(16)}, feature.Ledgers},
		"15 appends and a count": {command.Prepare{If: count, Then: appends(15)}, feature.Ledgers},
		"16 appends and a count": {command.Prepare{If: count, Then: appends(16)}, feature.ManyAppends},
		"17 in two branches":     {command.Prepare{Then: appends(9), HasElse: true, Else: appends(8)}, feature.ManyAppends},
	} {
		if got := c.p.Level(); got != c.want {
			t.Errorf("%s: level %d, want %d", name, got, c.want)
		}
	}
}
