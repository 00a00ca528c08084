package worker

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// No answer depends on this file for being right: the engine returns ErrCorrupt instead of data that it cannot verify. This file
// keeps a group available while one of its replicas is damaged. DESIGN.md has the conditions and what each allows.

// MarkDamaged marks the replica of p as damaged, durably. It stays so until its state is replaced, or until UnmarkDamaged.
func (w *Worker) MarkDamaged(p ring.PartitionID) {
	g := w.replicas.groups[p]
	if g == nil || g.installing() {
		return
	}
	if w.cfg.Losses != nil && !w.replicas.hasLoss(p) {
		if err := w.cfg.Losses.RecordLost(layout.DamageMark(p)); err != nil {
			w.cfg.Logger.Warn("the mark of a damaged replica is not stored", "partition", p, "err", err)
		}
	}
	w.Distrust(p)
}

// Distrust treats the replica of p as damaged until its state is replaced or the node restarts.
func (w *Worker) Distrust(p ring.PartitionID) {
	if g := w.replicas.groups[p]; g != nil {
		g.distrust()
	}
}

func (g *group) distrust() {
	g.backlogged = false // the end of the backlog must not end this damage
	if g.install == nil && g.healthy() {
		g.rep.SetCondition(replica.Damaged)
		g.handOver()
	}
}

// UnmarkDamaged takes MarkDamaged back after the caller has verified all of the replica. It changes nothing if the engine has lost
// keys of p, or if the log does not continue the state.
func (w *Worker) UnmarkDamaged(p ring.PartitionID) {
	g := w.replicas.groups[p]
	if g == nil || g.installing() || g.healthy() || g.backlogged || g.halted() && g.storedMeta().Applied+1 < w.cfg.Log.FirstIndex(p) {
		return
	}
	if w.cfg.Losses != nil {
		if err := w.cfg.Losses.ForgetLost(layout.DamageMark(p)); err != nil {
			w.cfg.Logger.Warn("the mark of a damaged replica is not removed", "partition", p, "err", err)
		}
	}
	switch {
	case w.replicas.hasLoss(p):
	case g.halted():
		err := w.replicas.reopen(g)
		if err == nil {
			err = w.fields.refresh() // the replica is a new one, which must know whether it lacks an index
		}
		if err == nil && p == ring.MetaPartition {
			err = w.readState()
		}
		w.err = cmp.Or(w.err, err)
	default:
		g.rep.SetCondition(replica.Healthy)
		g.handOver()
	}
}

// Damaged reports whether this node has a replica of p that is damaged or halted.
func (w *Worker) Damaged(p ring.PartitionID) bool {
	g := w.replicas.groups[p]
	return g != nil && !g.healthy()
}

func (g *group) healthy() bool { return g.rep.Condition() == replica.Healthy }
func (g *group) halted() bool  { return g.rep.Condition() == replica.Halted }

// foundDamage handles an ErrCorrupt after which the state machine can go on.
func (g *group) foundDamage(err error) {
	g.distrust()
	g.host.cfg.reportDamage(g.id, err)
}

func (c *Config) reportDamage(p ring.PartitionID, err error) {
	if c.OnDamage != nil {
		c.OnDamage(p, err)
	}
}

// halt stops the state machine of a replica. raft goes on. The engine must have no writes of a half-applied entry.
func (g *group) halt() {
	g.backlogged = false
	g.failPending()
	g.part = emptyPartition(g.id)
	g.pauseChangeLog()
	g.rep.SetCondition(replica.Halted)
	g.handOver()
}

// handOver transfers the leadership of a damaged replica if a voter is in a better condition, and publishes what readers may do.
func (g *group) handOver() {
	if g.rep.HealthierVoter() {
		g.rep.TransferLeadership()
	}
	g.updateState()
	g.host.publish()
	g.schedule()
}

// refusal returns why a replica answers no linearizable read and takes no write, nil if it does. A damaged leader serves only if no
// voter is in a better condition.
func (g *group) refusal() error {
	switch {
	case g.healthy():
		return nil
	case !g.rep.Leading() || g.rep.HealthierVoter():
		return replica.ErrDropped
	case g.halted():
		return errHalted
	}
	return nil
}

var errHalted = fmt.Errorf("%w: no replica of the partition that runs can apply its log", engine.ErrCorrupt)

// verifyCommand returns ErrCorrupt if a command needs a record that this leader cannot read, and no healthy replica could apply it
// instead. The entry would halt the replica. Without it the other keys stay available.
func (g *group) verifyCommand(data []byte) error {
	if !g.verifiesCommands() {
		return nil
	}
	b := g.host.cfg.Engine.Batch() // unlike a view, it fills the cache that the entry will use
	defer b.Discard()
	err := g.part.VerifyCommand(b, data, !g.healthy())
	if kind := command.KindOf(data); err == nil && (kind == command.KindPrepare || kind == command.KindSingle) && command.HasRanges(data) {
		err = g.verifyRanges(b, data)
	}
	if !errors.Is(err, engine.ErrCorrupt) {
		return nil
	}
	g.foundDamage(err)
	return err
}

// verifiesCommands reports whether this replica, as leader, is damaged or the only voter.
func (g *group) verifiesCommands() bool {
	return !g.healthy() || len(g.rep.Conf().GetVoters()) <= 1 && g.host.cfg.Losses != nil
}

// storedMeta returns the bookkeeping of a replica in the engine, the zero Meta if that is lost.
func (g *group) storedMeta() layout.Meta {
	v := g.host.cfg.Engine.View()
	defer v.Close()
	m, _ := layout.ReadMeta(v, g.id)
	return m
}

// openHalted starts a replica whose state machine cannot be opened, or is behind its log. If its Meta is lost or behind, it knows only what
// its log says: the entries before the first one are committed. A Meta that is behind still has their configuration (haltedTo).
func (s *replicaSet) openHalted(id ring.PartitionID, rid replica.ID) (*group, error) {
	v := s.cfg.Engine.View()
	m, err := layout.ReadMeta(v, id)
	v.Close()
	if first := s.cfg.Log.FirstIndex(id); err != nil || m.Applied+1 < first {
		m = layout.Meta{Applied: first - 1, Conf: m.Conf}
		if m.AppliedTerm, err = s.cfg.Log.Term(id, m.Applied); err != nil {
			return nil, err
		}
	}
	return s.start(id, rid, emptyPartition(id), m, replica.Halted)
}

// emptyPartition stands in for the state machine of a halted replica: it has no keys, no locks and no work that is due.
func emptyPartition(id ring.PartitionID) *storage.Partition {
	part, err := storage.OpenPartition(noKeys{}, id)
	if err != nil {
		panic(fmt.Sprintf("open an empty partition: %v", err)) // noKeys never fails
	}
	return part
}

type noKeys struct{}

func (noKeys) Get([]byte) ([]byte, error) { return nil, engine.ErrNotFound }

func (noKeys) Scan(_, _ []byte, _ bool, _ func(key, value []byte) (bool, error)) error { return nil }
