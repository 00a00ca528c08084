package sim_test

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/sim"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// TestChecksFindTxnBugs injects the shortcuts of section 10 of the commit protocol. The checks must find each within a few seeds.
func TestChecksFindTxnBugs(t *testing.T) {
	tier.Long(t)
	readers := make(map[reader]bool)
	for _, c := range []struct {
		name     string
		bugs     sim.Bugs
		seeds    uint64           // within which the bug must be found
		protocol command.Protocol // that has the bug, 0 for all
		rare     bool             // needs many seeds: skipped under the race detector
	}{
		{"shared locks released at the vote", sim.Bugs{Send: releaseShared(readers)}, 60, 0, false},
		{"vote no without a tombstone", sim.Bugs{Send: fakeNo(readers)}, 60, command.Auto, false},
		{"timeout reported as aborted", sim.Bugs{TxnAnswer: abortOnTimeout, Grace: time.Millisecond}, 300, command.Auto, true},
		{"missing record reported as aborted", sim.Bugs{TrustAbsence: true}, 200, 0, false},
		{"unsealed vote no reported as aborted", sim.Bugs{TrustUnsealedNo: true}, 200, 0, false},
		{"abort leaves no tombstone", sim.Bugs{Send: forgetAborts}, 60, 0, false},
		{"watermark advanced at the decision", sim.Bugs{EarlyWatermark: true}, 60, 0, false},
		{"watermark above a running transaction", sim.Bugs{Command: markAbove}, 60, 0, false},
		{"recovery invents an attempt", sim.Bugs{OpenTxn: func(o *command.InDoubtTxn) { o.Attempt++ }}, 60, 0, false},
		{"reads ignore exclusive locks", sim.Bugs{IgnoreLocks: true}, 300, 0, true},
		{"followers ignore exclusive locks", sim.Bugs{FollowerIgnoresLocks: true}, 300, 0, true},
		{"read-only transactions read once", sim.Bugs{SkipRecheck: true}, 300, 0, true},
		{"read-only transactions ignore locks in the second read", sim.Bugs{IgnoreLocksOnRecheck: true}, 300, 0, true},
		{"backup: views opened in one round", sim.Bugs{OneRoundBackup: true}, 200, 0, false},
		{"2pc answers before the decision is stored", sim.Bugs{Send: decideAlone}, 200, command.TwoPhase, false},
		{"3pc: inquire leaves no promise", sim.Bugs{Send: emptyPromise}, 200, command.ThreePhase, false},
		{"3pc: answer after the first pre-commit", sim.Bugs{Send: onePreCommit}, 200, command.ThreePhase, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.rare && tier.DetectsRaces() {
				t.Skip("too slow under the race detector")
			}
			for seed := uint64(1); seed <= c.seeds; seed++ {
				clear(readers)
				rep := sim.Run(sim.Config{ // the shape that runs most transactions, and has reads at followers
					Seed: seed, Replicas: 3, MaxFsyncTime: -1, Clients: 1, TxnClients: 16, Protocol: c.protocol, Bugs: c.bugs,
				})
				if rep.Err != nil {
					first, _, _ := strings.Cut(rep.Err.Error(), "\n")
					t.Logf("after %d seeds: %s", seed, first)
					return
				}
			}
			t.Fatalf("not found within %d seeds", c.seeds)
		})
	}
}

// readsOnly reports whether a group's part of a transaction changes nothing.
func readsOnly(p *command.Prepare) bool {
	for _, ops := range [][]command.TxnOp{p.Then, p.Else} {
		for i := range ops {
			if ops[i].Kind != command.OpGet {
				return false
			}
		}
	}
	return p.IdempotencyKey == nil
}

// reader identifies a group that only reads in an attempt of a transaction.
type reader struct {
	txn     command.TxnID
	attempt command.Attempt
	group   ring.PartitionID
}

