package txn

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// recheckInterval is how often an IncarnationGC asks a group again that still has open transactions.
const recheckInterval = time.Second

// IncarnationGC removes a node's dead incarnations from all groups (R11). First it closes them in every group and has their open
// transactions recovered. When every group has replied to a Close that nothing is open, it makes every group forget them.
//
// All steps are idempotent. Any number of collections may run at once, and one that stops leaves nothing that another could not
// finish. It is a state machine without I/O, and must be used by one goroutine at a time.
type IncarnationGC struct {
	dead         command.TxnID // Node, and the lowest Incarnation that stays
	participants participants  // all groups
	groups       []gcGroup     // by index in participants
	clean        int           // groups that are
	forgotten    int           // groups that have
	wake         time.Time     // no command is to be repeated before
	started      bool
	finished     bool
	recovering   map[txnAttempt]bool // the owner was asked to recover these
	now          time.Time
	effects      Effects
}

type gcGroup struct {
	open      []txnAttempt // as listed by the last Close
	clean     bool         // the last Close listed nothing
	forgotten bool
}

type txnAttempt struct {
	id      command.TxnID
	attempt command.Attempt
}

// NewIncarnationGC returns the collection of node's incarnations below first. groups are all groups of the cluster. It waits
// for Start.
func NewIncarnationGC(node ring.NodeID, first uint32, groups []ring.PartitionID) *IncarnationGC {
	return &IncarnationGC{
		dead:         command.TxnID{Node: node, Incarnation: first},
		participants: newParticipants(groups),
		groups:       make([]gcGroup, len(groups)),
		recovering:   make(map[txnAttempt]bool),
	}
}

// Step handles one event. The effects are valid until the next Step.
func (s *IncarnationGC) Step(now time.Time, ev Event) *Effects {
	s.now = now
	s.effects.reset()
	changed, wasClean := -1, s.allClean()
	switch ev := ev.(type) {
	case Start:
		s.started = true
	case *Reply:
		changed = s.find(ev.From)
		s.handleReply(changed, ev)
	case Failed:
		if changed = s.find(ev.From); changed >= 0 {
			s.participants[changed].sendFailed(ev.Command, now)
		}
	case Recovered:
		s.handleRecovered(txnAttempt{ev.ID, ev.Attempt})
	}
	switch {
	case !s.started || s.finished:
		return &s.effects
	case changed >= 0 && wasClean == s.allClean() && now.Before(s.wake): // looking at all groups for each reply would take quadratic time
		s.sendCommand(changed)
	default:
		s.wake = time.Time{}
		for i := range s.participants {
			s.sendCommand(i)
		}
	}
	s.effects.Wake = s.wake
	return &s.effects
}

// find returns the index of a group, or -1. That is usually its number.
func (s *IncarnationGC) find(p ring.PartitionID) int {
	if int(p) < len(s.participants) && s.participants[p].id == p {
		return int(p)
	}
	return s.participants.find(p)
}

func (s *IncarnationGC) allClean() bool { return s.clean == len(s.groups) }

func (s *IncarnationGC) handleReply(i int, ev *Reply) {
	if i < 0 || ev.Reply == nil || !s.started || s.finished {
		return
	}
	s.effects.Alarm = ev.Reply.Alarm
	switch r := ev.Reply; {
	case r.Kind == command.ReplyInDoubt: // of Close, or of a Forget that a group cannot execute yet
		s.handleOpen(i, r.InDoubt)
	case r.Kind == command.ReplyAck && ev.Command.Kind == command.KindForget && !s.groups[i].forgotten:
		s.groups[i].forgotten = true
		s.forgotten++
		s.finished = s.forgotten == len(s.groups)
		s.effects.Finished = s.finished
	}
}

// handleOpen has the open transactions of a group recovered. An empty list is final: a closed incarnation prepares nothing.
func (s *IncarnationGC) handleOpen(i int, open []*command.InDoubtTxn) {
	g := &s.groups[i]
	if g.clean {
		s.clean--
	}
	if g.clean = len(open) == 0; g.clean {
		s.clean++
	}
	s.participants[i].resendAt = s.now.Add(recheckInterval)
	g.open = g.open[:0]
	for _, o := range open {
		a := txnAttempt{o.ID, o.Attempt}
		g.open = append(g.open, a)
		if !s.recovering[a] {
			s.recovering[a] = true
			s.effects.Recover = append(s.effects.Recover, *o)
		}
	}
}

// handleRecovered closes again at once in the groups that listed a. If a is still open there, it is recovered again.
func (s *IncarnationGC) handleRecovered(a txnAttempt) {
	delete(s.recovering, a)
	for i := range s.groups {
		if slices.Contains(s.groups[i].open, a) {
			s.participants[i].resendAt = s.now
		}
	}
}

// sendCommand sends a group its next command, if that is due.
func (s *IncarnationGC) sendCommand(i int) {
	p := &s.participants[i]
	if id := s.groups[i].nextCommand(s.allClean()); p.schedule(id, s.now) {
		s.effects.Commands = append(s.effects.Commands, Command{
			To:       p.id,
			ID:       id,
			Kind:     id.Kind,
			Txn:      command.Txn{ID: s.dead},
			Deadline: s.now.Add(commandTimeout),
		})
	}
	s.wake = s.participants[i : i+1].nextResend(s.wake)
}

func (g *gcGroup) nextCommand(allClean bool) CommandID {
	switch {
	case !g.clean:
		return CommandID{Kind: command.KindClose}
	case allClean && !g.forgotten:
		return CommandID{Kind: command.KindForget}
	}
	return CommandID{}
}
