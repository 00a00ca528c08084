package worker

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Losses is the durable record of the key ranges that an engine has lost to damage. Reads in them fail with ErrCorrupt.
type Losses interface {
	Lost() []engine.KeyRange
	RecordLost(engine.KeyRange) error
	// ForgetLost lets reads in a range succeed again. They may then find older versions of keys.
	ForgetLost(engine.KeyRange) error
	// Salvage replaces the damaged files that the engine has found, and records what they lose.
	Salvage() error
}

var errLost = fmt.Errorf("%w: a damaged table has lost keys of the partition", engine.ErrCorrupt)

// MarkLosses marks every replica of which the engine has lost keys, and forgets the losses of other partitions. If an index
// has lost entries, all are built again.
func (w *Worker) MarkLosses() {
	if w.cfg.Losses == nil || len(w.cfg.Losses.Lost()) == 0 {
		return
	}
	w.replicas.forgetLogPosition()
	unused := engine.KeyRange{Start: []byte{}} // by any replica that this node has ever had
	stored := append(w.cfg.Log.Groups(), layout.IndexPartition)
	slices.Sort(stored)
	for _, p := range stored {
		keys := layout.PartitionRange(p)
		unused.End = keys.Start
		w.replicas.forgetUnused(unused)
		unused = engine.KeyRange{Start: keys.End}
		switch g := w.replicas.groups[p]; {
		case !w.replicas.hasLoss(p), w.replicas.deleting(p):
		case p == layout.IndexPartition:
			w.cfg.Logger.Warn("a damaged table may have had a part of the key index or of the field indexes; building them again")
			w.RebuildIndex()
			w.RebuildFieldIndexes()
			if w.err == nil { // first, or an index would count as complete without its lost entries
				w.replicas.forgetUnused(keys)
			}
		case g == nil:
			w.replicas.startDeletion(p) // the deletions of its keys may be lost
		case !g.installing():
			g.foundDamage(errLost)
		}
	}
	if unused.Start != nil {
		w.replicas.forgetUnused(unused)
	}
}

// forgetLogPosition forgets a loss of nothing but layout.DurableLogRecord. That is a lower bound, so an older one will do. The loss would
// mark the replica of the metadata, which a sole node can neither repair nor give up.
func (s *replicaSet) forgetLogPosition() {
	if s.cfg.Losses == nil {
		return
	}
	start, end := layout.PartitionRange(ring.MetaPartition).Start, layout.MetaKey(ring.MetaPartition, layout.MetaRecord)
	for _, r := range s.cfg.Losses.Lost() {
		if bytes.Compare(r.Start, start) >= 0 && r.End != nil && bytes.Compare(r.End, end) <= 0 {
			s.forgetUnused(r)
		}
	}
}

func (s *replicaSet) forgetUnused(keys engine.KeyRange) {
	if !s.lost(keys) {
		return
	}
	if err := s.forgetLost(keys); err != nil {
		s.cfg.Logger.Warn("a lost range of keys without a replica is not forgotten", "err", err)
	}
}

func (s *replicaSet) forgetLost(keys engine.KeyRange) error {
	s.rewinds++
	return s.cfg.Losses.ForgetLost(keys)
}

func (s *replicaSet) hasLoss(p ring.PartitionID) bool { return s.lost(layout.PartitionRange(p)) }

// lost reports whether the engine has lost keys in a range.
func (s *replicaSet) lost(keys engine.KeyRange) bool {
	return s.cfg.Losses != nil && slices.ContainsFunc(s.cfg.Losses.Lost(), keys.Overlaps)
}

// maxWipes is how often an installation or a deletion starts again in a row without getting further. Then it is given up.
const maxWipes = 20

// wipe lets an installation or a deletion remove all keys of a partition, although tables are damaged.
type wipe struct {
	steps    int // since the last start
	restarts int // since the last loss that was new
	seen     map[string]bool
}

// noteLosses counts a loss in keys as progress if the wipe has not met it before: a damaged table was replaced.
func (x *wipe) noteLosses(lost []engine.KeyRange, keys engine.KeyRange) {
	if x.seen == nil {
		x.seen = make(map[string]bool)
	}
	for _, r := range lost {
		if r.Overlaps(keys) && !x.seen[string(r.Start)] {
			x.seen[string(r.Start)], x.restarts = true, 0
		}
	}
}

// mustRestart is called after each step but the last, with the error of the step. If damage is in the way, the caller starts again.
// If it stays in the way, the error is errGivenUp.
//
// The engine forgets the losses of p only right after the first step, which has replaced the partition's Meta by a marker. Outdated keys
// may appear then. Nobody reads them, also after a crash, because the marker is newer than the losses and is synced first.
func (s *replicaSet) mustRestart(x *wipe, p ring.PartitionID, stepErr error) (bool, error) {
	x.steps++
	damaged := errors.Is(stepErr, engine.ErrCorrupt) || stepErr == nil && s.hasLoss(p)
	if !damaged || s.cfg.Losses == nil {
		return false, stepErr
	}
	x.noteLosses(s.cfg.Losses.Lost(), layout.PartitionRange(p))
	if x.restarts++; x.restarts > maxWipes {
		return false, fmt.Errorf("%w: the partition stays damaged while it is replaced: %w", errGivenUp, cmp.Or(stepErr, errLost))
	}
	marked := x.steps == 1 && stepErr == nil
	if x.steps = 0; !marked {
		if err := s.cfg.Losses.Salvage(); err != nil { // for example for lack of space; an engine that has failed fails its next sync too
			return false, fmt.Errorf("%w: %w", errGivenUp, err)
		}
		return true, nil
	}
	if start, end := layout.BucketRange(p, layout.BucketItem); p != ring.MetaPartition && s.lost(engine.KeyRange{Start: start, End: end}) {
		if err := s.discardIndex(); err != nil { // nothing would delete the entries of the lost items
			return false, err
		}
	}
	if err := s.syncEngine(); err != nil {
		return false, err
	}
	return true, s.forgetLost(layout.PartitionRange(p))
}
