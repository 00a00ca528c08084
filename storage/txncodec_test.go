package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// txnCommands returns at least one command of every kind, for round trips and as seeds.
func txnCommands() []command.Command {
	id := command.TxnID{Node: 1, Incarnation: 2, Seq: 3}
	part := &command.Prepare{
		Protocol: command.Auto, Participants: []ring.PartitionID{1, 9}, Partitions: 16, StartTS: 77, Ordered: true, HasElse: true,
		If: []command.TxnCondition{
			{Index: 0, Test: command.TestVersion, Key: []byte("k"), Want: 7},
			{Index: 1, Test: command.TestAbsent, Key: []byte("none")},
			{Index: 3, Test: command.TestValue, Key: []byte("k"), Value: []byte("v")},
			{Index: 4, Test: command.TestFencingToken, Key: []byte("lock"), Want: 42},
			{Index: 5, Test: command.TestExists, Key: []byte("k")},
			{Index: 6, Test: command.TestVersionIn, Key: []byte("k"), OneOf: []command.Version{7, 1 << 52}},
			{Index: 7, Test: command.TestVersionNotIn, Key: []byte("k"), OneOf: []command.Version{}},
		},
		Then: []command.TxnOp{
			{Index: 0, Kind: command.OpAdd, Key: []byte("n"), By: -5, Min: new(int64), Max: new(int64(-1 << 63))},
			{Index: 2, Kind: command.OpPut, Key: []byte("k"), Value: []byte("w"), TTL: 1000},
			{Index: 3, Kind: command.OpPut, Key: []byte("k"), Value: []byte{}, KeepTTL: true},
			{Index: 4, Kind: command.OpDelete, Key: []byte("k")},
			{Index: 5, Kind: command.OpPut, Key: []byte("k"), Value: []byte("{}"), ContentType: []byte("application/json")},
			{Index: 6, Kind: command.OpTouch, Key: []byte("k"), TTL: 2000},
			{Index: 7, Kind: command.OpTouch, Key: []byte("k")},
			{Index: 8, Kind: command.OpAdd, Key: []byte("n"), By: 1, TTL: 3000},
			{Index: 9, Kind: command.OpStat, Key: []byte("k")},
		},
		Else:           []command.TxnOp{{Index: 1, Kind: command.OpGet, Key: []byte("g")}},
		IdempotencyKey: &command.IdempotencyKey{Hash: [16]byte{1}, BodyHash: [32]byte{2}},
	}
	single := &command.Prepare{
		Protocol: command.OnePhase, Participants: []ring.PartitionID{1}, Partitions: 1,
		Then: []command.TxnOp{{Kind: command.OpAdd, Key: []byte("k"), By: 1}},
	}
	last := *single
	last.Protocol, last.Participants, last.Partitions = command.Auto, []ring.PartitionID{1, 4}, 8
	last.Others = command.OthersVoted | command.OthersThen
	ranges := &command.Prepare{
		Protocol: command.OnePhase, Participants: []ring.PartitionID{1}, Partitions: 2, HasElse: true, ListBytes: 1 << 20,
		If: []command.TxnCondition{
			{Test: command.TestCount, Key: []byte("{a}"), Range: &command.Range{Start: []byte("{a}1"), Min: 1, Max: command.NoMax}},
		},
		Then: []command.TxnOp{{Kind: command.OpList, Key: []byte("{a}"), Range: &command.Range{Limit: 1000, KeysOnly: true}}},
		Else: []command.TxnOp{{Kind: command.OpDeleteRange, Key: []byte("{a}"), Range: &command.Range{End: []byte("{a}2"), Limit: 1}}},
	}
	cmd := func(k command.Kind, t command.Txn) command.Command {
		t.ID, t.Attempt, t.Primary, t.Watermark = id, 1, 1, 2
		return command.Command{Kind: k, Clock: 5, Txn: &t}
	}
	ballot := command.Ballot{Round: 1, Node: 2, Nonce: 3}
	incarnation := command.TxnID{Node: 1, Incarnation: 2}
	return []command.Command{
		cmd(command.KindPrepare, command.Txn{Prepare: part}),
		cmd(command.KindSingle, command.Txn{Prepare: single}),
		cmd(command.KindSingle, command.Txn{Prepare: &last}),
		cmd(command.KindSingle, command.Txn{Prepare: ranges}),
		cmd(command.KindSingle, command.Txn{Prepare: ledgerPrepare()}),
		cmd(command.KindSingle, command.Txn{Prepare: protectedPrepare()}),
		cmd(command.KindRefuse, command.Txn{}),
		cmd(command.KindDecide, command.Txn{Decision: command.DecideElse}),
		cmd(command.KindPropose, command.Txn{Ballot: ballot, Decision: command.DecideAbort}),
		cmd(command.KindInquire, command.Txn{Ballot: ballot}),
		cmd(command.KindCommit, command.Txn{Decision: command.DecideThen}),
		cmd(command.KindCommit, command.Txn{Decision: command.DecideThen, Response: []byte("answer")}),
		cmd(command.KindAbort, command.Txn{Final: true}),
		{Kind: command.KindWatermark, Txn: &command.Txn{ID: incarnation, Watermark: 9}},
		{Kind: command.KindClose, Txn: &command.Txn{ID: incarnation}},
		{Kind: command.KindForget, Txn: &command.Txn{ID: incarnation}},
		{Kind: command.KindGC, Clock: 7, Limit: 100},
	}
}

