package storage_test

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// commands returns valid and invalid commands, for round trips and as seeds.
func commands() []command.Command {
	return []command.Command{
		{Kind: command.KindPut, Key: []byte("k"), Value: []byte("v")},
		{Kind: command.KindPut, Clock: 1 << 40, Key: []byte{0, 0xff}, Value: []byte{}, ContentType: "text/plain", TTL: 1000},
		{Kind: command.KindPut, Key: []byte("k"), Value: bytes.Repeat([]byte("x"), 300), KeepTTL: true,
			Cond: command.Condition{IfMatch: []command.Version{1, 1 << 52}, IfNoneMatchAny: true}},
		{Kind: command.KindPut, Key: []byte("k"), Value: []byte{},
			Cond: command.Condition{IfMatch: []command.Version{}, IfMatchAny: true, IfNoneMatch: []command.Version{7}}},
		{Kind: command.KindDelete, Key: []byte("k"), Cond: command.Condition{IfMatchAny: true}},
		{Kind: command.KindDelete, Key: []byte{}},
		{Kind: command.KindExpire, Clock: 12345, Limit: 1<<32 - 1},
		{Kind: command.KindPurge, Clock: 12345, Limit: 256},
		{Kind: command.KindRestore, Level: feature.Restores, Restore: &command.Restore{Step: command.RestoreLoad, ID: 7, Records: someRecords()}},
		{Kind: command.KindGiveUp, Level: feature.LostKeys, Clock: 12345},
		{Kind: command.KindCheck, Level: feature.ReplicaChecks, Clock: 12345},
		{Kind: command.KindSuspend, Level: feature.Suspension, Epoch: 1 << 33},
		{Kind: command.KindTimeline, Level: feature.Timelines, Timeline: 1<<32 - 1},
	}
}

// halts reports whether c is meant to fail on a replica that was not rebuilt for it.
func halts(c command.Command) bool { return c.Kind == command.KindGiveUp }

func TestCommandRoundTrip(t *testing.T) {
	for _, c := range append(commands(), leaseCommands()...) {
		b := command.Append([]byte("before"), &c)
		got, err := command.Decode(b[len("before"):])
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if !reflect.DeepEqual(got, c) {
			t.Errorf("got %+v, want %+v", got, c)
		}
	}
}

func TestDecodeCommandRefuses(t *testing.T) {
	good := command.Append(nil, &commands()[1])
	for name, b := range map[string][]byte{
		"nothing":              {},
		"a newer format":       append([]byte{2 + byte(feature.Newest)}, good[1:]...),
		"kind 0":               {1, 0, 0},
		"unknown kind":         {1, 99, 0},
		"trailing byte":        append(bytes.Clone(good), 0),
		"cut":                  good[:len(good)-1+0][:len(good)-2],
		"unknown flag":         {1, 1, 0, 0x80, 1, 'k', 0},
		"flag of another kind": {1, 2, 0, 1, 1, 'k'},
		"padded varint":        {1, 3, 0x80, 0x00, 1},
		"TTL of 0":             {1, 1, 0, 2, 1, 'k', 0, 0},
		"empty content type":   {1, 1, 0, 4, 1, 'k', 0, 0},
		"limit over 32 bits":   {1, 3, 0, 0xff, 0xff, 0xff, 0xff, 0x1f},
		"too many versions":    {1, 2, 0, 8, 1, 'k', 0xff, 0xff, 0xff, 0x7f, 1},
	} {
		if c, err := command.Decode(b); !errors.Is(err, command.ErrMalformed) {
			t.Errorf("%s: got %+v, %v, want ErrMalformed", name, c, err)
		}
	}
}

func TestResultRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		want := command.Result{
			Status:  command.Status(rapid.IntRange(0, int(command.StatusExpired)).Draw(t, "status")),
			Version: command.Version(rapid.Uint64().Draw(t, "version")),
			Count:   rapid.Uint32().Draw(t, "count"),
		}
		got, err := command.DecodeResult(command.AppendResult(nil, want))
		if err != nil || got != want {
			t.Fatalf("got %+v, %v, want %+v", got, err, want)
		}
	})
}

