package txn_test

import (
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// modelGroup is a simple second implementation of the participant: the table of PROTOCOL.md, section 2, over maps. It applies
// commands at once. faults breaks it on purpose.
type modelGroup struct {
	id       ring.PartitionID
	faults   faults
	items    map[string]modelItem
	past     map[string]map[command.Version]string // all values that a key has had
	revision command.Version
	recs     map[command.TxnID]*modelRec
	stubs    map[command.TxnID]command.Decision // outcomes of forgotten transactions; at the primary only
	tokens   map[[16]byte]*modelToken
	marks    map[incarnation]uint64
	closed   map[ring.NodeID]uint32
	forgot   map[ring.NodeID]uint32
	saw      func(t command.TxnID, a command.Attempt, s command.TxnState, d command.Decision)
}

type incarnation struct {
	node ring.NodeID
	inc  uint32
}

type modelItem struct {
	value   string
	version command.Version
}

type modelToken struct {
	body   [32]byte
	by     command.TxnID
	answer []byte
}

type modelRec struct {
	attempt    command.Attempt
	state      command.TxnState
	sealed     bool
	reason     command.Reason
	home       ring.PartitionID
	prepare    *command.Prepare
	version    command.Version // reserved at the vote
	vote       *command.Vote
	decision   command.Decision
	promised   command.Ballot
	hasBallot  bool // promised is set
	accepted   command.Decision
	acceptedAt command.Ballot
	sReleased  bool // a fault: it released its shared locks at the vote
}

func newModelGroup(id ring.PartitionID, f faults) *modelGroup {
	return &modelGroup{
		id:     id,
		faults: f,
		items:  map[string]modelItem{},
		past:   map[string]map[command.Version]string{},
		recs:   map[command.TxnID]*modelRec{},
		stubs:  map[command.TxnID]command.Decision{},
		tokens: map[[16]byte]*modelToken{},
		marks:  map[incarnation]uint64{},
		closed: map[ring.NodeID]uint32{},
		forgot: map[ring.NodeID]uint32{},
		saw:    func(command.TxnID, command.Attempt, command.TxnState, command.Decision) {},
	}
}

func (g *modelGroup) gone(t command.TxnID) bool {
	return t.Incarnation < g.forgot[t.Node] || t.Seq < g.marks[incarnation{t.Node, t.Incarnation}]
}

// apply applies one command.
func (g *modelGroup) apply(k command.Kind, c *command.Txn) *command.TxnReply {
	if alarm := g.mark(c); alarm != "" {
		return &command.TxnReply{Kind: command.ReplyAlarm, Alarm: alarm}
	}
	switch k {
	case command.KindPrepare, command.KindSingle:
		return g.prepare(k, c)
	case command.KindRefuse:
		return g.refuse(c)
	case command.KindDecide:
		return g.decide(c)
	case command.KindPropose, command.KindInquire:
		return g.ballot(k, c)
	case command.KindCommit:
		return g.commit(c)
	case command.KindAbort:
		return g.abort(c)
	case command.KindClose:
		return g.close(c)
	case command.KindForget:
		return g.forget(c)
	}
	return &command.TxnReply{Kind: command.ReplyAck}
}

// mark removes the records below the watermark (R9).
func (g *modelGroup) mark(c *command.Txn) string {
	key := incarnation{c.ID.Node, c.ID.Incarnation}
	if c.Watermark <= g.marks[key] {
		return ""
	}
	g.marks[key] = c.Watermark
	return g.drop(func(t command.TxnID) bool {
		return t.Node == key.node && t.Incarnation == key.inc && t.Seq < c.Watermark
	})
}

// drop removes records. A YES among them violates I9 and stays.
func (g *modelGroup) drop(is func(command.TxnID) bool) string {
	alarm := ""
	for t, r := range g.recs {
		switch {
		case !is(t):
		case r.state == command.TxnYes:
			alarm = "I9"
		default:
			if r.home == g.id {
				g.stubs[t] = command.DecideAbort
				if r.state == command.TxnCommitted {
					g.stubs[t] = r.decision
				}
			}
			delete(g.recs, t)
		}
	}
	return alarm
}

// sealedByClose reports whether t has no record and belongs to a closed incarnation: that counts as NO(∞).
func (g *modelGroup) sealedByClose(t command.TxnID) bool {
	return g.recs[t] == nil && !g.gone(t) && t.Incarnation < g.closed[t.Node]
}

// about returns the reply from the record.
func (g *modelGroup) about(c *command.Txn) *command.TxnReply {
	r := g.recs[c.ID]
	switch {
	case g.sealedByClose(c.ID):
		return &command.TxnReply{Kind: command.ReplyNo, Attempt: c.Attempt, Sealed: true, Reason: command.ReasonClosed}
	case g.gone(c.ID) && r == nil:
		return &command.TxnReply{Kind: command.ReplyForgotten, Attempt: c.Attempt}
	case r == nil:
		return &command.TxnReply{Kind: command.ReplyAbsent, Attempt: c.Attempt}
	case r.sealed:
		return &command.TxnReply{Kind: command.ReplyNo, Attempt: c.Attempt, Sealed: true, Reason: r.reason}
	case r.attempt > c.Attempt:
		return &command.TxnReply{Kind: command.ReplyNo, Attempt: c.Attempt, Superseded: true}
	case r.state == command.TxnYes:
		return &command.TxnReply{Kind: command.ReplyYes, Attempt: r.attempt, Vote: r.vote}
	case r.state == command.TxnCommitted:
		return &command.TxnReply{Kind: command.ReplyCommitted, Attempt: r.attempt, Decision: r.decision, Vote: r.vote}
	}
	return &command.TxnReply{Kind: command.ReplyNo, Attempt: r.attempt, Reason: r.reason}
}

// write replaces a transaction's record.
func (g *modelGroup) write(c *command.Txn, a command.Attempt, r modelRec) {
	r.attempt, r.home = a, c.Primary
	g.recs[c.ID] = &r
	g.saw(c.ID, c.Attempt, r.state, r.decision)
}

func (g *modelGroup) no(c *command.Txn, reason command.Reason, sealed bool) *command.TxnReply {
	a := c.Attempt
	if sealed {
		a = command.Sealed
		if r := g.recs[c.ID]; r != nil && r.state == command.TxnNo {
			reason = r.reason // the first reason stays
		}
	}
	g.write(c, a, modelRec{state: command.TxnNo, reason: reason, sealed: sealed})
	return g.about(c)
}

func (g *modelGroup) prepare(k command.Kind, c *command.Txn) *command.TxnReply {
	r := g.recs[c.ID]
	switch {
	case g.gone(c.ID), g.sealedByClose(c.ID), r != nil && r.attempt >= c.Attempt:
		reply := g.about(c)
		if reply.Reason == command.ReasonIdempotencyKeyAnswered && c.Prepare.IdempotencyKey != nil {
			reply.Response = g.tokens[c.Prepare.IdempotencyKey.Hash].answer
		}
		return reply
	case r != nil && r.state == command.TxnCommitted:
		return &command.TxnReply{Kind: command.ReplyCommitted, Attempt: r.attempt, Decision: r.decision, Alarm: "I1"}
	case c.ID.Incarnation < g.closed[c.ID.Node]:
		return g.no(c, command.ReasonClosed, true)
	}
	if reply := g.judge(k, c); reply != nil {
		return reply
	}
	vote := g.evaluate(c.Prepare)
	rec := modelRec{state: command.TxnYes, prepare: c.Prepare, vote: vote, sReleased: g.faults.has(releaseS)}
	rec.version = g.revision + 1
	if k == command.KindPrepare && writes(c.Prepare) {
		g.revision++
	}
	setVersions(vote, rec.version)
	g.write(c, c.Attempt, rec)
	if g.faults.has(volatileYes) && c.ID.Seq%2 == 0 { // replied, but lost
		reply := g.about(c)
		delete(g.recs, c.ID)
		return reply
	}
	if k == command.KindSingle {
		g.execute(c, command.Decision(0))
	}
	return g.about(c)
}

// judge returns why the group votes NO, or nil for YES.
func (g *modelGroup) judge(k command.Kind, c *command.Txn) *command.TxnReply {
	reason, answer := g.tokenReason(c), []byte(nil)
	if reason == command.ReasonIdempotencyKeyAnswered {
		answer = g.tokens[c.Prepare.IdempotencyKey.Hash].answer
	}
	if reason == command.ReasonNone && g.conflicts(c) {
		reason = command.ReasonConflict
	}
	if reason == command.ReasonNone {
		return nil
	}
	last := c.Prepare.Others != 0
	if g.faults.has(noTombstone) && k == command.KindPrepare || g.faults.has(noTombstone1pc) && k == command.KindSingle && !last ||
		g.faults.has(noTombstoneLast) && last {
		return &command.TxnReply{Kind: command.ReplyNo, Attempt: c.Attempt, Reason: reason}
	}
	reply := g.no(c, reason, false)
	reply.Response = answer
	if reason == command.ReasonIdempotencyKeyBusy {
		reply.Holder = g.open(func(t command.TxnID) bool { return t == g.tokenHolder(c) })[0]
	}
	return reply
}

func (g *modelGroup) tokenReason(c *command.Txn) command.Reason {
	token := c.Prepare.IdempotencyKey
	if token == nil {
		return command.ReasonNone
	}
	if g.tokenHolder(c) != (command.TxnID{}) {
		return command.ReasonIdempotencyKeyBusy
	}
	switch old := g.tokens[token.Hash]; {
	case old == nil:
		return command.ReasonNone
	case old.body != token.BodyHash:
		return command.ReasonIdempotencyKeyReused
	}
	return command.ReasonIdempotencyKeyAnswered
}

// tokenHolder returns the transaction that has locked the idempotency key, or that has not stored its response yet.
func (g *modelGroup) tokenHolder(c *command.Txn) command.TxnID {
	key := c.Prepare.IdempotencyKey.Hash
	for t, r := range g.recs {
		if t != c.ID && r.state == command.TxnYes && r.prepare.IdempotencyKey != nil && r.prepare.IdempotencyKey.Hash == key {
			return t
		}
	}
	if old := g.tokens[key]; old != nil && old.answer == nil {
		return old.by
	}
	return command.TxnID{}
}

func (g *modelGroup) conflicts(c *command.Txn) bool {
	for key, exclusive := range locksOf(c.Prepare) {
		if g.holder(key, exclusive, c.ID) {
			return true
		}
	}
	return false
}

// holder reports whether another transaction has a conflicting lock on the key.
func (g *modelGroup) holder(key string, exclusive bool, own command.TxnID) bool {
	for t, r := range g.recs {
		if t == own || r.state != command.TxnYes {
			continue
		}
		if _, exists := g.items[key]; !exists && g.faults.has(lockOnlyFoundKeys) && r.prepare.HasRanges() && !writes(r.prepare) {
			continue
		}
		if x, held := locksOf(r.prepare)[key]; held && (x || exclusive && !r.sReleased) {
			return true
		}
	}
	return false
}

// refuse seals the transaction, unless the group is bound by a YES or has committed.
func (g *modelGroup) refuse(c *command.Txn) *command.TxnReply {
	r := g.recs[c.ID]
	switch {
	case g.gone(c.ID), g.sealedByClose(c.ID), r != nil && r.attempt > c.Attempt, r != nil && r.state == command.TxnCommitted:
		return g.about(c)
	case r != nil && r.state == command.TxnYes && r.attempt == c.Attempt && !g.arbiter(r):
		return g.about(c)
	}
	if r == nil && g.faults.has(absentIsAborted) {
		return &command.TxnReply{Kind: command.ReplyNo, Attempt: command.Sealed, Sealed: true, Reason: command.ReasonRefused}
	}
	return g.no(c, command.ReasonRefused, true)
}

// arbiter reports whether this is the primary of a 2pc: its own YES does not bind it before the decision.
func (g *modelGroup) arbiter(r *modelRec) bool {
	return r.prepare.Protocol == command.TwoPhase && r.home == g.id && !g.faults.has(twoPhaseOnVotes)
}

func (g *modelGroup) decide(c *command.Txn) *command.TxnReply {
	if r := g.recs[c.ID]; r != nil && r.state == command.TxnYes && r.attempt == c.Attempt {
		g.execute(c, c.Decision)
	}
	return g.about(c)
}

func (g *modelGroup) commit(c *command.Txn) *command.TxnReply {
	r := g.recs[c.ID]
	ack := &command.TxnReply{Kind: command.ReplyAck, Attempt: c.Attempt}
	switch {
	case r == nil && g.gone(c.ID):
		return ack
	case r != nil && r.attempt == c.Attempt && r.state == command.TxnYes:
		g.execute(c, c.Decision)
	case r == nil || r.attempt != c.Attempt || r.state != command.TxnCommitted:
		return &command.TxnReply{Kind: command.ReplyAlarm, Alarm: "I2"}
	}
	g.fill(g.recs[c.ID], c.Response)
	return ack
}

func (g *modelGroup) fill(r *modelRec, answer []byte) {
	if r.prepare.IdempotencyKey == nil || answer == nil {
		return
	}
	if t := g.tokens[r.prepare.IdempotencyKey.Hash]; t.answer == nil {
		t.answer = slices.Clone(answer)
	}
}

// execute applies a branch of a YES. 0 means the branch that this group determines: in 1pc, and as the last agent.
func (g *modelGroup) execute(c *command.Txn, d command.Decision) {
	r := g.recs[c.ID]
	switch {
	case d != command.Undecided:
	case r.prepare.Others != 0:
		d = decideLast(r.vote, r.prepare.Others)
	default:
		d = decide([]*command.Vote{r.vote})
	}
	for key, value := range g.staged(r.prepare, d) {
		g.revision = max(g.revision, r.version)
		g.items[key] = modelItem{value, r.version}
		if g.past[key] == nil {
			g.past[key] = map[command.Version]string{}
		}
		g.past[key][r.version] = value
	}
	if t := r.prepare.IdempotencyKey; t != nil {
		g.tokens[t.Hash] = &modelToken{body: t.BodyHash, by: c.ID}
	}
	r.state, r.decision = command.TxnCommitted, d
	g.saw(c.ID, c.Attempt, r.state, d)
}

func (g *modelGroup) abort(c *command.Txn) *command.TxnReply {
	r := g.recs[c.ID]
	ack := &command.TxnReply{Kind: command.ReplyAck, Attempt: c.Attempt}
	switch {
	case r == nil && g.gone(c.ID):
		return ack
	case g.sealedByClose(c.ID), r != nil && r.sealed:
		ack.Sealed = true
		return ack
	case r != nil && r.attempt > c.Attempt:
		return &command.TxnReply{Kind: command.ReplySuperseded, Attempt: c.Attempt}
	case r != nil && r.attempt == c.Attempt && r.state == command.TxnCommitted:
		return &command.TxnReply{Kind: command.ReplyAlarm, Attempt: c.Attempt, Alarm: "I2"}
	case r != nil && r.state == command.TxnCommitted:
		return &command.TxnReply{Kind: command.ReplyAlarm, Attempt: c.Attempt, Alarm: "I1"}
	case r != nil && r.attempt == c.Attempt && r.state == command.TxnNo && !c.Final:
		return ack
	case r == nil && g.faults.has(abortLeavesNothing):
		return &command.TxnReply{Kind: command.ReplyAck, Attempt: c.Attempt, Sealed: c.Final}
	}
	g.no(c, command.ReasonRefused, c.Final)
	ack.Sealed = c.Final
	return ack
}
