package txn_test

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

func anyOutcome(t *rapid.T) *txn.Outcome {
	o := &txn.Outcome{
		ID:       rapid.StringN(0, 40, 60).Draw(t, "id"),
		Decision: command.Decision(rapid.IntRange(1, 3).Draw(t, "decision")),
		Protocol: command.Protocol(rapid.IntRange(1, 4).Draw(t, "protocol")),
		Attempts: rapid.Uint32().Draw(t, "attempts"),
	}
	for range rapid.IntRange(0, 4).Draw(t, "participants") {
		o.Participants = append(o.Participants, ring.PartitionID(rapid.Uint16().Draw(t, "p")))
	}
	for range rapid.IntRange(0, 4).Draw(t, "results") {
		r := command.OpResult{
			Index:   rapid.Uint32().Draw(t, "index"),
			Kind:    command.OpKind(rapid.IntRange(1, int(command.OpGuardedPatch)).Draw(t, "kind")),
			Exists:  rapid.Bool().Draw(t, "exists"),
			Version: command.Version(rapid.Uint64().Draw(t, "version")),
		}
		if v := rapid.SliceOfN(rapid.Byte(), 0, 20).Draw(t, "value"); len(v) > 0 {
			r.Value = v
		}
		switch r.Kind {
		case command.OpDeleteRange:
			r.Deleted = rapid.Uint32().Draw(t, "deleted")
		case command.OpList:
			for i := range rapid.IntRange(0, 3).Draw(t, "items") {
				value := rapid.SampledFrom([][]byte{nil, {}, []byte("v")}).Draw(t, "listed")
				r.Items = append(r.Items, command.ListedItem{Key: []byte{byte(i)}, Value: value, Version: r.Version + 1})
			}
		}
		o.Results = append(o.Results, r)
	}
	for range rapid.IntRange(0, 4).Draw(t, "failures") {
		f := txn.Failure{
			In:      txn.Section(rapid.IntRange(1, 3).Draw(t, "in")),
			Index:   rapid.Uint32().Draw(t, "index"),
			Version: command.Version(rapid.Uint64().Draw(t, "version")),
			Op:      command.OpFailure(rapid.IntRange(0, int(command.OpReplacesArray)).Draw(t, "op")),
		}
		if f.Op == command.OpReplacesArray {
			f.Member = rapid.Uint32().Draw(t, "member")
		}
		o.Failed = append(o.Failed, f)
	}
	return o
}

func TestOutcomesComeBack(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		o := anyOutcome(t)
		b := txn.AppendOutcome([]byte("before"), o)
		got, err := txn.DecodeOutcome(b[len("before"):])
		if err != nil || !reflect.DeepEqual(got, o) {
			t.Fatalf("%+v comes back as %+v, %v", o, got, err)
		}
	})
}

// TestLongOutcomesLoseTheirResults checks the limit of a stored outcome.
func TestLongOutcomesLoseTheirResults(t *testing.T) {
	result := command.OpResult{Kind: command.OpGet, Exists: true, Version: 3}
	o := &txn.Outcome{ID: "T", Decision: command.DecideThen, Protocol: command.Auto, Attempts: 1}
	for _, c := range []struct {
		bytes     int
		truncated bool
	}{{txn.MaxResponseBytes - 100, false}, {txn.MaxResponseBytes, true}} {
		result.Value = make([]byte, c.bytes)
		o.Results = []command.OpResult{result}
		b := txn.AppendOutcome(nil, o)
		got, err := txn.DecodeOutcome(b)
		if err != nil || got.Truncated != c.truncated || len(b) > txn.MaxResponseBytes || len(b) > command.MaxResponseBytes {
			t.Errorf("%d bytes: truncated %t, %d bytes, %v", c.bytes, got.Truncated, len(b), err)
		}
		if got.Decision != o.Decision || got.ID != o.ID || c.truncated != (len(got.Results) == 0) {
			t.Errorf("%d bytes: %+v", c.bytes, got)
		}
	}
}

// ledgerOutcomes returns outcomes with the results and failures of feature level 14, by their encoding.
func ledgerOutcomes() map[string]*txn.Outcome {
	return map[string]*txn.Outcome{
		"\x01\x00\x01\x02\x01\x01T\x00\x03" + "\x0a\x01\x00\x07\x0242" + "\x0b\x01\x01\x07\x00" + "\x0c\x01\x02\x07\x02-1" + "\x00": {
			ID: "T", Decision: command.DecideThen, Protocol: command.Auto, Attempts: 1,
			Results: []command.OpResult{
				{Index: 0, Kind: command.OpAppend, Exists: true, Version: 7, Value: []byte("42")},
				{Index: 1, Kind: command.OpPatch, Exists: true, Version: 7},
				{Index: 2, Kind: command.OpAddField, Exists: true, Version: 7, Value: []byte("-1")},
			},
		},
		"\x01\x00\x03\x02\x01\x01T\x00\x00\x03" + "\x02\x06\x00\x09" + "\x02\x07\x01\x09" + "\x03\x08\x02\x09": {
			ID: "T", Decision: command.DecideNothing, Protocol: command.Auto, Attempts: 1,
			Failed: []txn.Failure{
				{In: txn.InThen, Op: command.OpExists, Index: 0, Version: 9},
				{In: txn.InThen, Op: command.OpNotJSON, Index: 1, Version: 9},
				{In: txn.InElse, Op: command.OpTooLarge, Index: 2, Version: 9},
			},
		},
	}
}

// The record of an idempotency key stores an outcome, so these bytes must never change.
func TestLedgerOutcomesKeepTheirBytes(t *testing.T) {
	for want, o := range ledgerOutcomes() {
		if got := txn.AppendOutcome(nil, o); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got, err := txn.DecodeOutcome([]byte(want)); err != nil || !reflect.DeepEqual(got, o) {
			t.Errorf("%q: got %+v, %v", want, got, err)
		}
	}
}

func FuzzDecodeOutcome(f *testing.F) {
	o := &txn.Outcome{ID: "T", Decision: command.DecideThen, Protocol: command.Auto, Attempts: 1}
	f.Add(txn.AppendOutcome(nil, o))
	o.Participants = []ring.PartitionID{1, 4}
	o.Results = []command.OpResult{{Index: 1, Kind: command.OpGet, Exists: true, Value: []byte("v"), Version: 300}}
	f.Add(txn.AppendOutcome(nil, o))
	o.Results = []command.OpResult{
		{Kind: command.OpList, Items: []command.ListedItem{{Key: []byte("{a}"), Value: []byte("v"), Version: 1}}},
		{Index: 1, Kind: command.OpDeleteRange, Deleted: 1},
	}
	f.Add(txn.AppendOutcome(nil, o))
	o.Decision, o.Results, o.Failed = command.DecideNothing, nil, []txn.Failure{{In: txn.InIf, Index: 2, Version: 18}}
	f.Add(txn.AppendOutcome(nil, o))
	for _, o := range ledgerOutcomes() {
		f.Add(txn.AppendOutcome(nil, o))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		o, err := txn.DecodeOutcome(b)
		switch {
		case err != nil && !errors.Is(err, txn.ErrMalformed):
			t.Fatal(err)
		case err == nil && !bytes.Equal(txn.AppendOutcome(nil, o), b):
			t.Fatalf("%x is a second encoding of %+v", b, o)
		}
	})
}