// txnReplies sets every field of a reply at least once.
func txnReplies() []command.TxnReply {
	holder := &command.InDoubtTxn{
		ID: command.TxnID{Node: 1, Incarnation: 2, Seq: 1 << 60}, Attempt: 3, Protocol: command.ThreePhase, Primary: 4,
		Participants: []ring.PartitionID{4, 5, 65000}, HasIdempotencyKey: true, Decision: command.DecideElse, StartTS: 99, Ordered: true,
	}
	vote := &command.Vote{
		HasElse: true, HasIdempotencyKey: true,
		If: []command.ConditionResult{{Index: 1, Holds: true, Version: 7}, {Index: 9}},
		Then: command.BranchVote{
			Failed: &command.FailedOp{Index: 3, Key: []byte("k"), Failure: command.OpOutOfBounds, Version: 8},
		},
		Else: command.BranchVote{Results: []command.OpResult{
			{Index: 1, Kind: command.OpGet, Key: []byte("g"), Exists: true, Value: []byte("v"), Version: 1 << 52},
			{Index: 2, Kind: command.OpGet, Key: []byte("none")},
			{Index: 3, Kind: command.OpPut, Key: []byte("p"), Exists: true, Version: 4},
			{Index: 4, Kind: command.OpList, Key: []byte("{a}"), Items: []command.ListedItem{
				{Key: []byte("{a}1"), Version: 1}, {Key: []byte("{a}2"), Value: []byte{}, Version: 2}, {Key: []byte("{a}3"), Value: []byte("v"), Version: 3},
			}},
			{Index: 5, Kind: command.OpList, Key: []byte("{a}")},
			{Index: 6, Kind: command.OpDeleteRange, Key: []byte("{a}"), Deleted: 1000},
		}},
	}
	ballot := command.Ballot{Round: 1, Node: 2, Nonce: 3}
	return []command.TxnReply{
		{Kind: command.ReplyYes, Attempt: 1, Vote: vote},
		{Kind: command.ReplyNo, Attempt: command.Sealed, Sealed: true, Superseded: true, Reason: command.ReasonConflict, Holder: holder},
		{Kind: command.ReplyCommitted, Decision: command.DecideNothing, Vote: &command.Vote{}},
		{Kind: command.ReplyNo, Reason: command.ReasonIdempotencyKeyAnswered, Response: []byte("answer")},
		{Kind: command.ReplyPromise, Ballot: ballot, Accepted: command.DecideThen, AcceptedAt: ballot},
		{Kind: command.ReplyAccepted, Attempt: 1},
		{Kind: command.ReplyInDoubt, InDoubt: []*command.InDoubtTxn{holder, {}}},
		{Kind: command.ReplyAlarm, Alarm: "I2"},
		{Kind: command.ReplyAbsent},
		{Kind: command.ReplyYes, Vote: ledgerVote()},
		{Kind: command.ReplyYes, Vote: &command.Vote{Then: command.BranchVote{Failed: &command.FailedOp{Key: []byte("{a}"), Failure: command.OpNoJournal}}}},
		{Kind: command.ReplyYes, Vote: &command.Vote{Then: command.BranchVote{Failed: &command.FailedOp{Key: []byte("{a}"), Failure: command.OpTooMany}}}},
	}
}

