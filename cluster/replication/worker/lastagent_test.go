package worker_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// A last agent waits for as long as its queue moves. If a holder is stuck it is refused, because its transaction has locks elsewhere.
// The refusal is recorded.
func TestLastAgentWaitsWhileItsQueueMoves(t *testing.T) {
	for name, stuck := range map[string]bool{"all holders end": false, "the last holder is stuck": true} {
		t.Run(name, func(t *testing.T) {
			m := ready(t)
			both := []ring.PartitionID{0, 1}
			var holders []txnPart
			for seq := range uint64(10) {
				holders = append(holders, txnPart{p: 0, seq: 1 + seq, puts: []string{"x"}, groups: both, value: "holder", ordered: true})
				m.ask(holders[seq].op())
			}
			last := txnPart{p: 0, seq: 20, puts: []string{"x"}, groups: both, value: "last", last: true, ordered: true}
			one := m.askAndWait(last.op())
			for i, holder := range holders {
				m.passTicks(100 * time.Millisecond)
				one.wantPending(t)
				if stuck && i == len(holders)-1 {
					m.passTicks(300 * time.Millisecond)
					one.wantReply(t, command.ReplyNo, command.ReasonConflict)
				}
				m.askAndSettle(holder.commit())
			}
			want, value := command.ReplyCommitted, "last"
			if stuck {
				want, value = command.ReplyNo, "holder"
			}
			if x, again := m.get(0, keyIn(0, "x")), m.vote(last); x != value || again != want {
				t.Errorf("x is %q, and the entry gets %v when it is repeated; want %q and %v", x, again, value, want)
			}
		})
	}
}

// The last agent yields. Its transaction has its locks in partition 1. A rival that is a participant there too may be waiting for them.
func TestLastAgentThatMayDeadlockIsRefusedAtOnce(t *testing.T) {
	both := []ring.PartitionID{0, 1}
	rival := txnPart{p: 0, seq: 1, puts: []string{"x"}, groups: both, ordered: true}
	bystander := txnPart{p: 0, seq: 2, puts: []string{"x"}, ordered: true}
	for name, c := range map[string]struct {
		ahead   []txnPart
		refused bool
	}{
		"the rival holds the key": {[]txnPart{rival}, true},
		"the rival waits for it":  {[]txnPart{bystander, rival}, true},
		"no common participant":   {[]txnPart{bystander}, false},
		"another last agent":      {[]txnPart{bystander, {p: 0, seq: 3, puts: []string{"x"}, groups: both, last: true}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := ready(t)
			for _, other := range c.ahead {
				m.ask(other.op())
				m.settle()
			}
			last := m.ask(txnPart{p: 0, seq: 20, puts: []string{"x"}, groups: both, last: true}.op())
			m.settle()
			if c.refused {
				last.wantReply(t, command.ReplyNo, command.ReasonConflict)
			} else {
				last.wantPending(t)
			}
		})
	}
}

// Last agents on one key do not wait for each other.
func TestLastAgentsHoldNoLocks(t *testing.T) {
	m := ready(t)
	both := []ring.PartitionID{0, 1}
	var all []*answer
	for seq := range uint64(5) {
		all = append(all, m.ask(txnPart{p: 0, seq: 1 + seq, puts: []string{"x"}, groups: both, last: true}.op()))
	}
	if err := m.turn(); err != nil {
		t.Fatal(err)
	}
	for _, a := range all {
		a.wantReply(t, command.ReplyCommitted, command.ReasonNone)
	}
}
