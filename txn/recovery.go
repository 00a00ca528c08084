package txn

import (
	"time"

	"github.com/ringkv/ringkv/storage/command"
)

// RecoveryPhase is the state of a Recovery.
type RecoveryPhase uint8

// The phases. DESIGN.md has the state diagram.
const (
	RecoveryIdle       RecoveryPhase = iota
	RecoveryAsking                   // sends Refuse, which returns a group's vote or makes it NO; 3pc: Inquire with a ballot
	RecoveryPausing                  // 3pc: another ballot was higher; waits before the next one
	RecoveryProposing                // 3pc: a majority has promised; it must accept a value
	RecoveryCommitting               // committed; waits for all acks
	RecoveryAborting                 // aborted; waits for all acks
	RecoveryFinished
)

// String returns the name used in logs and tests.
func (p RecoveryPhase) String() string {
	names := [...]string{"idle", "asking", "pausing", "proposing", "committing", "aborting", "finished"}
	if int(p) < len(names) {
		return names[p]
	}
	return "unknown"
}

// RecoveryConfig configures a Recovery.
type RecoveryConfig struct {
	Txn      command.InDoubtTxn
	PublicID string // the transaction's ID in the format for clients, for the response of the idempotency key
	// Ballot is the first ballot. Later ones have the same Node and Nonce, so no other recovery may ever use these two. Round
	// 0 means 1.
	Ballot command.Ballot
	Votes  []*command.Vote // YES votes of Txn.Attempt that are known already, by index in Txn.Participants; or nil
	Seed   uint64          // for jitter
}

// Recovery finishes one attempt of a transaction whose coordinator may be dead (PROTOCOL.md, section 4). Any number of
// recoveries may run at once, beside the coordinator too. One that stops leaves nothing that another could not finish. A
// Recovery never starts an attempt, and takes the attempt's number from a group's record (R2). It must be used by one goroutine
// at a time.
//
// If only the ID is known and the primary has no record of it, no Recovery is needed: Refuse(T, 1) at the primary seals the
// transaction there, or returns its state.
type Recovery struct {
	cfg          RecoveryConfig
	open         command.InDoubtTxn
	participants participants
	ballots      []ballotState // by index in participants
	phase        RecoveryPhase
	ballot       command.Ballot
	highestRound uint64 // of all nacks
	nextBallotAt time.Time
	decision     command.Decision // committing: the branch; aborting: DecideAbort; proposing: the proposed value
	reported     bool             // Effects.Conclusion was set
	outcome      *Outcome
	response     []byte // the encoded outcome, for the idempotency key
	random       random
	now          time.Time
	effects      Effects
}

// ballotState is what a participant replied to the current ballot.
type ballotState struct {
	promised   bool
	accepted   bool
	value      command.Decision // accepted before, at acceptedAt
	acceptedAt command.Ballot
}

// NewRecovery returns a recovery that waits for Start.
func NewRecovery(cfg RecoveryConfig) *Recovery {
	r := &Recovery{
		cfg:          cfg,
		open:         cfg.Txn,
		participants: newParticipants(cfg.Txn.Participants),
		ballots:      make([]ballotState, len(cfg.Txn.Participants)),
		ballot:       cfg.Ballot,
		random:       random{cfg.Seed},
	}
	r.ballot.Round = max(r.ballot.Round, 1) // the coordinator uses round 0
	for i, v := range cfg.Votes {
		r.participants[i].vote = v
	}
	return r
}

// Decision returns the branch after ConcludeCommitted, and DecideAbort once the attempt can no longer commit.
func (r *Recovery) Decision() command.Decision {
	if r.phase == RecoveryProposing {
		return command.Undecided
	}
	return r.decision
}

// Step handles one event. The effects are valid until the next Step.
func (r *Recovery) Step(now time.Time, ev Event) *Effects {
	r.now = now
	r.effects.reset()
	switch ev := ev.(type) {
	case Start:
		if r.phase == RecoveryIdle {
			r.phase = RecoveryAsking
			r.commitIfVotesDecide()
		}
	case *Reply:
		r.handleReply(ev)
	case Failed:
		if i := r.participants.find(ev.From); i >= 0 {
			r.participants[i].sendFailed(ev.Command, now)
		}
	}
	if r.phase == RecoveryPausing && !now.Before(r.nextBallotAt) {
		r.nextBallot()
	}
	r.finishIfAcked()
	r.sendCommands()
	return &r.effects
}

func (r *Recovery) nextBallot() {
	r.phase = RecoveryAsking
	r.ballot.Round = max(r.ballot.Round, r.highestRound) + 1
	clear(r.ballots)
}

func (r *Recovery) conclude(c Conclusion) {
	if !r.reported {
		r.reported = true
		r.effects.Conclusion = c
	}
}

// commitIfVotesDecide commits in auto once all have voted YES: there the votes are the commit record.
func (r *Recovery) commitIfVotesDecide() {
	if r.phase == RecoveryAsking && r.open.Protocol == command.Auto && r.participants.allVoted() {
		r.commit(Decide(r.participants.votes()))
	}
}

