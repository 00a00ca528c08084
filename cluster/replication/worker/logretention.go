package worker

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/storage/raftlog"
)

const (
	keepEntries     = 4000 // applied entries of a group that stay in the log
	defaultLogBytes = 256 << 20
	keepBytesLow    = 1 << 20   // of a group if the disk is nearly full, whoever needs more
	mostEntries     = 4_000_000 // with more in the log, nothing is kept for absent members. An entry takes 24 bytes of memory.
	compactEvery    = 16        // ticks
	reclaimEvery    = 16        // ticks
	reclaimBytes    = 1 << 20   // of log segments to check in one step
	// Ticks alone would let the log grow with the rate of writes. So all groups are also compacted whenever the log has grown by
	// this part of its budget, and at least by reclaimBytes.
	compactsPerBudget = 16
	// reclaimPerByte is how many bytes of old segments are checked for each that is written. Up to half of them are written again.
	reclaimPerByte = 3
	// An entry is old one to two such periods after it was applied. Old entries stay only while they are smaller than their
	// partition, or a member lacks them. So deleted and overwritten values leave the log without new writes.
	ageEvery     = 200     // ticks
	keepBytesOld = 2 << 20 // of old entries that all groups together may keep, however small their partitions are
)

// logRetention decides which entries stay in the log although they are applied, for members that may still need them.
type logRetention struct {
	log         *raftlog.Log
	keepEntries uint64 // Config.KeepEntries
	budget      int64  // Config.LogBytes
	share       int64  // bytes that each group may keep
	oldShare    int64  // of keepBytesOld for each group
	reclaiming  bool   // log segments may be without live entries
	grown       int64  // bytes written since keepUp last compacted
	unreclaimed int64  // bytes written since the last call of reclaim
}

// noteWritten counts a record of the log.
func (r *logRetention) noteWritten(bytes int) {
	r.grown += int64(bytes)
	r.unreclaimed += int64(bytes)
}

// divide divides the budget among the groups. Groups that need less leave the rest to others. Entries get three eighths of the
// budget: as much again may be dead before a segment is deleted, and segments are deleted as a whole.
func (r *logRetention) divide(groups []*group, diskUsage DiskUsage) {
	sizes := make([]int64, len(groups))
	for i, g := range groups {
		sizes[i] = r.log.Bytes(g.id)
	}
	r.share = fairShare(sizes, r.budget/8*3)
	r.oldShare = fairShare(sizes, keepBytesOld)
	if diskUsage > Normal {
		r.share = min(r.share, keepBytesLow)
	}
}

// fairShare returns the highest limit for which the sum of min(size, limit) is at most total. It sorts sizes.
func fairShare(sizes []int64, total int64) int64 {
	slices.Sort(sizes)
	for i, size := range sizes {
		if share := total / int64(len(sizes)-i); size > share {
			return share
		}
		total -= size
	}
	return math.MaxInt64
}

// compactTo returns the index up to which the entries of a group can be deleted. It returns false if there is too little to
// delete. Unless the replica is halted, all entries that the engine may lose in a crash stay.
func (r *logRetention) compactTo(g *group, diskUsage DiskUsage) (index uint64, ok bool) {
	first, applied := r.log.FirstIndex(g.id), g.rep.AppliedIndex()
	if g.halted() {
		to := r.haltedTo(g)
		return to, to >= first
	}
	if applied < first {
		return 0, false
	}
	to := r.obsolete(g)
	if applied-first >= 2*r.keepEntries || r.log.Bytes(g.id) > r.share {
		to = max(to, applied-min(applied, r.keepEntries), r.log.CompactionIndex(g.id, r.share/4*3))
	}
	if to >= first && g.lead != nil && diskUsage == Normal {
		to = min(to, r.neededAfter(g, first))
	}
	if g.pins > 0 {
		to = min(to, g.pinned)
	}
	to = min(to, applied, g.durable)
	return to, to >= first
}