func TestTxnCommandRoundTrip(t *testing.T) {
	for _, c := range txnCommands() {
		got, err := command.Decode(command.Append(nil, &c))
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if !reflect.DeepEqual(got, c) {
			t.Errorf("got %+v, want %+v", got.Txn, c.Txn)
		}
	}
}

func TestTxnReplyRoundTrip(t *testing.T) {
	for _, r := range txnReplies() {
		for _, status := range []command.Status{command.StatusTxn, command.StatusBlocked} {
			want := command.Result{Status: status, Version: 3, Txn: &r}
			got, err := command.DecodeResult(command.AppendResult(nil, want))
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, %v, want %+v", got.Txn, err, want.Txn)
			}
		}
	}
}

func TestReadSetRoundTrip(t *testing.T) {
	want := command.ReadSet{
		Items:         []command.ReadItem{{}, {Version: 3, Value: []byte("v")}, {Version: 4, Value: []byte{}}},
		FencingTokens: []command.Version{0, 42},
		Revision:      9, LastRemoval: 8,
	}
	b := command.AppendReadSet(nil, &want)
	if got, err := command.DecodeReadSet(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	for n := range b {
		if _, err := command.DecodeReadSet(b[:n]); !errors.Is(err, command.ErrMalformed) {
			t.Errorf("cut to %d bytes: %v, want ErrMalformed", n, err)
		}
	}
}

// TestTxnDecodeRefuses truncates every command and every reply at every byte, and lengthens it.
func TestTxnDecodeRefuses(t *testing.T) {
	for _, c := range txnCommands() {
		b := command.Append(nil, &c)
		for n := range b {
			if _, err := command.Decode(b[:n]); !errors.Is(err, command.ErrMalformed) {
				t.Errorf("kind %d cut to %d bytes: %v, want ErrMalformed", c.Kind, n, err)
			}
		}
		if _, err := command.Decode(append(b, 0)); !errors.Is(err, command.ErrMalformed) {
			t.Errorf("kind %d with a byte more: %v, want ErrMalformed", c.Kind, err)
		}
	}
	for _, r := range txnReplies() {
		b := command.AppendResult(nil, command.Result{Status: command.StatusTxn, Txn: &r})
		for n := range b {
			if _, err := command.DecodeResult(b[:n]); !errors.Is(err, command.ErrMalformed) {
				t.Errorf("reply %d cut to %d bytes: %v, want ErrMalformed", r.Kind, n, err)
			}
		}
	}
}

// visitKeys renders what Inspect visits.
func visitKeys(b []byte) ([]string, command.Header, error) {
	var keys []string
	h, err := command.Inspect(b, func(space command.LockSpace, key []byte, exclusive bool) {
		keys = append(keys, fmt.Sprintf("%d %q %v", space, key, exclusive))
	})
	return keys, h, err
}

// wantKeys returns what Inspect must visit, from the decoded command.
func wantKeys(c *command.Command) (keys []string) {
	add := func(space command.LockSpace, key []byte, exclusive bool) {
		keys = append(keys, fmt.Sprintf("%d %q %v", space, key, exclusive))
	}
	switch c.Kind {
	case command.KindPut, command.KindDelete:
		add(command.ItemSpace, c.Key, true)
	case command.KindAcquireLease, command.KindCancelLease, command.KindReleaseLease:
		add(command.LeaseSpace, c.Lease.Name, true)
	case command.KindPrepare, command.KindSingle:
		p := c.Txn.Prepare
		if p.IdempotencyKey != nil {
			add(command.IdempotencySpace, p.IdempotencyKey.Hash[:], true)
		}
		for _, cond := range p.If {
			spaces := map[command.Test]command.LockSpace{command.TestFencingToken: command.LeaseSpace, command.TestCount: command.RangeSpace}
			add(spaces[cond.Test], cond.Key, false)
		}
		for _, op := range append(append([]command.TxnOp{}, p.Then...), p.Else...) {
			spaces := map[command.OpKind]command.LockSpace{command.OpList: command.RangeSpace, command.OpDeleteRange: command.RangeSpace}
			if op.Kind == command.OpAppend && op.Edit.Number == 0 {
				add(command.RangeSpace, op.Key, true)
			}
			add(spaces[op.Kind], op.Key, op.Kind != command.OpGet && op.Kind != command.OpInspect && op.Kind != command.OpList)
			if op.Kind == command.OpAppend && op.Edit.Number > 0 {
				add(command.ItemSpace, fmt.Appendf(nil, "%s/%019d", op.Key, op.Edit.Number), true)
			}
			for _, key := range includedKeys(op) {
				add(command.ItemSpace, []byte(key), false)
			}
		}
	}
	return keys
}

func checkKeys(t tb, c *command.Command, b []byte) {
	t.Helper()
	got, h, err := visitKeys(b)
	if want := wantKeys(c); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("kind %d: got %v, %v, want %v", c.Kind, got, err, want)
	}
	want := command.Header{Kind: c.Kind}
	if x := c.Txn; x != nil {
		want.ID, want.Attempt, want.Primary, want.Watermark = x.ID, x.Attempt, x.Primary, x.Watermark
		if p := x.Prepare; p != nil {
			want.StartTS, want.Ordered, want.RejectReason = p.StartTS, p.Ordered, p.RejectReason
			want.LastAgent = p.Others != 0
		}
	}
	if h != want {
		t.Fatalf("header %+v, want %+v", h, want)
	}
	if again, err := command.Inspect(b, nil); err != nil || again != want {
		t.Fatalf("header alone %+v, %v, want %+v", again, err, want)
	}
}