func TestLeaseResultRoundTrip(t *testing.T) {
	for _, r := range leaseReplies() {
		want := command.Result{Status: command.StatusLease, Lease: &r}
		b := command.AppendResult(nil, want)
		if got, err := command.DecodeResult(b); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
		for i := range b {
			if _, err := command.DecodeResult(b[:i]); !errors.Is(err, command.ErrMalformed) {
				t.Errorf("the first %d of %d bytes: %v", i, len(b), err)
			}
		}
	}
}

// FuzzCommand checks that each command has one encoding, and that applying any data does not fail, unless it is meant to.
func FuzzCommand(f *testing.F) {
	for _, c := range slices.Concat(commands(), txnCommands(), leaseCommands()) {
		f.Add(command.Append(nil, &c))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := command.Decode(b)
		if err != nil {
			if !errors.Is(err, command.ErrMalformed) {
				t.Fatalf("%v is no ErrMalformed", err)
			}
		} else if again := command.Append(nil, &c); !bytes.Equal(again, b) {
			t.Fatalf("%x decodes to what encodes as %x", b, again)
		} else {
			checkKeys(t, &c, b)
		}
		if err != nil || !halts(c) {
			applyFuzzed(t, b)
		}
	})
}

// FuzzResult checks that each result has one encoding.
func FuzzResult(f *testing.F) {
	f.Add(command.AppendResult(nil, command.Result{}))
	f.Add(command.AppendResult(nil, command.Result{Status: command.StatusExpired, Version: 1 << 52, Count: 1<<32 - 1}))
	for _, r := range txnReplies() {
		f.Add(command.AppendResult(nil, command.Result{Status: command.StatusTxn, Txn: &r}))
	}
	for _, r := range leaseReplies() {
		f.Add(command.AppendResult(nil, command.Result{Status: command.StatusLease, Lease: &r}))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := command.DecodeResult(b)
		if err != nil {
			if !errors.Is(err, command.ErrMalformed) {
				t.Fatalf("%v is no ErrMalformed", err)
			}
			return
		}
		if again := command.AppendResult(nil, r); !bytes.Equal(again, b) {
			t.Fatalf("%x decodes to what encodes as %x", b, again)
		}
	})
}

// FuzzSnapshot checks that Verify returns a Meta or ErrCorrupt for any data, and that what it accepts can be installed.
func FuzzSnapshot(f *testing.F) {
	r := newReplica(f, 3)
	f.Add(r.snapshot())
	for _, c := range slices.DeleteFunc(commands(), halts) {
		r.apply(&c)
	}
	f.Add(r.snapshot())
	f.Fuzz(func(t *testing.T, b []byte) {
		meta, err := snapshot.Verify(bytes.NewReader(b))
		if err != nil {
			if !errors.Is(err, engine.ErrCorrupt) {
				t.Fatalf("%v is no ErrCorrupt", err)
			}
			return
		}
		fresh := newReplica(t, 3)
		if err := fresh.install(b); err != nil {
			return // of another partition
		}
		if got := fresh.p.Meta(); !reflect.DeepEqual(got, meta) {
			t.Fatalf("installed %+v, verified %+v", got, meta)
		}
	})
}

func TestNeedsSpace(t *testing.T) {
	for kind, want := range map[command.Kind]bool{
		command.KindPut: true, command.KindPrepare: true, command.KindSingle: true, command.KindAcquireLease: true,
		command.KindRenewLease: false, command.KindReleaseLease: false, command.KindCancelLease: false, command.KindExpireLeases: false,
		command.KindDelete: false, command.KindExpire: false, command.KindPurge: false, command.KindCommit: false,
		command.KindAbort: false,
	} {
		if got := command.NeedsSpace([]byte{1, byte(kind), 0}); got != want {
			t.Errorf("kind %d: %t", kind, got)
		}
	}
	for _, c := range commands() {
		if got := command.NeedsSpace(command.Append(nil, &c)); got != (c.Kind == command.KindPut || c.Kind == command.KindRestore) {
			t.Errorf("kind %d: %t", c.Kind, got)
		}
	}
	undo := command.Command{Kind: command.KindRestore, Restore: &command.Restore{Step: command.RestoreUndo, ID: 1}}
	if command.NeedsSpace(command.Append(nil, &undo)) {
		t.Error("a restore cannot be given up while the disk is full")
	}
	if command.NeedsSpace(nil) || command.NeedsSpace([]byte{1}) {
		t.Error("what is no command needs no space")
	}
}
