package command_test

import (
	"errors"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

func TestTxnStatusRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		s := command.TxnStatus{
			State: command.TxnState(rapid.IntRange(0, 4).Draw(t, "state")), Attempt: command.Attempt(rapid.Uint32().Draw(t, "attempt")),
			Reason: command.Reason(rapid.IntRange(0, 9).Draw(t, "reason")), Decision: command.Decision(rapid.IntRange(0, 4).Draw(t,
				"decision")),
		}
		if rapid.Bool().Draw(t, "open") {
			s.InDoubt = &command.InDoubtTxn{
				ID:      command.TxnID{Node: ring.NodeID(rapid.Uint32().Draw(t, "node")), Incarnation: 2, Seq: rapid.Uint64().Draw(t, "seq")},
				Attempt: 3, Protocol: command.TwoPhase, Primary: 1, Participants: []ring.PartitionID{1, 7},
				StartTS: command.Millis(rapid.Uint64().Draw(t, "age")), Ordered: rapid.Bool().Draw(t, "ordered"),
			}
		}
		b := command.AppendTxnStatus(nil, &s)
		got, err := command.DecodeTxnStatus(b)
		if err != nil || !reflect.DeepEqual(got, s) {
			t.Fatalf("%+v became %+v, %v", s, got, err)
		}
		for i := range b {
			if _, err := command.DecodeTxnStatus(b[:i]); !errors.Is(err, command.ErrMalformed) {
				t.Fatalf("the first %d of %d bytes: %v", i, len(b), err)
			}
		}
	})
}

// FuzzTxnStatus checks that what decodes survives a round trip.
func FuzzTxnStatus(f *testing.F) {
	f.Add(command.AppendTxnStatus(nil, &command.TxnStatus{State: command.TxnForgotten, Decision: command.DecideThen}))
	f.Add(command.AppendTxnStatus(nil, &command.TxnStatus{
		State: command.TxnYes, Attempt: 1, InDoubt: &command.InDoubtTxn{Attempt: 1},
	}))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := command.DecodeTxnStatus(b)
		if err != nil {
			return
		}
		again, err := command.DecodeTxnStatus(command.AppendTxnStatus(nil, &s))
		if err != nil || !reflect.DeepEqual(again, s) {
			t.Fatalf("%+v became %+v, %v", s, again, err)
		}
	})
}