func TestCommandKeys(t *testing.T) {
	for _, c := range slices.Concat(commands(), txnCommands(), leaseCommands()) {
		checkKeys(t, &c, command.Append(nil, &c))
	}
	if _, err := command.Inspect([]byte("nothing of ours"), nil); !errors.Is(err, command.ErrMalformed) {
		t.Errorf("got %v, want ErrMalformed", err)
	}
}

func TestCommandKeysAllocatesNothing(t *testing.T) {
	put := command.Append(nil, &commands()[0])
	prepare := command.Append(nil, &txnCommands()[1])
	n := 0
	visit := func(command.LockSpace, []byte, bool) { n++ }
	for name, b := range map[string][]byte{"put": put, "single": prepare} {
		if got := testing.AllocsPerRun(100, func() {
			if _, err := command.Inspect(b, visit); err != nil {
				t.Fatal(err)
			}
		}); got != 0 {
			t.Errorf("%s: %v allocations", name, got)
		}
	}
}

func TestDenyCommand(t *testing.T) {
	for _, c := range append(commands(), txnCommands()...) {
		before := command.Append(nil, &c)
		b := bytes.Clone(before)
		command.SetRejectReason(b, command.ReasonDiskFull)
		if c.Txn == nil || c.Txn.Prepare == nil {
			if !bytes.Equal(b, before) {
				t.Errorf("kind %d was changed", c.Kind)
			}
			continue
		}
		c.Txn.Prepare.RejectReason = command.ReasonDiskFull
		if want := command.Append(nil, &c); !bytes.Equal(b, want) {
			t.Errorf("kind %d: got %x, want %x", c.Kind, b, want)
		}
		if !command.NeedsSpace(before) || command.NeedsSpace(b) {
			t.Errorf("kind %d needs space: %v, denied %v", c.Kind, command.NeedsSpace(before), command.NeedsSpace(b))
		}
	}
	command.SetRejectReason(nil, command.ReasonConflict)
	command.SetRejectReason([]byte{1, byte(command.KindPrepare)}, command.ReasonConflict)
}

