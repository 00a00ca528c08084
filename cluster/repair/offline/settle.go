package offline

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// Txn is a transaction that may have ended in another way than in the backup.
type Txn struct {
	ID      string             // as clients know it
	Written []ring.PartitionID // where the backup has its writes; empty if the transaction was left out
	Lacking []ring.PartitionID // where it does not; empty if the backup has all, but the transaction may have been aborted
	Keys    []string           // that it writes, as far as the logs have them, at most maxKeys

	id command.TxnID
}

// settler finishes the transactions that were running when the nodes stopped.
type settler struct {
	cluster string
	txnKey  string                       // "" without the metadata
	members map[ring.PartitionID]*member // the replicas that were taken
	whole   map[ring.PartitionID]bool    // those that have all acknowledged entries
	txns    map[command.TxnID]*Txn       // to report
	// unsettled are the damaged replicas that could not finish their transactions.
	unsettled []Damage
	// unfinished has a line for each transaction that a participant could not commit.
	unfinished []string
}

func (s *settler) formatID(t command.TxnID, primary ring.PartitionID) string {
	return txn.IDKeys{Cluster: s.cluster, Private: s.txnKey}.Format(t, primary)
}

// lastIncarnation is above that of every coordinator.
const lastIncarnation = math.MaxUint32 - 1

