package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// position is that of an entry in a raft log.
type position struct{ term, index uint64 }

func (p position) compare(o position) int {
	return cmp.Or(cmp.Compare(p.term, o.term), cmp.Compare(p.index, o.index))
}

// member is a replica of a partition on a stopped node.
type member struct {
	node   *Node
	id     ring.PartitionID
	number replica.ID         // 0 if the log does not have it
	part   *storage.Partition // nil if the state machine cannot be opened
	stored layout.Meta        // as of the last open
	log    *raftlog.Log       // that of its node, or of the replica that it follows
	last   position           // the last entry that it has, in the log or applied
	commit uint64             // the node knew that entries up to this index are committed
	// logged reports whether the log has the last entry that was applied when the node stopped, and so may have later ones. After an
	// installed snapshot it may not, and the entries there may never have been committed.
	logged bool

	confChanged bool    // the applied log changed the members, which Meta.Conf does not show
	logDamaged  bool    // a part of the log cannot be applied
	damage      *damage // nil if its state is whole
}

// errNoReplica is returned for a partition that a node does not have any more, or not yet.
var errNoReplica = errors.New("no replica")

// errInstalling is returned for a replica of which only a part is installed, if the rest cannot be read.
var errInstalling = errors.New("the node stopped while it received the partition")

// partitions returns all partitions that the node has anything of.
func (n *Node) partitions() ([]ring.PartitionID, error) {
	v := n.Engine.View()
	defer v.Close()
	ids, err := layout.Partitions(survivingView{v, n.lost()})
	if err == nil && n.Log != nil {
		ids = append(ids, n.Log.Groups()...)
	}
	slices.Sort(ids)
	return slices.Compact(ids), err
}

// openMember opens a replica, and first finishes the installation of a snapshot that the end of the node interrupted. It returns a
// *lossError if the replica has lost records.
func (n *Node) openMember(id ring.PartitionID) (*member, error) {
	m, err := n.newMember(id)
	if err != nil {
		return nil, err
	}
	if _, err = n.finishInstall(id); err == nil {
		err = m.open()
	}
	if lost := lostIn(n.lost(), id); len(lost) > 0 && (err == nil || errors.Is(err, engine.ErrCorrupt)) {
		err = &lossError{id, lost}
	}
	if err != nil {
		return nil, err
	}
	return m, m.readLog()
}

// newMember returns a member that is not open yet, or errNoReplica if the log says that the replica was removed.
func (n *Node) newMember(id ring.PartitionID) (*member, error) {
	m := &member{node: n, id: id, log: n.Log}
	if n.Log == nil {
		return m, nil
	}
	state, _ := n.Log.HardState(id)
	if state.Removed {
		return nil, errNoReplica
	}
	m.number = replica.ID(state.Replica)
	return m, nil
}

// open reads the state machine, and expects nothing of the log.
func (m *member) open() error {
	part, err := m.openPartition()
	if errors.Is(err, storage.ErrPending) {
		return errNoReplica // it was being deleted
	}
	if err != nil {
		return err
	}
	if part.Meta().Applied == 0 {
		return errNoReplica // it waited for its first snapshot
	}
	m.reset(part.Meta())
	m.part = part
	return nil
}

func (m *member) openPartition() (*storage.Partition, error) {
	v := m.node.Engine.View()
	defer v.Close()
	return storage.OpenPartition(v, m.id)
}

// reset leaves a member with a Meta, and without a state machine and a log.
func (m *member) reset(at layout.Meta) {
	m.part, m.stored, m.last, m.commit, m.logged = nil, at, position{at.AppliedTerm, at.Applied}, at.Applied, false
}

func (m *member) meta() layout.Meta {
	if m.part == nil {
		return m.stored
	}
	return m.part.Meta()
}

// readLog notes how far the node's log continues the replica.
func (m *member) readLog() error {
	if m.logged = m.hasApplied(); !m.logged {
		return nil
	}
	state, _ := m.log.HardState(m.id)
	last := m.log.LastIndex(m.id)
	term, err := m.log.Term(m.id, last)
	m.last, m.commit = position{term, last}, max(m.commit, min(state.Commit, last), m.log.FirstIndex(m.id)-1)
	return err
}

// finishInstall repeats an interrupted installation of a snapshot, as a node does when it starts.
func (n *Node) finishInstall(id ring.PartitionID) (installed bool, err error) {
	v := n.Engine.View()
	marker, err := layout.ReadMarker(v, id)
	v.Close()
	if err != nil || marker.Kind != layout.InstallMarker {
		return false, err
	}
	if err := n.install(id, marker.File); err != nil {
		return false, fmt.Errorf("%w: %w", errInstalling, err)
	}
	return true, nil
}

func (n *Node) install(id ring.PartitionID, name string) error {
	file, err := n.Snapshot(name)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	if err := n.forgetLost(id); err != nil {
		return err
	}
	in, err := snapshot.NewInstaller(n.Engine, id, file, name)
	for done := false; err == nil && !done; {
		done, err = in.Step()
	}
	return err
}

