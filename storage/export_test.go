package storage

// AssumeAllFits replaces the estimate of b by one that is always wrong when it matters.
func (b *Batch) AssumeAllFits() { b.fits = func(*Partition, []byte, int) bool { return true } }

// DirtyIncarnationsCost is the part of FlushCost that is not for Meta.
const DirtyIncarnationsCost = maxDirty * incarnationCost

// MaxKnownTotal limits the sum of KnownKeyBytes over the partitions of a Batch.
const MaxKnownTotal = maxKnownTotal

// KnownKeyBytes returns the length of all keys that p remembers of ranges.
func (p *Partition) KnownKeyBytes() (n int) {
	for _, s := range p.known.spans {
		for _, k := range s.keys {
			n += len(k.key)
		}
	}
	return n
}
