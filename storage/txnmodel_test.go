package storage_test

import (
	"bytes"
	"slices"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// participant is the expected behaviour of a participant: section 2 of the protocol over plain maps, which keep everything for
// ever.
type participant struct {
	*model
	id      ring.PartitionID
	txns    map[command.TxnID]*modelTxn
	marks   map[command.TxnID]uint64 // by node and incarnation
	closed  map[ring.NodeID]uint32
	forgot  map[ring.NodeID]uint32
	tokens  map[[16]byte]*modelToken
	fresh   bool           // the last command was judged, not answered from the record
	ordered uint64         // counts what became YES
	stamp   command.Millis // of the last command

	lastUnprotected *command.Version   // nil below feature.ProtectedKeys
	isJournal       map[judgement]bool // what the vote on an append has found of an unmarked counter
}

type modelTxn struct {
	attempt  command.Attempt
	state    command.TxnState
	reason   command.Reason
	decision command.Decision
	protocol command.Protocol
	home     ring.PartitionID
	version  command.Version
	part     *command.Prepare  // YES, and COMMITTED without its token's answer
	locks    map[lockName]bool // YES: whether each is exclusive
	entries  []string          // YES: the keys of the entries that its appends have numbered
	voted    []string          // YES: the vote as it was given
	promised command.Ballot
	accepted command.Decision
	at       command.Ballot // of accepted
	vote     *command.Vote  // COMMITTED
	order    uint64
	votedAt  command.Millis
	final    command.Millis
	lacking  bool // COMMITTED: its token has no answer
}

type modelToken struct {
	body   [32]byte
	txn    command.TxnID
	answer string
	due    command.Millis
}

func newParticipant(id ring.PartitionID) *participant {
	return &participant{
		model: newModel(), id: id, txns: map[command.TxnID]*modelTxn{}, marks: map[command.TxnID]uint64{},
		closed: map[ring.NodeID]uint32{}, forgot: map[ring.NodeID]uint32{}, tokens: map[[16]byte]*modelToken{},
		isJournal: map[judgement]bool{},
	}
}

func run(t command.TxnID) command.TxnID {
	return command.TxnID{Node: t.Node, Incarnation: t.Incarnation}
}

// step applies a command. A reply that names a holder may name any.
func (m *participant) step(c *command.Command) command.Result {
	m.noteLevel(c)
	if c.Txn == nil {
		return m.plain(c)
	}
	m.clock = max(m.clock, c.Clock)
	m.fresh, m.stamp = false, c.Clock
	t := c.Txn
	passes := m.raise(t)
	r := m.judge(c)
	m.settle()
	if passes && r.Alarm == "" {
		r.Alarm = "I9"
	}
	return command.Result{Status: command.StatusTxn, Txn: r}
}

func (m *participant) plain(c *command.Command) command.Result {
	switch c.Kind {
	case command.KindGC:
		m.clock = max(m.clock, c.Clock)
		for key, tok := range m.tokens {
			if tok.due <= m.clock {
				delete(m.tokens, key)
			}
		}
		return command.Result{Status: command.StatusCollected}
	case command.KindExpire:
		m.clock = max(m.clock, c.Clock)
		return m.expire(c, m.locked)
	case command.KindPurge:
		return m.apply(c)
	}
	if len(m.holders(command.ItemSpace, string(c.Key), true, command.TxnID{})) > 0 {
		m.clock = max(m.clock, c.Clock)
		return command.Result{Status: command.StatusBlocked, Txn: &command.TxnReply{Kind: command.ReplyBlocked}}
	}
	if failure := refusalOf(m.current(new(modelBranch), c.Key), c.ContentType); failure != 0 && c.Level >= feature.ProtectedKeys {
		m.clock = max(m.clock, c.Clock)
		return command.Result{Status: command.StatusProtected, Version: command.Version(failure)}
	}
	return m.apply(c)
}

func (m *participant) locked(key string) bool {
	return len(m.holders(command.ItemSpace, key, true, command.TxnID{})) > 0
}

// settle lets deferred keys expire that are no longer locked. Each is a change of its own.
func (m *participant) settle() {
	held := due(m.items, func(it storage.Item) bool { return m.behind(it) && !m.locked(string(it.Key)) })
	slices.SortFunc(held, func(a, b storage.Item) int { return bytes.Compare(a.Key, b.Key) })
	for _, it := range held {
		m.revision++
		m.lapse(it)
	}
}

// raise applies a watermark and reports whether it passes a YES.
func (m *participant) raise(t *command.Txn) (passes bool) {
	k := run(t.ID)
	if t.Watermark <= m.marks[k] || t.ID.Incarnation < m.forgot[t.ID.Node] {
		return false
	}
	m.marks[k] = t.Watermark
	for id, x := range m.txns {
		passes = passes || run(id) == k && id.Seq < t.Watermark && x.state == command.TxnYes
	}
	return passes
}

// holders returns the transactions whose locks conflict.
func (m *participant) holders(space command.LockSpace, name string, exclusive bool, own command.TxnID) (ids []command.TxnID) {
	for id, x := range m.txns {
		if x.state != command.TxnYes || id == own {
			continue
		}
		if mode, locked := x.locks[lockName{space, name}]; locked && (mode || exclusive) {
			ids = append(ids, id)
		}
	}
	return ids
}

type lockName struct {
	space command.LockSpace
	name  string
}

// locksOfKeys maps what a prepare locks, apart from ranges, to whether the lock is exclusive.
func locksOfKeys(p *command.Prepare) map[lockName]bool {
	locks := map[lockName]bool{}
	for _, c := range p.If {
		if c.Range != nil {
			continue
		}
		space := command.ItemSpace
		if c.Test == command.TestFencingToken {
			space = command.LeaseSpace
		}
		n := lockName{space, string(c.Key)}
		locks[n] = locks[n] || false
	}
	for _, op := range slices.Concat(p.Then, p.Else) {
		if op.Kind.OnRange() {
			continue
		}
		lockAll(locks, []string{string(op.Key)}, op.Kind != command.OpGet)
		lockAll(locks, includedKeys(op), false)
	}
	if p.IdempotencyKey != nil {
		locks[lockName{command.IdempotencySpace, string(p.IdempotencyKey.Hash[:])}] = true
	}
	return locks
}

func (m *participant) gone(t command.TxnID) bool {
	below := t.Seq < m.marks[run(t)] || t.Incarnation < m.forgot[t.Node]
	x := m.txns[t]
	return below && (x == nil || x.state != command.TxnYes)
}

func (m *participant) judge(c *command.Command) *command.TxnReply {
	t := c.Txn
	switch c.Kind {
	case command.KindWatermark:
		return &command.TxnReply{Kind: command.ReplyAck}
	case command.KindClose, command.KindForget:
		return m.close(c.Kind, t.ID)
	}
	a := t.Attempt
	x := m.txns[t.ID]
	closed := t.ID.Incarnation < m.closed[t.ID.Node]
	if m.gone(t.ID) {
		if c.Kind == command.KindCommit || c.Kind == command.KindAbort {
			return &command.TxnReply{Kind: command.ReplyAck, Attempt: a}
		}
		return &command.TxnReply{Kind: command.ReplyForgotten, Attempt: a}
	}
	if x == nil {
		x = &modelTxn{protocol: 0, home: t.Primary}
		if closed {
			x = &modelTxn{attempt: command.Sealed, state: command.TxnNo, reason: command.ReasonClosed}
		}
	}
	switch c.Kind {
	case command.KindPrepare, command.KindSingle:
		return m.prepare(c.Kind, t, x, closed)
	case command.KindDecide:
		if x.is(command.TxnYes, a) && x.protocol == command.TwoPhase && x.home == m.id {
			return m.execute(t, x)
		}
		return m.about(x, a)
	case command.KindCommit:
		return m.commit(t, x)
	case command.KindAbort:
		return m.abort(t, x)
	case command.KindRefuse:
		return m.refuse(t, x)
	}
	if !x.is(command.TxnYes, a) {
		return m.refuse(t, x)
	}
	if x.protocol != command.ThreePhase {
		return m.about(x, a)
	}
	return m.accept(c.Kind, t, x)
}

func (x *modelTxn) is(s command.TxnState, a command.Attempt) bool {
	return x.state == s && x.attempt == a
}

func (m *participant) accept(k command.Kind, t *command.Txn, x *modelTxn) *command.TxnReply {
	if x.promised.Compare(t.Ballot) > 0 {
		return &command.TxnReply{Kind: command.ReplyNack, Attempt: t.Attempt, Ballot: x.promised}
	}
	x.promised = t.Ballot
	if k == command.KindPropose {
		x.accepted, x.at = t.Decision, t.Ballot
		return &command.TxnReply{Kind: command.ReplyAccepted, Attempt: t.Attempt, Ballot: t.Ballot}
	}
	vote, _, _ := m.evaluate(x.part, x.version)
	return &command.TxnReply{
		Kind: command.ReplyPromise, Attempt: t.Attempt, Ballot: t.Ballot, Accepted: x.accepted, AcceptedAt: x.at, Vote: vote,
	}
}

func (m *participant) about(x *modelTxn, a command.Attempt) *command.TxnReply {
	switch {
	case x.attempt == command.Sealed:
		return &command.TxnReply{Kind: command.ReplyNo, Attempt: a, Sealed: true, Reason: x.reason}
	case x.attempt > a:
		return &command.TxnReply{Kind: command.ReplyNo, Attempt: a, Superseded: true}
	}
	r := &command.TxnReply{Attempt: x.attempt}
	switch x.state {
	case command.TxnAbsent:
		r.Kind, r.Attempt = command.ReplyAbsent, a
	case command.TxnYes:
		r.Kind = command.ReplyYes
		r.Vote, _, _ = m.evaluate(x.part, x.version)
	case command.TxnNo:
		r.Kind, r.Reason = command.ReplyNo, x.reason
	case command.TxnCommitted:
		r.Kind, r.Decision, r.Vote = command.ReplyCommitted, x.decision, x.vote
		if x.attempt < a {
			r.Alarm = "I1"
		}
	}
	return r
}

func (m *participant) toNo(t *command.Txn, x *modelTxn, a command.Attempt, why command.Reason) {
	if a == command.Sealed && x.state == command.TxnNo {
		why = x.reason
	}
	m.txns[t.ID] = &modelTxn{attempt: a, state: command.TxnNo, reason: why, home: t.Primary, final: m.clock}
}

func (m *participant) refuse(t *command.Txn, x *modelTxn) *command.TxnReply {
	switch {
	case x.attempt > t.Attempt, x.state == command.TxnCommitted:
		return m.about(x, t.Attempt)
	case x.is(command.TxnYes, t.Attempt) && !(x.protocol == command.TwoPhase && x.home == m.id):
		return m.about(x, t.Attempt)
	}
	m.toNo(t, x, command.Sealed, command.ReasonRefused)
	return m.about(m.txns[t.ID], t.Attempt)
}

func alarmed(a command.Attempt, name string) *command.TxnReply {
	return &command.TxnReply{Kind: command.ReplyAlarm, Attempt: a, Alarm: name}
}

func (m *participant) commit(t *command.Txn, x *modelTxn) *command.TxnReply {
	switch {
	case x.is(command.TxnCommitted, t.Attempt) && x.decision == t.Decision:
		if x.lacking && len(t.Response) > 0 {
			x.lacking = false
			if tok := m.tokens[x.part.IdempotencyKey.Hash]; tok != nil && tok.txn == t.ID {
				tok.answer = string(t.Response)
			}
		}
	case !x.is(command.TxnYes, t.Attempt):
		return alarmed(t.Attempt, "I2")
	default:
		if r := m.execute(t, x); r.Kind == command.ReplyAlarm {
			return r
		}
	}
	return &command.TxnReply{Kind: command.ReplyAck, Attempt: t.Attempt}
}

func (m *participant) abort(t *command.Txn, x *modelTxn) *command.TxnReply {
	a := t.Attempt
	switch {
	case x.attempt == command.Sealed:
		return &command.TxnReply{Kind: command.ReplyAck, Attempt: a, Sealed: true}
	case x.attempt > a:
		return &command.TxnReply{Kind: command.ReplySuperseded, Attempt: a}
	case x.is(command.TxnCommitted, a):
		return alarmed(a, "I2")
	case x.state == command.TxnCommitted:
		return alarmed(a, "I1")
	case x.is(command.TxnNo, a) && !t.Final:
	case t.Final:
		m.toNo(t, x, command.Sealed, command.ReasonRefused)
	default:
		m.toNo(t, x, a, command.ReasonRefused)
	}
	return &command.TxnReply{Kind: command.ReplyAck, Attempt: a, Sealed: t.Final}
}

// execute commits a YES.
func (m *participant) execute(t *command.Txn, x *modelTxn) *command.TxnReply {
	vote, then, otherwise := m.evaluate(x.part, x.version)
	branch := map[command.Decision]*modelBranch{command.DecideThen: then, command.DecideElse: otherwise}[t.Decision]
	kept := &command.Vote{If: vote.If, HasElse: vote.HasElse, HasIdempotencyKey: vote.HasIdempotencyKey}
	others := x.part.Others
	hold := (others == 0 || others&command.OthersHold != 0) && !slices.ContainsFunc(vote.If, func(s command.ConditionResult) bool { return !s.Holds })
	switch {
	case t.Decision == command.DecideThen && (!hold || vote.Then.Failed != nil):
		return alarmed(t.Attempt, "I2")
	case t.Decision == command.DecideElse && (!vote.HasElse || vote.Else.Failed != nil):
		return alarmed(t.Attempt, "I2")
	case t.Decision == command.DecideThen:
		kept.Then = vote.Then
	case t.Decision == command.DecideElse:
		kept.Else = vote.Else
	case x.protocol != command.OnePhase && others == 0: // a prepare, which evaluated both branches
		kept.Then.Failed, kept.Else.Failed = vote.Then.Failed, vote.Else.Failed
	case hold:
		kept.Then.Failed = vote.Then.Failed
	default:
		kept.Else.Failed = vote.Else.Failed
	}
	if branch != nil {
		m.adopt(branch, x.votedAt)
	}
	y := &modelTxn{
		attempt: t.Attempt, state: command.TxnCommitted, decision: t.Decision, protocol: x.protocol, home: x.home, part: x.part,
		vote: kept, final: m.clock,
	}
	m.txns[t.ID] = y
	if x.part.IdempotencyKey != nil {
		y.lacking = len(t.Response) == 0
		m.tokens[x.part.IdempotencyKey.Hash] = &modelToken{
			body: x.part.IdempotencyKey.BodyHash, txn: t.ID, answer: string(t.Response), due: m.clock + storage.IdempotencyTTL,
		}
	}
	return m.about(y, t.Attempt)
}

func (m *participant) close(k command.Kind, t command.TxnID) *command.TxnReply {
	var open []*command.InDoubtTxn
	for id, x := range m.txns {
		if id.Node == t.Node && id.Incarnation < t.Incarnation && (x.state == command.TxnYes || x.lacking && !m.gone(id)) {
			open = append(open, &command.InDoubtTxn{ID: id})
		}
	}
	if k == command.KindClose {
		m.closed[t.Node] = max(m.closed[t.Node], t.Incarnation)
		return &command.TxnReply{Kind: command.ReplyInDoubt, InDoubt: open}
	}
	if t.Incarnation > m.closed[t.Node] || len(open) > 0 {
		return &command.TxnReply{Kind: command.ReplyInDoubt, InDoubt: open}
	}
	m.forgot[t.Node] = max(m.forgot[t.Node], t.Incarnation)
	return &command.TxnReply{Kind: command.ReplyAck}
}
