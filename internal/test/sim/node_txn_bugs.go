package sim

import (
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// This file injects Bugs into package service from outside: it changes what the service sends, receives and answers.

// changeCommand applies Bugs.EarlyWatermark and Bugs.Send to a request of the service.
func (g txnGroups) changeCommand(r *request) (change SendChange) {
	s, w := g.s, g.s.n.w
	bugs := &w.cfg.Bugs
	if bugs.Send == nil && !bugs.EarlyWatermark {
		return change
	}
	decoded, err := command.Decode(r.data)
	if err != nil {
		w.violate("node %s sends a malformed command: %w", s.n.name, err)
		return change
	}
	c := txn.Command{To: r.group, Kind: decoded.Kind, Txn: *decoded.Txn}
	c.ID = txn.CommandID{Kind: c.Kind, Attempt: c.Txn.Attempt, Final: c.Txn.Final}
	if id := c.Txn.ID; bugs.EarlyWatermark && id.Seq > 0 && id.Node == s.n.id && id.Incarnation == s.incarnation {
		c.Txn.Watermark = s.early.Watermark()
	}
	if bugs.Send != nil {
		change = bugs.Send(w.rng, &c)
	}
	r.group, r.data = c.To, command.TxnCommand(c.Kind, &c.Txn)
	return change
}

// sendUnasked sends SendChange.Then, after the service has handled the reply before it. The service does not get this one's reply.
func (g txnGroups) sendUnasked(c *txn.Command) {
	r := &request{
		kind: txnCommand, group: c.To, data: command.TxnCommand(c.Kind, &c.Txn), attemptTimeout: txnAttemptTime, done: func(reply) {},
	}
	g.s.after(maxSendDelay, func() { g.s.n.w.send(g.s.n, r) })
}

// changeStatus applies Bugs to the record that a status query has read.
func (w *world) changeStatus(st *command.TxnStatus) {
	bugs := &w.cfg.Bugs
	if st.Decision == 0 && (bugs.TrustUnsealedNo && st.State == command.TxnNo || bugs.TrustAbsence && st.State == command.TxnAbsent) {
		st.Decision = command.DecideAbort
	}
	if st.InDoubt != nil {
		w.changeInDoubt(st.InDoubt)
	}
}

func (w *world) changeInDoubt(o *command.InDoubtTxn) {
	if bug := w.cfg.Bugs.OpenTxn; bug != nil {
		bug(o)
	}
}

func (w *world) changeAnswer(a *txn.Response) *txn.Response {
	if bug := w.cfg.Bugs.TxnAnswer; bug != nil {
		return bug(a)
	}
	return a
}
