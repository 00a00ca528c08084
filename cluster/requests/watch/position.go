package watch

import (
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
)

// position is how far a watcher has read: all changes up to a raft index in each partition, and in some partitions the first
// changes of the entry after that.
type position struct {
	first   ring.PartitionID // of through
	through []uint64         // by partition, from first on; so are the slices that the methods take
	partial []partialEntry   // ordered by partition, at most one for each
}

// partialEntry says that the first passed changes of the entry at through+1 were read.
type partialEntry struct {
	partition ring.PartitionID
	passed    uint32
	// current means that the watcher has just returned a change of this entry. Its remaining changes follow at once, except those
	// outside of the prefix. It is false if the watcher was resumed within the entry.
	current bool
}

func (p *position) clone() position {
	return position{first: p.first, through: slices.Clone(p.through), partial: slices.Clone(p.partial)}
}

// at returns the index up to which all changes of a partition were read.
func (p *position) at(partition ring.PartitionID) uint64 { return p.through[partition-p.first] }

// narrow makes a decoded position that of one partition. It may have had all partitions, or that one alone.
func (p *position) narrow(partition ring.PartitionID) {
	if p.first = partition; len(p.through) > 1 {
		p.through = []uint64{p.through[partition]}
		p.partial = slices.DeleteFunc(p.partial, func(entry partialEntry) bool { return entry.partition != partition })
	}
	for i := range p.partial {
		p.partial[i].partition = partition
	}
}

// interrupt says that the remaining changes of the current entry may not follow at once.
func (p *position) interrupt() {
	for i := range p.partial {
		p.partial[i].current = false
	}
}

// pass moves the position after an event. All changes of an entry are returned together, so an event of another entry ends the
// current one.
func (p *position) pass(e *Event) {
	for _, entry := range p.partial {
		if entry.current && (entry.partition != e.Partition || p.at(entry.partition)+1 != e.Index) {
			p.advanceOne(entry.partition, p.at(entry.partition)+1)
			break
		}
	}
	if e.Last {
		p.advanceOne(e.Partition, e.Index)
		return
	}
	p.advanceOne(e.Partition, e.Index-1)
	p.setPartial(partialEntry{partition: e.Partition, passed: e.Number + 1, current: true})
}

func (p *position) setPartial(entry partialEntry) {
	i, found := p.find(entry.partition)
	if !found {
		p.partial = slices.Insert(p.partial, i, entry)
		return
	}
	p.partial[i] = entry
}

func (p *position) find(partition ring.PartitionID) (int, bool) {
	return slices.BinarySearchFunc(p.partial, partition, func(entry partialEntry, partition ring.PartitionID) int {
		return int(entry.partition) - int(partition)
	})
}

// advance moves the position to at least the given index in each partition.
func (p *position) advance(through []uint64) {
	for i, index := range through {
		p.advanceOne(p.first+ring.PartitionID(i), index)
	}
}

func (p *position) advanceOne(partition ring.PartitionID, index uint64) {
	if index <= p.at(partition) {
		return
	}
	p.through[partition-p.first] = index
	if i, found := p.find(partition); found {
		p.partial = slices.Delete(p.partial, i, i+1)
	}
}

// covers reports whether a change is at or before the position.
func (p *position) covers(partition ring.PartitionID, c *change.Change) bool {
	switch {
	case c.Index <= p.at(partition):
		return true
	case c.Index > p.at(partition)+1:
		return false
	}
	i, found := p.find(partition)
	return found && c.Number < p.partial[i].passed
}

// aheadOf reports whether the position is after the given index in any partition.
func (p *position) aheadOf(through []uint64) bool {
	for i, index := range p.through {
		if index > through[i] {
			return true
		}
	}
	return slices.ContainsFunc(p.partial, func(entry partialEntry) bool {
		return p.at(entry.partition)+1 > through[entry.partition-p.first]
	})
}

// reached reports whether the position is at or after the given index in every partition.
func (p *position) reached(through []uint64) bool {
	for i, index := range through {
		if p.through[i] < index {
			return false
		}
	}
	return true
}
