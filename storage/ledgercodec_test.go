package storage_test

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Logs, YES records and backups store the encodings of feature level 14, so the bytes in this file must never change.

// ledgerPrepare returns a valid single with each condition and operation of that level.
func ledgerPrepare() *command.Prepare {
	journal, doc, field := []byte("{a}j"), []byte("k"), []byte("/n")
	members := []command.EditMember{{Name: []byte("b"), Key: []byte("{a}")}, {Name: []byte("at"), Value: []byte(`"t"`)}}
	return &command.Prepare{
		Protocol: command.OnePhase, Participants: []ring.PartitionID{1}, Partitions: 2,
		If: []command.TxnCondition{
			{Index: 0, Test: command.TestBounds, Key: doc, Max: new(int64(2))},
			{Index: 1, Test: command.TestBounds, Key: []byte("a"), Field: field, Min: new(int64(-1)), Max: new(int64(1))},
			{Index: 2, Test: command.TestFieldEquals, Key: doc, Field: field, Value: []byte("true")},
			{Index: 3, Test: command.TestFieldExists, Key: doc, Field: field},
			{Index: 4, Test: command.TestFieldAbsent, Key: doc, Field: field},
		},
		Then: []command.TxnOp{
			{
				Index: 0, Kind: command.OpAppend, Key: journal, Value: []byte("{}"), TTL: 5, ContentType: []byte("a/b"),
				Range: command.JournalRange(journal), Edit: &command.Edit{MaxBytes: 128, Members: members},
			},
			{Index: 1, Kind: command.OpPatch, Key: doc, Value: []byte("{}"), Edit: &command.Edit{MaxBytes: 100}},
			{Index: 2, Kind: command.OpAddField, Key: doc, By: -2, Min: new(int64(3)), Edit: &command.Edit{MaxBytes: 100, Field: field}},
		},
	}
}

// ledgerPrepareBytes returns the encoding of the conditions and operations of ledgerPrepare, with the encoded number of its append.
func ledgerPrepareBytes(number string) []byte {
	return []byte("\x05" +
		"\x00\x09\x01k" + "\x00\x02\x04" +
		"\x01\x09\x01a" + "\x02/n\x03\x01\x02" +
		"\x02\x0a\x01k" + "\x02/n\x04true" +
		"\x03\x0b\x01k" + "\x02/n" +
		"\x04\x0c\x01k" + "\x02/n" +
		"\x03" +
		"\x00\x0a\x04{a}j" + "\x05\x05\x03a/b\x02{}" + "\x80\x01" + number + "\x00\x02" + "\x01b\x03{a}\x00" + "\x02at\x00\x03\"t\"" +
		"\x01\x0b\x01k" + "\x02{}" + "\x64\x00\x00\x00" +
		"\x02\x0c\x01k" + "\x01\x03\x06" + "\x64\x00\x02/n\x00")
}

func TestLedgerPreparesKeepTheirBytes(t *testing.T) {
	// In a request, in a YES, and in a YES whose append has taken no number.
	for number, encoded := range map[int64]string{0: "\x00", 42: "\x54", -1: "\x01"} {
		p := ledgerPrepare()
		if number != 0 {
			p.Then[0].Range, p.Then[0].Edit.Number = nil, number
		}
		b := command.AppendPrepare(nil, p)
		if want := ledgerPrepareBytes(encoded); !bytes.HasSuffix(b, want) {
			t.Errorf("number %d: %q does not end with %q", number, b, want)
		}
		if got, err := command.DecodePrepare(b); err != nil || !reflect.DeepEqual(got, p) {
			t.Errorf("number %d: got %+v, %v", number, got, err)
		}
		// A command with a number would take no range, and so pass lock queues and freezes.
		c := command.Command{Kind: command.KindSingle, Txn: &command.Txn{
			ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, Attempt: 1, Primary: 1, Prepare: p,
		}}
		if c.Valid() != (number == 0) {
			t.Errorf("number %d: valid: %t", number, c.Valid())
		}
	}
}

func ledgerVote() *command.Vote {
	key := []byte("k")
	return &command.Vote{
		HasElse: true,
		Then: command.BranchVote{Results: []command.OpResult{
			{Index: 0, Kind: command.OpAppend, Key: key, Exists: true, Version: 7, Value: []byte("42")},
			{Index: 1, Kind: command.OpPatch, Key: key, Exists: true, Version: 7},
			{Index: 2, Kind: command.OpAddField, Key: key, Exists: true, Version: 7, Value: []byte("-1")},
		}},
		Else: command.BranchVote{Failed: &command.FailedOp{Index: 1, Key: key, Failure: command.OpTooLarge, Version: 6}},
	}
}

func TestLedgerVotesKeepTheirBytes(t *testing.T) {
	const results = "\x01\x00" + "\x00\x03" + "\x00\x0a\x01\x07\x01k\x0242" + "\x01\x0b\x01\x07\x01k" + "\x02\x0c\x01\x07\x01k\x02-1"
	failures := map[command.OpFailure]string{command.OpExists: "\x06", command.OpNotJSON: "\x07", command.OpTooLarge: "\x08"}
	for failure, encoded := range failures {
		v, want := ledgerVote(), results+"\x01\x01"+encoded+"\x06\x01k\x00"
		v.Else.Failed.Failure = failure
		if got := command.AppendVote(nil, v); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got, err := command.DecodeVote([]byte(want)); err != nil || !reflect.DeepEqual(got, v) {
			t.Errorf("%q: got %+v, %v", want, got, err)
		}
	}
}

func TestVoteOnAGuardedPatchKeepsItsBytes(t *testing.T) {
	const want = "\x01\x00" + "\x00\x01" + "\x00\x0d\x01\x07\x01k" + "\x01\x01\x09\x06\x01k\x05\x00"
	key := []byte("k")
	v := &command.Vote{
		HasElse: true,
		Then:    command.BranchVote{Results: []command.OpResult{{Kind: command.OpGuardedPatch, Key: key, Exists: true, Version: 7}}},
		Else:    command.BranchVote{Failed: &command.FailedOp{Index: 1, Key: key, Failure: command.OpReplacesArray, Version: 6, Member: 5}},
	}
	if got := command.AppendVote(nil, v); string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, err := command.DecodeVote([]byte(want)); err != nil || !reflect.DeepEqual(got, v) {
		t.Errorf("got %+v, %v", got, err)
	}
}
