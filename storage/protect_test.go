package storage_test

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// TestProtectionModel has the rules. These tests have what it does not reach.

func protectedTxn(k command.Kind, seq uint64, ops ...command.TxnOp) *command.Command {
	c := rangeTxn(k, seq, ops...)
	c.Level, c.Txn.Prepare.Protects = feature.ProtectedKeys, true
	return c
}

func (r *replica) putProtected(key, value string) {
	r.apply(&command.Command{Kind: command.KindPut, Level: feature.ProtectedKeys, Key: []byte(key), Value: []byte(value)})
}

func failureOf(reply *command.TxnReply) command.OpFailure {
	if reply.Vote.Then.Failed == nil {
		return 0
	}
	return reply.Vote.Then.Failed.Failure
}

// The last entry is not locked after the vote. So it can come or go before a restart, after which the commit evaluates the append again.
func TestVoteKeepsWhetherANumberIsACounter(t *testing.T) {
	const last = journalKey + "/0000000000000000041"
	for _, hasLast := range []bool{true, false} {
		r := newReplica(t, 0)
		r.putProtected(journalKey, "41")
		change := &command.Command{Kind: command.KindPut, Level: feature.ProtectedKeys, Key: []byte(last)}
		if hasLast {
			r.apply(change)
			change.Kind = command.KindDelete
		}
		prepare := protectedTxn(command.KindPrepare, 1, appendOp())
		voted := r.apply(prepare).Txn
		if res := r.apply(change); res.Status == command.StatusBlocked || (failureOf(voted) == 0) != hasLast {
			t.Fatalf("last entry %t: has voted %s, and the change is %v", hasLast, renderReply(voted), res.Status)
		}
		r.open()
		if again := r.finish(prepare); renderReply(again) != renderReply(voted) {
			t.Errorf("last entry %t: has voted %s, and then %s", hasLast, renderReply(voted), renderReply(again))
		}
		r.wantValue(journalKey, []byte(map[bool]string{true: "42", false: "41"}[hasLast]))
	}
}

// A restore keeps versions, so a low one does not show that its key was written below the level.
func TestRestoredNumberIsNoCounter(t *testing.T) {
	for level, want := range map[feature.Level]command.OpFailure{feature.Restores: 0, feature.ProtectedKeys: command.OpNoJournal} {
		r := newReplica(t, 0)
		r.putValue("k", nil)
		r.apply(&command.Command{Kind: command.KindDelete, Level: level, Key: []byte("k")})
		balance := command.AppendRestoredItem(nil, &command.RestoredItem{Key: []byte(journalKey), Value: []byte("500"), Version: 1})
		for _, step := range []command.Restore{
			{Step: command.RestoreBegin, ID: 1}, {Step: command.RestoreLoad, ID: 1, Records: balance}, {Step: command.RestoreFinish, ID: 1},
		} {
			if res := r.apply(&command.Command{Kind: command.KindRestore, Level: level, Restore: &step}); res.Status != command.StatusRestored {
				t.Fatalf("step %d: %v", step.Step, res.Status)
			}
		}
		if got := failureOf(r.finish(protectedTxn(command.KindSingle, 1, appendOp()))); got != want {
			t.Errorf("restored at level %d: the append fails with %d, want %d", level, got, want)
		}
	}
}

// A partition remembers the keys of a span with long values, and takes them from memory afterwards.
func TestRememberedRangeKnowsProtectedKeys(t *testing.T) {
	r := newReplica(t, 0)
	r.fill("{t}", 20, make([]byte, 30<<10), 0)
	r.finish(protectedTxn(command.KindSingle, 1, appendOp()))
	all := onRange(command.OpDeleteRange, "{t}", command.Range{})
	wantFailure := func(seq uint64, want command.OpFailure) {
		t.Helper()
		if got := failureOf(r.finish(protectedTxn(command.KindSingle, seq, all))); got != want {
			t.Fatalf("transaction %d fails with %d, want %d", seq, got, want)
		}
	}
	wantFailure(2, command.OpOnCounter)
	wantFailure(3, command.OpOnCounter)
	r.finish(protectedTxn(command.KindSingle, 4, command.TxnOp{Kind: command.OpPut, Key: []byte(journalKey), ContentType: []byte(groupType), Managed: true}))
	wantFailure(5, command.OpOnGroupKey)
	r.finish(protectedTxn(command.KindSingle, 6, command.TxnOp{Kind: command.OpPut, Key: []byte(journalKey), Managed: true}))
	wantFailure(7, 0)
}

// The engine caches the first bytes of items, so that a put need not read the old value.
func TestHeadSufficesUnlessTheKeyMayBeProtected(t *testing.T) {
	for contentType, suffices := range map[string]bool{
		"": true, "application/json": true, "application/octet-stream": true, "application/json; charset=utf-8": true,
		"application/x-www-form-urlencoded": true, "application/vnd.ringkv.zset": true, "text/html; charset=iso-8859-1": true,
		counterOf: false, counterOf + "0": false, positionType: false, groupType: false,
	} {
		for _, it := range []layout.Item{{Version: 1}, {Version: 1 << 27, ExpiresAt: 1 << 34}, {Version: 1 << 52, ExpiresAt: 1 << 52}} {
			it.ContentType, it.Inline = []byte(contentType), make([]byte, 100)
			b := layout.AppendItem(nil, &it)
			_, ok := layout.DecodeItemHead(b[:engine.HeadBytes], len(b)-engine.HeadBytes)
			if hasRoom := it.Version < 1<<52; ok && !suffices || !ok && suffices && hasRoom {
				t.Errorf("%q at version %d: the head suffices: %t", contentType, it.Version, ok)
			}
		}
	}
}