// drawPrepare draws a well-formed prepare that may exceed every limit.
func drawPrepare(t *rapid.T) *command.Prepare {
	key := rapid.SliceOfN(rapid.Byte(), 0, 5)
	value := rapid.SliceOfN(rapid.Byte(), 0, 5)
	op := rapid.Custom(func(t *rapid.T) command.TxnOp {
		op := command.TxnOp{
			Index: rapid.Uint32().Draw(t, "index"), Kind: command.OpKind(rapid.IntRange(1, 4).Draw(t, "op")), Key: key.Draw(t, "key"),
		}
		switch op.Kind {
		case command.OpPut:
			op.Value, op.KeepTTL = value.Draw(t, "value"), rapid.Bool().Draw(t, "keep")
			op.TTL, op.Punctual = command.Millis(rapid.Uint64().Draw(t, "ttl")), rapid.Bool().Draw(t, "punctual")
		case command.OpAdd:
			op.By = rapid.Int64().Draw(t, "by")
			op.Min = rapid.Ptr(rapid.Int64(), true).Draw(t, "min")
			op.Max = rapid.Ptr(rapid.Int64(), true).Draw(t, "max")
		}
		return op
	})
	cond := rapid.Custom(func(t *rapid.T) command.TxnCondition {
		c := command.TxnCondition{
			Index: rapid.Uint32().Draw(t, "index"), Test: command.Test(rapid.IntRange(1, 5).Draw(t, "test")), Key: key.Draw(t, "key"),
		}
		switch c.Test {
		case command.TestVersion, command.TestFencingToken:
			c.Want = command.Version(rapid.Uint64().Draw(t, "want"))
		case command.TestValue:
			c.Value = value.Draw(t, "value")
		}
		return c
	})
	p := &command.Prepare{
		Protocol: command.Protocol(rapid.IntRange(0, 4).Draw(t, "protocol")), Partitions: rapid.Uint32().Draw(t, "Q"),
		StartTS: command.Millis(rapid.Uint64().Draw(t, "age")), Ordered: rapid.Bool().Draw(t, "ordered"),
		RejectReason: command.Reason(rapid.IntRange(0, 9).Draw(t, "deny")), HasElse: rapid.Bool().Draw(t, "has else"),
	}
	for _, id := range rapid.SliceOfN(rapid.Uint16(), 0, 4).Draw(t, "participants") {
		p.Participants = append(p.Participants, ring.PartitionID(id))
	}
	none := func(n int) bool { return n == 0 }
	if p.If = rapid.SliceOfN(cond, 0, 3).Draw(t, "if"); none(len(p.If)) {
		p.If = nil
	}
	if p.Then = rapid.SliceOfN(op, 0, 3).Draw(t, "then"); none(len(p.Then)) {
		p.Then = nil
	}
	if p.Else = rapid.SliceOfN(op, 0, 3).Draw(t, "else"); !p.HasElse || none(len(p.Else)) {
		p.Else = nil
	}
	if rapid.Bool().Draw(t, "token") {
		p.IdempotencyKey = &command.IdempotencyKey{}
		copy(p.IdempotencyKey.Hash[:], key.Draw(t, "token key"))
		copy(p.IdempotencyKey.BodyHash[:], key.Draw(t, "token body"))
	}
	return p
}

func TestPrepareRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		want := command.Command{
			Kind: command.KindPrepare, Clock: command.Millis(rapid.Uint64().Draw(t, "clock")),
			Txn: &command.Txn{
				ID: command.TxnID{
					Node: ring.NodeID(rapid.Uint32().Draw(t, "node")), Incarnation: rapid.Uint32().Draw(t, "inc"),
					Seq: rapid.Uint64().Draw(t, "seq"),
				},
				Attempt: command.Attempt(rapid.Uint32().Draw(t, "attempt")), Primary: ring.PartitionID(rapid.Uint16().Draw(t, "home")),
				Watermark: rapid.Uint64().Draw(t, "mark"), Prepare: drawPrepare(t),
			},
		}
		b := command.Append(nil, &want)
		got, err := command.Decode(b)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v, want %+v", got.Txn, err, want.Txn)
		}
		checkKeys(t, &want, b)
	})
}