func (r *Recovery) commit(d command.Decision) {
	r.phase, r.decision = RecoveryCommitting, d
	r.conclude(ConcludeCommitted)
	r.completeOutcome()
}

// abort is called once the attempt can never commit. A later attempt can, until a group has sealed the transaction (R7).
func (r *Recovery) abort() {
	r.phase, r.decision = RecoveryAborting, command.DecideAbort
}

// completeOutcome reports the outcome once all votes have arrived. They say which group has the record of the idempotency key,
// if there is one, and contain the results for its response.
func (r *Recovery) completeOutcome() {
	if r.outcome != nil || !r.participants.allVoted() {
		return
	}
	head := Outcome{
		ID:           r.cfg.PublicID,
		Protocol:     r.open.Protocol,
		Participants: r.open.Participants,
		Attempts:     uint32(r.open.Attempt),
	}
	r.outcome = AssembleOutcome(head, r.decision, r.participants.votes())
	r.effects.Outcome = r.outcome
	if !r.participants.all(func(p *participant) bool { return !p.vote.HasIdempotencyKey }) {
		r.response = AppendOutcome(nil, r.outcome)
	}
}

// finishIfAcked finishes the recovery when every group has acknowledged the end, and the idempotency key has its response.
func (r *Recovery) finishIfAcked() {
	switch {
	case !r.participants.allAcked():
	case r.phase == RecoveryAborting:
		r.conclude(ConcludeSuperseded)
		r.finish()
	case r.phase == RecoveryCommitting && r.outcome != nil && r.participants.all(responseDone):
		r.finish()
	}
}

// responseDone reports whether a group has no idempotency key that lacks its response.
func responseDone(p *participant) bool {
	return p.responseStored || p.vote != nil && !p.vote.HasIdempotencyKey
}

func (r *Recovery) finish() {
	r.phase = RecoveryFinished
	r.effects.Finished = true
}

// sendCommands sends each group the command that the state asks for, and sets the time of the next Tick.
func (r *Recovery) sendCommands() {
	if r.phase == RecoveryIdle || r.phase == RecoveryFinished {
		return
	}
	for i := range r.participants {
		p := &r.participants[i]
		if id := r.nextCommand(i); p.schedule(id, r.now) {
			r.effects.Commands = append(r.effects.Commands, r.newCommand(p, id))
		}
	}
	r.effects.Wake = r.participants.nextResend(time.Time{})
	if r.phase == RecoveryPausing {
		r.effects.Wake = earlier(r.effects.Wake, r.nextBallotAt)
	}
}

// nextCommand is a function of the state alone.
func (r *Recovery) nextCommand(i int) CommandID {
	p, b := &r.participants[i], &r.ballots[i]
	switch r.phase {
	case RecoveryAsking:
		return r.nextQuery(p, b)
	case RecoveryProposing:
		if !b.accepted {
			return r.commandID(command.KindPropose)
		}
	case RecoveryCommitting:
		return r.nextCommit(p)
	case RecoveryAborting:
		if !p.acked {
			id := r.commandID(command.KindAbort)
			id.Final = true // R7
			return id
		}
	}
	return CommandID{}
}

func (r *Recovery) nextQuery(p *participant, b *ballotState) CommandID {
	if r.open.Protocol == command.ThreePhase {
		if b.promised {
			return CommandID{}
		}
		return r.commandID(command.KindInquire)
	}
	if p.vote != nil {
		return CommandID{}
	}
	return r.commandID(command.KindRefuse)
}

// nextCommit releases the locks first. Then Refuse fetches missing votes: it changes nothing in a group that has committed.
// Last, the idempotency key gets its response.
func (r *Recovery) nextCommit(p *participant) CommandID {
	withResponse := r.response != nil && p.vote.HasIdempotencyKey
	switch {
	case !p.acked, withResponse && !p.responseStored:
		id := r.commandID(command.KindCommit)
		id.Response = withResponse
		return id
	case p.vote == nil:
		return r.commandID(command.KindRefuse)
	}
	return CommandID{}
}

func (r *Recovery) commandID(k command.Kind) CommandID {
	id := CommandID{Kind: k, Attempt: r.open.Attempt}
	if k == command.KindInquire || k == command.KindPropose {
		id.Round = r.ballot.Round
	}
	return id
}

func (r *Recovery) newCommand(p *participant, id CommandID) Command {
	s := Command{
		To:       p.id,
		ID:       id,
		Kind:     id.Kind,
		Txn:      command.Txn{ID: r.open.ID, Attempt: id.Attempt, Primary: r.open.Primary, Final: id.Final},
		Deadline: r.now.Add(commandTimeout),
	}
	switch id.Kind {
	case command.KindInquire:
		s.Txn.Ballot = r.ballot
	case command.KindPropose:
		s.Txn.Ballot, s.Txn.Decision = r.ballot, r.decision
	case command.KindCommit:
		s.Txn.Decision = r.decision
	}
	if id.Response {
		s.Txn.Response = r.response
	}
	return s
}