// obsolete returns the index up to which the entries of a group are old, and larger than the partition together with the later ones.
func (r *logRetention) obsolete(g *group) uint64 {
	keep := max(r.oldShare, int64(g.part.Meta().Bytes))
	if r.log.Bytes(g.id) <= keep {
		return 0
	}
	return min(g.age.old, r.log.CompactionIndex(g.id, keep))
}

// logAge has the applied indexes of a group at the last two multiples of ageEvery.
type logAge struct{ old, recent uint64 }

// neededAfter returns the index after which some member needs the log of a group, which begins at first. It ignores members that
// will get a snapshot: those that lack more bytes than the partition has, or need entries that are already deleted. A member with a copy
// may lack as much as the copy's budget allows.
func (r *logRetention) neededAfter(g *group, first uint64) uint64 {
	least := uint64(math.MaxUint64)
	worth := r.log.CompactionIndex(g.id, max(r.share, int64(g.part.Meta().Bytes)))
	full := r.log.Stats().Entries >= mostEntries
	g.rep.Members(func(id replica.ID, m replica.Member) {
		has := max(m.Match, g.lead.retained.of(id, m, first-1))
		if has+1 >= first && (g.lead.copies.keepsLog(id.Node()) || has >= worth && (m.Active || !full)) {
			least = min(least, has, g.lead.copies.creditedTo(id.Node()))
		}
	})
	return least
}

// LogExcess returns by how many bytes the raft log exceeds twice its budget, apart from the entries that stay for other members and for
// repairs. If that lasts, compaction does not work, for example because the engine completes no sync. It is 0 while the disk is full.
func (w *Worker) LogExcess() int64 {
	if w.err != nil || w.diskUsage == Full {
		return 0
	}
	r := &w.disk.retention
	allowed := r.budget
	for _, g := range w.replicas.sorted {
		if g.halted() || g.install != nil || g.pins > 0 || g.lead != nil && r.neededAfter(g, r.log.FirstIndex(g.id)) < g.durable {
			allowed += r.log.Bytes(g.id)
		}
	}
	return max(0, r.log.Stats().DiskBytes-2*allowed) // as much as is live may be dead
}

// reclaim deletes log segments without live entries. It takes one step, and more after a turn that has written much.
func (r *logRetention) reclaim() (err error) {
	steps := 1 + reclaimPerByte*r.unreclaimed/reclaimBytes
	for r.unreclaimed = 0; r.reclaiming && steps > 0; steps-- {
		if r.reclaiming, err = r.log.Reclaim(reclaimBytes); err != nil {
			return fmt.Errorf("delete old segments of the raft log: %w", err)
		}
	}
	return nil
}

// retainedIndexes are, for members that receive a snapshot or that a new leader has not heard from, the index after which they
// need the log.
type retainedIndexes map[replica.ID]uint64

// of returns the index after which a member needs the log, 0 if that is just its Match. A new leader assumes first for a member
// that it has not heard from.
func (r retainedIndexes) of(id replica.ID, m replica.Member, first uint64) uint64 {
	index, known := r[id]
	switch {
	case m.Replicating:
		delete(r, id)
		return 0
	case !known && m.Match == 0:
		r[id] = first
		return first
	}
	return index
}

// keepUp does the periodic work on the log ahead of its ticks, if the log has grown much. The sync is for the next call.
func (d *durability) keepUp(groups []*group, usage DiskUsage) error {
	r := &d.retention
	if r.grown < max(r.budget/compactsPerBudget, reclaimBytes) {
		return nil
	}
	r.grown, r.reclaiming, d.sync.due = 0, true, true
	r.divide(groups, usage)
	for _, g := range groups {
		if g.install != nil {
			continue
		}
		if err := d.compact(g, usage); err != nil {
			return err
		}
	}
	return nil
}

// compact deletes entries from the log of a group that hardly anybody needs.
func (d *durability) compact(g *group, usage DiskUsage) error {
	to, ok := d.retention.compactTo(g, usage)
	if !ok {
		return nil
	}
	d.batch.Compact(g.id, to)
	if err := d.writeRecord(false); err != nil {
		return fmt.Errorf("compact raft log of partition %d: %w", g.id, err)
	}
	return nil
}
