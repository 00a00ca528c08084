package worker

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/locktable"
)

// StateListener receives the state of the local replicas, which others may read at any time, also during a turn. It must not
// block.
type StateListener interface {
	// ReplicasChanged is called before a replica sends anything in a new term or configuration, and before it sends a higher
	// commit index. It is called again once the engine shows newly applied entries.
	ReplicasChanged(changed []ReplicaState)
	// ReplicaRemoved is called when a replica is destroyed or restored.
	ReplicaRemoved(p ring.PartitionID)
}

// ReplicaState is the published state of a replica. Serving, Commit, Applied and Clock are only set for a leader. A follower
// has a Leader only once their logs have matched.
type ReplicaState struct {
	readindex.ReplicaState
	Clock    Clock             // the partition clock
	Locks    *locktable.Filter // keys that transactions may hold
	Progress *storage.Progress // how much of the log the engine shows

	Damaged bool
	Refusal error // why the replica answers no linearizable read; nil if it does

	conf *raftpb.ConfState // the source of Voters and Outgoing, compared instead of them
}

// updateState collects the state of g for the next publish, if it has changed.
func (g *group) updateState() {
	if g.host.cfg.States == nil {
		return
	}
	s := ReplicaState{ReplicaState: readindex.ReplicaState{
		Group: g.id, Replica: g.rep.ID(), Term: g.rep.Term(), Leading: g.rep.Leading(), Leader: g.rep.Leader(),
	}, Locks: g.part.LockFilter(), Progress: g.part.Progress(), conf: g.rep.Conf()}
	s.Damaged, s.Refusal = !g.healthy(), g.refusal()
	s.Voters, s.Outgoing = s.conf.GetVoters(), s.conf.GetVotersOutgoing()
	if s.Leading {
		s.Serving, s.Commit, s.Applied = g.rep.Serving(), g.rep.SentCommit(), g.rep.AppliedIndex()
		if s.Applied > s.Commit { // a read at Commit would miss an acknowledged write; the Ready that commits an entry raises it first
			panic(g.broken("entry %d is applied, but the commit index is %d", s.Applied, s.Commit))
		}
		s.Clock = g.clock
		if !s.Serving && s.Refusal == nil && s.Progress.Mode() != layout.Serving {
			s.Refusal = replica.ErrDropped // a new leader may have yet to apply a promotion or a resume
		}
		if g.halted() {
			s.Applied = 0 // the engine may lack its last entries
		}
	} else {
		s.Leader = g.rep.MatchedLeader() // reads at a follower compare only indexes
	}
	if s.equal(&g.published) {
		return
	}
	g.published = s
	g.host.changedStates = append(g.host.changedStates, s)
}

func (s *ReplicaState) equal(o *ReplicaState) bool {
	return s.Term == o.Term && s.Commit == o.Commit && s.Applied == o.Applied && s.Leading == o.Leading && s.Serving == o.Serving &&
		s.Replica == o.Replica && s.Leader == o.Leader && s.Clock == o.Clock && s.Locks == o.Locks && s.conf == o.conf &&
		s.Damaged == o.Damaged && errors.Is(s.Refusal, o.Refusal)
}

// publish passes the collected states to Config.States.
func (h *host) publish() {
	if len(h.changedStates) > 0 {
		h.cfg.States.ReplicasChanged(h.changedStates)
		h.changedStates = reuse(h.changedStates)
	}
}

// NoteReads reports that clients have read keys that this node leads. The worker itself does not see most reads.
func (w *Worker) NoteReads() { w.janitor.noteRequest() }

// Idle reports whether no client has sent a request for about a second.
func (w *Worker) Idle() bool { return w.janitor.idle() }