// hasApplied reports whether the log has the last applied entry.
func (m *member) hasApplied() bool {
	at := m.meta()
	if m.log == nil || at.Applied > m.log.LastIndex(m.id) {
		return false
	}
	term, err := m.log.Term(m.id, at.Applied)
	return errors.Is(err, raftlog.ErrCompacted) || err == nil && term == at.AppliedTerm // catchUp reports entries that are missing
}

// hasGap reports whether entries are missing between the last applied one and the log.
func (m *member) hasGap() bool { return m.logged && m.log.FirstIndex(m.id) > m.meta().Applied+1 }

// canFollow reports whether the log of another replica continues the state of this one.
func (m *member) canFollow(o *member) bool {
	at := m.meta()
	if !o.logged || at.Applied > o.last.index {
		return false
	}
	term, err := o.log.Term(m.id, at.Applied)
	return err == nil && term == at.AppliedTerm
}

// follow has the replica use the log of another one, if it can.
func (m *member) follow(o *member) bool {
	if !m.canFollow(o) {
		return false
	}
	m.log, m.last, m.commit, m.logged = o.log, o.last, max(o.commit, m.meta().Applied), true
	return true
}

// has reports whether the replica has the entry of another one.
func (m *member) has(p position) bool {
	if p.index <= m.commit {
		return true // both are committed, so they are the same
	}
	if p.index > m.last.index {
		return false
	}
	term, err := m.log.Term(m.id, p.index)
	return err == nil && term == p.term
}

// committed returns the last entry that the node knew to be committed.
func (m *member) committed() position {
	if at := m.meta(); at.Applied == m.commit {
		return position{at.AppliedTerm, at.Applied}
	}
	term, _ := m.log.Term(m.id, m.commit) // it is above the applied index, so the log has it
	return position{term, m.commit}
}

// newest returns the replica to take: the one that raft would elect among those with all entries that are known to be committed.
func newest(all []*member) *member {
	best := slices.MaxFunc(all, func(a, b *member) int { return cmp.Compare(a.commit, b.commit) })
	known := best.committed()
	for _, m := range all {
		if m.has(known) && m.last.compare(best.last) > 0 {
			best = m
		}
	}
	return best
}

// eachEntry calls fn for the entries of the log from an index on.
func (m *member) eachEntry(ctx context.Context, from uint64, fn func(e *raftlog.Entry) error) error {
	const read = 4 << 20
	if !m.logged {
		return nil
	}
	log := m.log
	for from = max(from, log.FirstIndex(m.id)); from <= m.last.index; {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		entries, err := log.Entries(m.id, from, m.last.index+1, read)
		if err != nil {
			return err
		}
		for i := range entries {
			if err := fn(&entries[i]); err != nil {
				return err
			}
		}
		from += uint64(len(entries))
	}
	return nil
}

// catchUp applies the rest of the log. It returns how many of the entries may never have been committed.
func (m *member) catchUp(ctx context.Context) (uncertain int, err error) {
	return m.applyUpTo(ctx, m.node.Engine, m.last.index)
}

// applyUpTo is catchUp for the entries up to an index, through an engine that stands for the node's.
func (m *member) applyUpTo(ctx context.Context, through engine.Engine, index uint64) (uncertain int, err error) {
	if m.hasGap() {
		return 0, engine.Corruptf("partition %d has applied entry %d, and its log begins with %d", m.id, m.meta().Applied, m.log.FirstIndex(m.id))
	}
	a := applier{m.part, storage.NewBatch(through)}
	defer a.batch.Discard()
	err = m.eachEntry(ctx, m.part.Meta().Applied+1, func(e *raftlog.Entry) error {
		if e.Index > index {
			return nil
		}
		if e.Index > m.commit && len(e.Data) > 0 {
			uncertain++
		}
		if e.Type != entryNormal {
			e.Data, m.confChanged = nil, true
		}
		_, err := a.apply(e.Index, e.Term, e.Data)
		return err
	})
	if err != nil {
		return uncertain, err
	}
	return uncertain, a.commit()
}

// entryNormal is the type of entries with commands (raftpb.EntryNormal).
const entryNormal = 0

// execute applies a command after the last entry.
func (m *member) execute(kind command.Kind, t *command.Txn) (*command.TxnReply, error) {
	a := applier{m.part, storage.NewBatch(m.node.Engine)}
	defer a.batch.Discard()
	at := m.part.Meta()
	res, err := a.apply(at.Applied+1, at.AppliedTerm, command.Append(nil, &command.Command{Kind: kind, Clock: at.Clock, Txn: t}))
	if err != nil {
		return nil, err
	}
	if res.Txn == nil {
		return nil, fmt.Errorf("partition %d refuses command %d about transaction %v", m.id, kind, t.ID)
	}
	return res.Clone().Txn, a.commit()
}

// applier applies entries in batches.
type applier struct {
	part  *storage.Partition
	batch *storage.Batch
}

func (a applier) apply(index, term uint64, data []byte) (command.Result, error) {
	res, err := a.batch.Apply(a.part, index, term, data)
	if !errors.Is(err, storage.ErrBatchFull) {
		return res, err
	}
	if err := a.commit(); err != nil {
		return command.Result{}, err
	}
	return a.batch.Apply(a.part, index, term, data)
}

func (a applier) commit() error {
	if err := a.batch.Commit(); err != nil {
		return err
	}
	a.part.Committed()
	return nil
}
