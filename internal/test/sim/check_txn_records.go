package sim

import (
	"errors"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// txnResult is the result of a transaction as reported to somebody.
type txnResult uint8

const (
	resultUnknown txnResult = iota
	resultCommitted
	resultAborted
)

func (t txnResult) String() string { return [...]string{"unknown", "committed", "aborted"}[t] }

// txnRecord is what is known about one transaction. A client's request may be executed as several transactions, one after the
// other.
type txnRecord struct {
	id         command.TxnID
	name       string
	plan       *txn.Plan
	result     txnResult
	finishedBy string // the first that completed it in every group: "coordinator", or the node of a recovery
	sent       bool   // its coordinator has sent a command

	lastAgent command.Attempt // the attempt that has asked one, until it is aborted
}

// isForgotten reports whether a group in this state keeps nothing of f, and will get no command that it could take for a new one. A
// transaction whose deadline has passed at its start sends nothing, so no watermark needs to follow it.
func (f *txnRecord) isForgotten(state command.TxnState) bool {
	return state == command.TxnForgotten || state == command.TxnAbsent && !f.sent
}

// setResult records a reported result. Contradicting reports are a violation (invariants I3 and I4).
func (f *txnRecord) setResult(w *world, t txnResult) {
	if t == resultUnknown || f.result == t {
		return
	}
	if f.result != resultUnknown {
		w.violate("transaction %v: reported as %v, then as %v", f.id, f.result, t)
	}
	f.result = t
}

// txnRecords holds all transactions of a run.
type txnRecords struct {
	w         *world
	all       []*txnRecord
	byID      map[command.TxnID]*txnRecord
	forgotten int // this many of all are forgotten in every group

	refusedLastAgents int
}

func newTxnRecords(w *world) txnRecords {
	return txnRecords{w: w, byID: make(map[command.TxnID]*txnRecord)}
}

func (x *txnRecords) begin(id command.TxnID, plan *txn.Plan, name string) *txnRecord {
	if x.byID[id] != nil {
		x.w.violate("transaction %v began twice", id)
	}
	f := &txnRecord{id: id, name: name, plan: plan}
	x.all = append(x.all, f)
	x.byID[id] = f
	x.w.stats.Transactions++
	x.w.traceEvent("transaction", uint64(id.Node)<<32|uint64(id.Incarnation), id.Seq)
	return f
}

// answered records the answer to a client. f is the last transaction that ran for its request, nil if there was none.
func (x *txnRecords) answered(f *txnRecord, a *txn.Response) {
	if f == nil {
		if o := a.Outcome; o != nil && !o.Replayed && len(o.Participants) > 1 {
			x.w.stats.LockFreeReads++
		}
		return
	}
	if a.Outcome != nil && a.Outcome.Attempts > 1 {
		x.w.stats.MultiAttempts++
	}
	switch {
	case a.Outcome != nil && a.Outcome.Replayed: // the answer of an earlier transaction
		x.w.stats.Replays++
		if f.plan.Request.HasRanges() {
			x.w.stats.RangeReplays++
		}
		f.setResult(x.w, resultAborted)
	case a.Outcome != nil:
		f.setResult(x.w, resultOf(a.Outcome.Decision))
	case errors.Is(a.Err, txn.ErrUnknownOutcome):
		return
	default:
		f.setResult(x.w, resultAborted)
	}
}

func (f *txnRecord) setFinishedBy(who string) {
	if f.finishedBy == "" {
		f.finishedBy = who
	}
}

// resultOf returns what a client is told about a decision.
func resultOf(d command.Decision) txnResult {
	switch d {
	case command.DecideThen, command.DecideElse:
		return resultCommitted
	case command.DecideNothing, command.DecideAbort:
		return resultAborted
	}
	return resultUnknown
}

// recovered records the conclusion of a recovery.
func (x *txnRecords) recovered(n *node, id command.TxnID, c txn.Conclusion, d command.Decision) {
	f := x.byID[id]
	if f == nil {
		x.w.violate("node %s recovers %v, which never started", n.name, id)
		return
	}
	switch c {
	case txn.ConcludeCommitted:
		f.setResult(x.w, resultOf(d))
	case txn.ConcludeAborted:
		f.setResult(x.w, resultAborted)
	}
}

func (x *txnRecords) countSend(c *txn.Command) {
	if (c.Kind == command.KindInquire || c.Kind == command.KindPropose) && c.Txn.Ballot.Round > 0 {
		x.w.stats.Ballots++
	}
	if asksLastAgent(c) {
		x.w.stats.LastAgents++
	}
}

func asksLastAgent(c *txn.Command) bool { return c.Txn.Prepare != nil && c.Txn.Prepare.Others != 0 }

// countRefusedLastAgent takes the commands of f's coordinator. Once it has asked a last agent, only a refusal lets it abort.
func (x *txnRecords) countRefusedLastAgent(f *txnRecord, commands []txn.Command) {
	for i := range commands {
		switch c := &commands[i]; {
		case asksLastAgent(c):
			f.lastAgent = c.Txn.Attempt
		case f.lastAgent != 0 && c.Kind == command.KindAbort && c.Txn.Attempt == f.lastAgent:
			f.lastAgent = 0
			x.refusedLastAgents++
		}
	}
}

func (x *txnRecords) countReply(r *command.TxnReply) {
	if r.Kind == command.ReplyNo && r.Reason == command.ReasonConflict {
		x.w.stats.Conflicts++
	}
}