// settle finishes all transactions of the given coordinators' nodes.
func (s *settler) settle(nodes []ring.NodeID) error {
	open := make(map[command.TxnID]*command.InDoubtTxn)
	for _, p := range slices.Sorted(maps.Keys(s.members)) {
		for _, node := range nodes {
			reply, err := s.members[p].execute(command.KindClose, &command.Txn{ID: command.TxnID{Node: node, Incarnation: lastIncarnation}})
			if m := s.members[p]; err != nil && m.damage != nil {
				s.unsettled = append(s.unsettled, Damage{p, m.node, err})
				delete(s.members, p)
				break
			}
			if err != nil {
				return err
			}
			for _, o := range reply.InDoubt {
				if known := open[o.ID]; known == nil || known.Attempt < o.Attempt {
					open[o.ID] = o
				}
			}
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(open), command.TxnID.Compare) {
		o := open[id]
		if err := s.finish(o); err != nil { // one transaction must not cost the whole backup
			s.unfinished = append(s.unfinished, fmt.Sprintf("Transaction %s may be partially applied: %v.", s.formatID(id, o.Primary), err))
			for _, p := range o.Participants {
				s.reopen(p)
			}
		}
	}
	return nil
}

// reopen reads the state machine of p again after an error. A replica that cannot be read takes no further part.
func (s *settler) reopen(p ring.PartitionID) {
	m := s.members[p]
	if m == nil {
		return
	}
	if part, err := m.openPartition(); err == nil {
		m.part = part
	} else {
		delete(s.members, p)
	}
}

// survey is what the replicas know of a transaction.
type survey struct {
	attempt   command.Attempt    // the last one with a vote; an older replica may have stopped at an earlier one
	decision  command.Decision   // of a participant that has committed
	yes       []ring.PartitionID // voted
	written   []ring.PartitionID // committed
	refused   []ring.PartitionID // will never commit it
	unknown   []ring.PartitionID // have no vote, but may have had one: the replica is too old
	forgotten []ring.PartitionID // it has ended there, and how is not known
	lost      []ring.PartitionID // there is no replica
}

func (s *settler) survey(id command.TxnID, participants []ring.PartitionID) (v survey, err error) {
	found := make(map[ring.PartitionID]command.TxnStatus)
	for _, p := range participants {
		m := s.members[p]
		if m == nil {
			continue
		}
		view := m.node.Engine.View()
		st, err := storage.ReadTxn(view, p, id)
		switch view.Close(); {
		case err != nil && m.damage == nil:
			return v, err
		case err != nil:
			continue
		case st.State == command.TxnYes || st.State == command.TxnCommitted:
			v.attempt = max(v.attempt, st.Attempt)
		}
		found[p] = st
	}
	for _, p := range participants {
		st, readable := found[p]
		list, behind := &v.refused, st.State != command.TxnForgotten && st.Attempt < v.attempt
		switch {
		case s.members[p] == nil:
			list = &v.lost
		case !readable:
			list = &v.unknown
		case st.Decision.Commits():
			v.decision, list = st.Decision, &v.written
		case st.State == command.TxnYes && !behind:
			list = &v.yes
		case st.State == command.TxnForgotten && st.Decision == command.Undecided:
			list = &v.forgotten
		case !s.whole[p] && (behind || st.State == command.TxnAbsent || st.Reason == command.ReasonClosed):
			list = &v.unknown
		}
		*list = append(*list, p)
	}
	return v, nil
}

// finish commits a transaction, or leaves it out.
func (s *settler) finish(o *command.InDoubtTxn) error {
	v, err := s.survey(o.ID, o.Participants)
	if err != nil {
		return err
	}
	last := *o
	last.Attempt, o = max(o.Attempt, v.attempt), &last
	lacking := slices.Concat(v.unknown, v.lost)
	switch {
	case v.decision != command.Undecided:
		lacking = append(lacking, v.refused...)
	case len(v.refused) > 0:
		return nil // no client was told that it committed
	case len(lacking)+len(v.forgotten) > 0:
		s.report(o.ID, o.Primary, nil, o.Participants)
		return nil
	}
	written := slices.Concat(v.written, v.yes)
	slices.Sort(written)
	b, err := s.ask(o, written)
	if err != nil {
		return err
	}
	d := v.decision
	if d == command.Undecided {
		certain := false
		if d, certain = s.decide(o, b); !d.Commits() {
			return nil
		}
		if !certain {
			s.report(o.ID, o.Primary, written, nil)
		}
	}
	if len(lacking) > 0 && d != command.DecideNothing {
		s.report(o.ID, o.Primary, written, lacking)
	}
	return s.commit(o, d, written, b.votes)
}

// ballots is what participants have voted and, in 3pc, accepted.
type ballots struct {
	votes      []*command.Vote
	accepted   command.Decision // at the highest ballot
	acceptedAt command.Ballot
}

// ask asks participants that have voted yes, without changing what they will do. An inquiry has that effect in all protocols.
func (s *settler) ask(o *command.InDoubtTxn, voted []ring.PartitionID) (b ballots, err error) {
	above := command.Ballot{Round: 1 << 62, Node: o.ID.Node} // all that were promised
	for _, p := range voted {
		r, err := s.members[p].execute(command.KindInquire, &command.Txn{ID: o.ID, Attempt: o.Attempt, Primary: o.Primary, Ballot: above})
		if err != nil {
			return b, err
		}
		if r.Kind == command.ReplyForgotten { // it has committed, and keeps only the decision
			continue
		}
		if r.Vote == nil {
			return b, fmt.Errorf("partition %d has lost its vote", p)
		}
		b.votes = append(b.votes, r.Vote)
		if r.Accepted != command.Undecided && (b.accepted == command.Undecided || r.AcceptedAt.Compare(b.acceptedAt) > 0) {
			b.accepted, b.acceptedAt = r.Accepted, r.AcceptedAt
		}
	}
	return b, nil
}

// decide returns the decision about a transaction for which all participants have voted yes. In auto that commits it. In 2pc and 3pc
// the record of the decision may be in replicas that are lost. Then it commits as well, because its client may have been told so.
func (s *settler) decide(o *command.InDoubtTxn, b ballots) (d command.Decision, certain bool) {
	switch o.Protocol {
	case command.TwoPhase:
		if s.whole[o.Primary] {
			return command.DecideAbort, true
		}
		return txn.Decide(b.votes), false
	case command.ThreePhase:
		if b.accepted != command.Undecided {
			return b.accepted, true
		}
		old := 0
		for _, p := range o.Participants {
			if !s.whole[p] {
				old++
			}
		}
		if old <= len(o.Participants)/2 { // a majority decides
			return command.DecideAbort, true
		}
		return txn.Decide(b.votes), false
	}
	return txn.Decide(b.votes), true
}

// commit commits a transaction where it has votes, and stores the response for its idempotency key. Without all votes the response has
// no results.
func (s *settler) commit(o *command.InDoubtTxn, d command.Decision, voted []ring.PartitionID, votes []*command.Vote) error {
	outcome := &txn.Outcome{
		ID: s.formatID(o.ID, o.Primary), Decision: d, Protocol: o.Protocol, Participants: o.Participants, Attempts: uint32(o.Attempt),
	}
	if len(votes) == len(o.Participants) {
		outcome = txn.AssembleOutcome(*outcome, d, votes)
	} else {
		outcome.Truncated = true
	}
	response := txn.AppendOutcome(nil, outcome)
	for _, p := range voted {
		x := &command.Txn{ID: o.ID, Attempt: o.Attempt, Primary: o.Primary, Decision: d, Response: response}
		reply, err := s.members[p].execute(command.KindCommit, x)
		if err == nil && reply.Reason == command.ReasonTooLarge { // the response did not fit beside the writes
			reply, err = s.members[p].execute(command.KindCommit, x)
		}
		if err != nil {
			return err
		}
		if reply.Alarm != "" {
			return fmt.Errorf("partition %d cannot commit it (%s)", p, reply.Alarm)
		}
	}
	return nil
}

func (s *settler) report(id command.TxnID, primary ring.PartitionID, written, lacking []ring.PartitionID) {
	if s.txns[id] == nil {
		slices.Sort(written)
		slices.Sort(lacking)
		s.txns[id] = &Txn{ID: s.formatID(id, primary), Written: written, Lacking: lacking, id: id}
	}
}

// reported returns the transactions to report in the order of their IDs.
func (s *settler) reported() []Txn {
	var all []Txn
	for _, id := range slices.SortedFunc(maps.Keys(s.txns), command.TxnID.Compare) {
		all = append(all, *s.txns[id])
	}
	return all
}
