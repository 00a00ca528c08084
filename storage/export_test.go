package storage

// AssumeAllFits replaces the estimate of b by one that is always wrong when it matters.
func (b *Batch) AssumeAllFits() { b.fits = func(*Partition, []byte, int) bool { return true } }

// DirtyIncarnationsCost is the part of FlushCost that is not for Meta.
const DirtyIncarnationsCost = maxDirty * incarnationCost
