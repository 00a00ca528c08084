// Package replica wraps raft for one member of one group. It has no I/O, clock, goroutine or randomness. Tick, Step and Propose
// are its inputs, a Ready is its output.
//
// The package decides which messages may be sent before the fsync (leavesEarly), which proposals are lost (Propose), and how a group
// is reconfigured towards its placement (NextAction).
//
//	absent ── a leader addresses it ──► empty ── snapshot ──► learner ◄──► voter
//	   ▲                                                         │           │
//	   └──────── data deleted ──────── removed ◄─────────────────┴───────────┘
//
// Removed is final: the log keeps a tombstone for the replica's ID and all smaller ones.
//
// Nothing acknowledged is lost while a majority of each configuration keeps its disks. If a member's disk was replaced by an older
// copy, the next heartbeat of the same leader reveals it (RolledBackError). Another leader cannot notice. If such a member and one
// that was behind commit other entries than a third member has committed, the third notices that (ConflictError).
//
// # Where ringkv goes around raft
//
// This list is complete. A change that alters, invents, holds back or replaces anything of raft's adds its reason here.
//
//   - A leader's messages leave before its fsync (leavesEarly). raft counts the leader's own copy of an entry only after the fsync, and
//     the term of a leader is durable before it gets its votes.
//   - A new commit index alone is not synced (addHardState), and InitialState raises it to the applied index. Only committed entries
//     are applied, and a commit index that is too low is learned again.
//   - A refused vote names the voter's last applied entry (explainRefusals). An applied entry is committed, and its term is the one
//     that was applied.
//   - The receiver turns that into a MsgApp (learnFromRefusal). raft commits only if its own log has that index and term. Its answer
//     acknowledges a committed entry, or is a rejection, which at most makes a leader send entries again.
//   - Step drops messages for other replica IDs. The worker drops all messages while it installs a snapshot of raft, a MsgSnap
//     while it has another snapshot in hand, and entries for which its disk has no space. Executor and transport drop messages when their
//     queues are full. raft tolerates loss.
//   - The worker delays a MsgApp without entries, and drops it if a newer one follows (delayUpdate). The transport lets messages
//     without log data overtake the others. raft tolerates delay and reordering.
//   - A replica gets no ticks while it installs a snapshot of raft. That only delays its campaign.
//   - A follower that hears its leader withholds ticks until the election timeout is near, or anything else happens (rest). Then raft
//     gets all of them, so it acts at the same tick.
//   - A follower on a sick node gets every third tick (tickReplica). That delays its campaign, and its vote against a silent leader.
//   - Step returns an error for a heartbeat that commits beyond the log (rolledBack), where raft would panic. The node stops.
//   - Heartbeats and responses carry an entry that names a committed entry of their sender (namePositions). raft ignores entries in
//     these messages.
//   - Step returns an error for a leader's message that names a committed entry which conflicts with this replica's (stepFromLeader).
//     The node stops. A replica that has another leader only drops the message. All committed entries of a correct group belong to
//     one log, so neither happens there.
//   - A leader drops a response that names a committed entry which its log lacks (acceptsResponse). raft tolerates loss, and a leader
//     that can still commit has all committed entries.
//   - Campaign and ForgetLeader start an election before the timeout. That ends raft's leader lease early, on which no read relies.
//     Votes follow raft's rules.
//   - A leader proposes nothing for an election timeout after it has told a transferee to campaign (awaitCampaign), even if raft has given
//     the transfer up. raft may drop any proposal.
//   - Reconfigure proposes the end of a joint configuration that raft has not left (stuckInJointConfig). raft checks it like any
//     other change.
//   - Proposals are passed in as one MsgProp (propose), as RawNode.Propose does with a single one. They are never forwarded, which
//     would leave the tag on another node.
//   - The worker replaces the metadata of a MsgSnap by that of the present state. That state is applied, hence committed, and not
//     older than the one raft asked for.
//   - The worker sends no snapshot from a damaged replica, or to a node that lacks disk space (sendSnapshot). It reports a failed
//     transfer, and raft asks again.
//   - The worker writes the first state of a new cluster's groups as if they were restored from a snapshot (worker.Bootstrap). All
//     first members write the same state.
//   - The worker resets the log to a snapshot whose installation a crash interrupted, and restores a damaged state machine from a
//     snapshot. Both contain only committed entries. Term and vote never go back, and entries are dropped only if the log lacks the
//     snapshot's last entry, so that none of them after it can be committed. A restored replica gets a new RawNode, as after a restart.
//   - Answers to the leader carry the replica's Condition in a field that raft ignores. It only guides transfers and reconfigurations.
//   - The worker marks the MsgAppResp of a replica with watchers in a field that raft ignores (markIfWatched). It only ends a delay.
//   - A halted replica tells raft that it has applied entries which it skips (Skip). raft uses that index to allow campaigns and
//     changes of members, and has got every configuration up to it.
//   - The worker tells a halted replica in a field of heartbeats that raft ignores how far the leader's log is compacted. That replica may
//     compact as far (haltedTo). It then restarts as if it had applied those entries, and stays halted until it gets a snapshot.
//   - A halted replica that has lost its configuration starts raft without members, and Skip passes no changes on (openHalted). It
//     votes and stores entries by its intact log, and never campaigns.
//   - Package readindex confirms reads instead of raft's ReadIndex, which asks per group and waits for fsyncs. Its DESIGN.md has
//     the proof. Step drops raft's messages for it.
//
// AsyncStorageWrites is not used, since one fsync already covers all groups.
package replica