// protectedPrepare returns a valid single with all that feature.ProtectedKeys adds.
func protectedPrepare() *command.Prepare {
	journal := []byte("{a}j")
	return &command.Prepare{
		Protocol: command.OnePhase, Participants: []ring.PartitionID{1}, Partitions: 2, Protects: true,
		If: []command.TxnCondition{{Test: command.TestContentType, Key: []byte("k"), Value: []byte("a/b")}},
		Then: []command.TxnOp{
			{
				Kind: command.OpAppend, Key: journal, Value: []byte("v"), Range: command.JournalRange(journal),
				Edit: &command.Edit{MaxBytes: 9, Journal: 0x0102030405060708, AppendOnly: true},
			},
			{Index: 1, Kind: command.OpDelete, Key: []byte("k"), Managed: true},
		},
	}
}

// Logs and YES records store these bytes, so they must never change.
func TestProtectedPreparesKeepTheirBytes(t *testing.T) {
	for number, encoded := range map[int64]string{0: "\x00", command.NoJournal: "\x03"} {
		p := protectedPrepare()
		if number != 0 {
			p.Then[0].Range, p.Then[0].Edit.Number = nil, number
		}
		want := "\x00\x80\x01" + "\x00\x02\x01\x01" + "\x01" + "\x00\x0d\x01k\x03a/b" + "\x02" +
			"\x00\x4a\x04{a}j" + "\x00\x01v" + "\x09" + encoded + "\x00\x00" + "\x01\x02\x03\x04\x05\x06\x07\x08\x01" + "\x01\x83\x01k"
		if got := command.AppendPrepare(nil, p); string(got) != want {
			t.Errorf("number %d: got %q, want %q", number, got, want)
		}
		if got, err := command.DecodePrepare([]byte(want)); err != nil || !reflect.DeepEqual(got, p) {
			t.Errorf("number %d: got %+v, %v", number, got, err)
		}
	}
}

func TestRefusalsKeepTheirBytes(t *testing.T) {
	for failure, encoded := range map[command.OpFailure]string{
		command.OpOnCounter: "\x0a", command.OpOnGroupKey: "\x0b", command.OpProtectedType: "\x0c", command.OpNoJournal: "\x0d",
	} {
		v := &command.Vote{Then: command.BranchVote{Failed: &command.FailedOp{Index: 1, Key: []byte("k"), Failure: failure, Version: 6}}}
		want := "\x00\x00" + "\x01\x01" + encoded + "\x06\x01k\x00" + "\x00\x00"
		if got, err := command.DecodeVote([]byte(want)); err != nil || !reflect.DeepEqual(got, v) || string(command.AppendVote(nil, v)) != want {
			t.Errorf("%q: got %+v, %v", want, got, err)
		}
		res := command.Result{Status: command.StatusProtected, Version: command.Version(failure)}
		want = "\x01\x12" + encoded + "\x00"
		if got, err := command.DecodeResult([]byte(want)); err != nil || got != res || string(command.AppendResult(nil, res)) != want {
			t.Errorf("%q: got %+v, %v", want, got, err)
		}
	}
}

func TestProtectChangesOnlyWrites(t *testing.T) {
	others := []command.Command{{Kind: command.KindPut, Key: []byte("k")}, {Kind: command.KindDelete, Key: []byte("k")}, {Kind: command.KindExpire}}
	for _, c := range append(txnCommands(), others...) {
		got := command.Append(nil, &c)
		command.Protect(got)
		if c.Kind == command.KindPut || c.Kind == command.KindDelete {
			c.Level = feature.ProtectedKeys
		}
		if c.Txn != nil && c.Txn.Prepare != nil {
			c.Level, c.Txn.Prepare.Protects = feature.ProtectedKeys, true
		}
		if want := command.Append(nil, &c); !bytes.Equal(got, want) {
			t.Errorf("kind %d: got %q, want %q", c.Kind, got, want)
		}
	}
}

func TestArgumentsOfProtectionNeedItsLevel(t *testing.T) {
	for i, part := range []func(all *command.Prepare) command.Prepare{
		func(all *command.Prepare) command.Prepare { return command.Prepare{If: all.If} },
		func(all *command.Prepare) command.Prepare { return command.Prepare{Then: all.Then[:1]} },
		func(all *command.Prepare) command.Prepare { return command.Prepare{Else: all.Then[1:]} },
		func(*command.Prepare) command.Prepare { return command.Prepare{Protects: true} },
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			if p := part(protectedPrepare()); p.Level() != feature.ProtectedKeys {
				t.Errorf("level %d", p.Level())
			}
		})
	}
}

func TestProtectionAllocatesNothing(t *testing.T) {
	allocations := func(protect bool, write func(seq uint64) *command.Command) float64 {
		r, seq := newReplica(t, 0), uint64(0)
		b := r.e.Batch()
		defer b.Discard()
		return testing.AllocsPerRun(500, func() {
			seq++
			entry := command.Append(nil, write(seq))
			if protect {
				command.Protect(entry)
			}
			_, err := r.p.Apply(b, seq, 1, entry)
			r.must(err)
		})
	}
	for name, write := range map[string]func(seq uint64) *command.Command{
		"put": func(uint64) *command.Command {
			return &command.Command{Kind: command.KindPut, Key: []byte("k"), ContentType: "application/x-www-form-urlencoded; charset=utf-8"}
		},
		"append": func(seq uint64) *command.Command { return ledgerTxn(command.KindSingle, seq, appendOp()) },
	} {
		if without, with := allocations(false, write), allocations(true, write); with > without {
			t.Errorf("a %s allocates %v times, and %v times without protection", name, with, without)
		}
	}
}