// releaseShared releases the locks of read-only groups right after their vote.
func releaseShared(readers map[reader]bool) func(*rand.Rand, *txn.Command) sim.SendChange {
	return func(_ *rand.Rand, s *txn.Command) sim.SendChange {
		key := reader{s.Txn.ID, s.Txn.Attempt, s.To}
		switch {
		case s.Kind == command.KindPrepare && s.To != s.Txn.Primary && readsOnly(s.Txn.Prepare):
			readers[key] = true
			drop := *s
			drop.Kind, drop.ID.Kind, drop.Txn.Prepare = command.KindAbort, command.KindAbort, nil
			return sim.SendChange{Then: &drop}
		case s.Kind == command.KindCommit && readers[key]:
			return sim.SendChange{Reply: &command.TxnReply{Kind: command.ReplyAck}}
		}
		return sim.SendChange{}
	}
}

// fakeNo returns a vote "no" for prepares that are delivered all the same, and delays the aborts.
func fakeNo(faked map[reader]bool) func(*rand.Rand, *txn.Command) sim.SendChange {
	return func(rng *rand.Rand, s *txn.Command) sim.SendChange {
		key := reader{txn: s.Txn.ID}
		switch {
		case s.Kind == command.KindPrepare && rng.IntN(8) == 0:
			faked[key] = true
			no := command.TxnReply{Kind: command.ReplyNo, Attempt: s.Txn.Attempt, Reason: command.ReasonTooLarge}
			return sim.SendChange{Reply: &no, Then: s}
		case s.Kind == command.KindAbort && faked[key]:
			return sim.SendChange{Delay: 4 * time.Second}
		}
		return sim.SendChange{}
	}
}

// abortOnTimeout reports an unknown outcome as aborted.
func abortOnTimeout(a *txn.Response) *txn.Response {
	if a.Err != nil && errors.Is(a.Err, txn.ErrUnknownOutcome) {
		return &txn.Response{Err: &txn.Error{Err: txn.ErrTimeout}}
	}
	return a
}

// forgetAborts acknowledges some aborts without sending them.
func forgetAborts(rng *rand.Rand, s *txn.Command) sim.SendChange {
	if s.Kind != command.KindAbort || rng.IntN(2) > 0 {
		return sim.SendChange{}
	}
	return sim.SendChange{Reply: &command.TxnReply{Kind: command.ReplyAck, Attempt: s.Txn.Attempt, Sealed: s.Txn.Final}}
}

// markAbove sends a watermark that covers a running transaction.
func markAbove(rng *rand.Rand, data []byte) []byte {
	c, err := command.Decode(data)
	if err != nil || c.Txn == nil || c.Kind != command.KindPrepare || rng.IntN(10) > 0 {
		return data
	}
	c.Txn.Watermark = c.Txn.ID.Seq + 1
	return command.Append(nil, &c)
}

// decideAlone acknowledges the decision of a 2pc without storing it.
func decideAlone(_ *rand.Rand, s *txn.Command) sim.SendChange {
	if s.Kind != command.KindDecide {
		return sim.SendChange{}
	}
	return sim.SendChange{Reply: &command.TxnReply{Kind: command.ReplyCommitted, Attempt: s.Txn.Attempt, Decision: s.Txn.Decision}}
}

// emptyPromise replies to an inquiry that nothing was accepted, without getting a promise.
func emptyPromise(_ *rand.Rand, s *txn.Command) sim.SendChange {
	if s.Kind != command.KindInquire {
		return sim.SendChange{}
	}
	return sim.SendChange{Reply: &command.TxnReply{Kind: command.ReplyPromise, Attempt: s.Txn.Attempt, Ballot: s.Txn.Ballot}}
}

// onePreCommit acknowledges all pre-commits except the primary participant's without sending them, and delays the commits.
func onePreCommit(_ *rand.Rand, s *txn.Command) sim.SendChange {
	switch {
	case s.Kind == command.KindCommit:
		return sim.SendChange{Delay: 3 * time.Second}
	case s.Kind == command.KindPropose && s.Txn.Ballot == (command.Ballot{}) && s.To != s.Txn.Primary:
		return sim.SendChange{Reply: &command.TxnReply{Kind: command.ReplyAccepted, Attempt: s.Txn.Attempt}}
	}
	return sim.SendChange{}
}