import (
	"cmp"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Config configures a Replica.
type Config struct {
	Group ring.PartitionID
	ID    ID
	Log   Log

	// Applied, AppliedTerm and Conf come from the state machine. Conf is encoded by EncodeConf, and nil for an empty replica.
	Applied     uint64
	AppliedTerm uint64
	Conf        []byte

	ElectionTicks  int // default 15
	HeartbeatTicks int // default 5

	// InflightBytes limits the entries under way to one member; a Ready has a quarter as many bytes of committed ones. One entry is always
	// allowed. Default 16 MiB.
	InflightBytes uint64

	Logger raft.Logger
}

// Limits of one group's memory and messages.
const (
	maxUncommittedBytes  = 32 << 20
	defaultInflightBytes = 16 << 20
	maxInflightMsgs      = 256
	maxMessageBytes      = 1 << 20
	// maxEntries limits what raft reads from the log at once, and so the entries that one Ready applies. Small entries take their time
	// whatever their size, and all groups of the node wait meanwhile.
	maxEntries = 4096
)

// Replica is one member of one raft group. It is not safe for concurrent use.
type Replica struct {
	group ring.PartitionID
	id    ID
	raw   *raft.RawNode
	view  *logView

	applied     uint64
	appliedTerm uint64
	conf        *raftpb.ConfState

	role raft.StateType
	lead ID
	term uint64

	pending   bool              // the last answer of raftReady
	hard      raftlog.HardState // raft's last hard state
	unwritten bool              // hard is not in the log yet

	queue     []*raftpb.Entry     // proposals for the next Ready
	tags      []Tag               // their tags
	refused   []Tag               // tags of proposals that raft refused
	proposed  []Tag               // tags of proposals that raft accepted since the last Ready, in order
	unapplied map[uint64]proposal // own proposals in the log, by index
	barrier   *uint64             // of Barrier: the index that the last entry of queue will get; nil if nobody asks

	committed committedLog
	matched   leadership      // whose log is known to continue the committed entries
	proofs    map[ID]position // committed entries that conflict with those of followers, for their next heartbeats

	condition  Condition
	conditions map[ID]Condition // of other members, as they last reported; healthy ones are absent

	unindexed        bool        // see SetUnindexed
	uninformed       bool        // see SetUninformed
	unindexedTerm    uint64      // the term in which this replica has last been found unindexed as a leader
	unindexedMembers map[ID]bool // as they last reported; indexed ones are absent

	electionTicks  int
	heartbeatTicks int
	ledTicks       int // that raft has got since this replica last became the leader
	rest           rest

	recent recentIndex

	stepDelay     int // ticks until the next step of a reconfiguration
	transferDelay int // ticks until the next leadership transfer
	handingOver   int // ticks for which the last transfer may still take effect

	// transferee is the member that this leader has last told to campaign. It may still do so for awaitingCampaign ticks, and the leader
	// proposes nothing meanwhile. See awaitCampaign.
	transferee       ID
	awaitingCampaign int
}

// New starts a replica from its log and its state machine.
func New(c Config) (*Replica, error) {
	r := &Replica{
		group: c.Group, id: c.ID, electionTicks: cmp.Or(c.ElectionTicks, 15), heartbeatTicks: cmp.Or(c.HeartbeatTicks, 5),
		applied: c.Applied, appliedTerm: c.AppliedTerm,
		unapplied: make(map[uint64]proposal), proofs: make(map[ID]position), conditions: make(map[ID]Condition),
		unindexedMembers: make(map[ID]bool),
	}
	conf, err := DecodeConf(c.Conf)
	if err != nil {
		return nil, fmt.Errorf("partition %d: %w", c.Group, err)
	}
	r.conf = conf
	r.view = &logView{group: c.Group, log: c.Log, r: r}
	if c.Applied > 0 && c.Applied > c.Log.LastIndex(c.Group) {
		return nil, fmt.Errorf("partition %d: state machine at index %d is ahead of the log's last index %d",
			c.Group, c.Applied, c.Log.LastIndex(c.Group))
	}
	if first := c.Log.FirstIndex(c.Group); c.Applied+1 < first {
		return nil, fmt.Errorf("partition %d: state machine at index %d, but the log begins at %d: the entries in between are lost; "+
			"empty this node's data directory to restore it from the other nodes",
			c.Group, c.Applied, first)
	}
	raw, err := raft.NewRawNode(r.raftConfig(c))
	if err != nil {
		return nil, fmt.Errorf("partition %d: %w", c.Group, err)
	}
	r.raw = raw
	r.term = raw.BasicStatus().GetTerm()
	if err := r.loadCommitted(); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *Replica) raftConfig(c Config) *raft.Config {
	inflight := cmp.Or(c.InflightBytes, defaultInflightBytes)
	return &raft.Config{
		ID:                        uint64(c.ID),
		ElectionTick:              r.electionTicks,
		HeartbeatTick:             r.heartbeatTicks,
		Storage:                   r.view,
		Applied:                   c.Applied,
		MaxSizePerMsg:             maxMessageBytes,
		MaxCommittedSizePerReady:  inflight / 4,
		MaxUncommittedEntriesSize: maxUncommittedBytes,
		MaxInflightMsgs:           maxInflightMsgs,
		MaxInflightBytes:          inflight,
		CheckQuorum:               true,
		PreVote:                   true,
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
		Logger:                    c.Logger,
	}
}

// ID returns the replica's ID.
func (r *Replica) ID() ID { return r.id }

// Leader returns the known leader, 0 if there is none.
func (r *Replica) Leader() ID { return r.lead }

// Term returns the known term.
func (r *Replica) Term() uint64 { return r.term }

// Leading reports whether this replica leads its group.
func (r *Replica) Leading() bool { return r.role == raft.StateLeader }

// LatestLeader returns the leader and term as of the last message. Leader and Term are as of the last Ready.
func (r *Replica) LatestLeader() (leader ID, term uint64) {
	s := r.raw.BasicStatus()
	return ID(s.Lead), s.GetTerm()
}

// Serving reports whether this replica leads and has applied an entry of its own term. Only then has it applied every
// acknowledged write. A halted replica never serves.
func (r *Replica) Serving() bool {
	return r.Leading() && r.appliedTerm == r.term && r.condition != Halted
}

// SentCommit returns the highest commit index in the messages of all Readys so far. Other members may have applied up to it.
func (r *Replica) SentCommit() uint64 { return r.hard.Commit }

// AppliedIndex returns the index of the last applied entry.
func (r *Replica) AppliedIndex() uint64 { return r.applied }

// Conf returns the applied configuration. The caller must not change it.
func (r *Replica) Conf() *raftpb.ConfState { return r.conf }

// Tick advances the replica's clock by one tick.
func (r *Replica) Tick() {
	r.tickRaft()
	if r.Leading() {
		r.recent.tick(r.lastIndex())
	}
	r.stepDelay = max(0, r.stepDelay-1)
	r.transferDelay = max(0, r.transferDelay-1)
	r.handingOver = max(0, r.handingOver-1)
	r.awaitingCampaign = max(0, r.awaitingCampaign-1)
}

// Step processes a message from another member. It ignores messages to other replica IDs, which belong to earlier replicas of
// this node. An error is final: this replica has lost what it acknowledged (*RolledBackError), or has committed other entries than
// the leader (*ConflictError). The replica keeps the message's entries.
func (r *Replica) Step(m *raftpb.Message) error {
	if ID(m.GetTo()) != r.id {
		return nil
	}
	switch m.GetType() {
	case raftpb.MsgReadIndex, raftpb.MsgReadIndexResp:
		return nil // package readindex confirms reads; raft panics at some of these messages
	case raftpb.MsgHeartbeat, raftpb.MsgApp, raftpb.MsgSnap:
		return r.stepFromLeader(m)
	case raftpb.MsgHeartbeatResp, raftpb.MsgAppResp:
		if !r.acceptsResponse(m) {
			return nil
		}
	}
	r.endRest()
	r.noteCondition(m)
	// raft returns an error for messages that it ignores, such as an answer from a removed replica.
	_ = r.raw.Step(m)
	if refusesVote(m) {
		r.learnFromRefusal(m)
	}
	return nil
}

// rolledBack detects a log that ends before entries which this replica has acknowledged. raft would panic. The commit index of
// a heartbeat is at most the index that the leader knows to be durable here.
func (r *Replica) rolledBack(m *raftpb.Message) error {
	last := r.view.log.LastIndex(r.group)
	if m.GetCommit() <= last || m.GetTerm() < r.raw.BasicStatus().GetTerm() {
		return nil
	}
	return &RolledBackError{Partition: r.group, Acknowledged: m.GetCommit(), Last: last}
}

// Campaign starts an election at once, also if one is under way. The replica forgets its leader. It is meant for a sole voter,
// and for the loss of the leader's node.
func (r *Replica) Campaign() {
	r.endRest()
	_ = r.raw.Campaign()
}

// ForgetLeader makes the replica vote for another leader at once, after the loss of the leader's node.
func (r *Replica) ForgetLeader() {
	r.endRest()
	_ = r.raw.ForgetLeader()
}

// Unreachable reports that messages to a member were lost.
func (r *Replica) Unreachable(to ID) { r.raw.ReportUnreachable(uint64(to)) }

// NodeDisconnected reports all members on a node as unreachable.
func (r *Replica) NodeDisconnected(node ring.NodeID) {
	r.Members(func(id ID, _ Member) {
		if id.Node() == node {
			r.Unreachable(id)
		}
	})
}

// SnapshotSent reports the end of a snapshot's transfer. The owner must call it once for the last MsgSnap to a member.
func (r *Replica) SnapshotSent(to ID, ok bool) {
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
	}
	r.raw.ReportSnapshot(uint64(to), status)
}

// stateOf converts raft's hard state for the log.
func (r *Replica) stateOf(hs *raftpb.HardState) raftlog.HardState {
	return raftlog.HardState{Replica: uint64(r.id), Term: hs.GetTerm(), Vote: hs.GetVote(), Commit: hs.GetCommit()}
}
