package worker

import (
	"bytes"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// verifyRanges is verifyCommand for the ranges of a command. Entries ahead of it may delete keys, so that it reads further than it
// would now. So it must not overlap any known loss of items or values.
func (g *group) verifyRanges(r engine.Reader, data []byte) error {
	var lost []engine.KeyRange
	if losses := g.host.cfg.Losses; losses != nil {
		lost = losses.Lost()
	}
	for _, lock := range command.RangeLocksOf(data) {
		items := engine.KeyRange{Start: layout.AppendItemKey(nil, g.id, lock.Start), End: layout.AppendItemKey(nil, g.id, lock.End)}
		if slices.ContainsFunc(lost, items.Overlaps) || slices.ContainsFunc(lost, chunksOf(g.id, lock.Span).Overlaps) {
			return errLost
		}
	}
	return g.part.VerifyRanges(r, data)
}

// chunksOf returns a range with the chunks of all keys in a span. A chunk has its key and then a number that begins with a zero byte. So
// it can come after an End that continues that key with a zero byte.
func chunksOf(id ring.PartitionID, s command.Span) engine.KeyRange {
	if before, _, found := bytes.Cut(s.End, []byte{0}); found {
		s.End = append(slices.Clip(before), 1)
	}
	key := func(k []byte) []byte { return append(layout.AppendPrefix(nil, id, layout.BucketItemChunk), k...) }
	return engine.KeyRange{Start: key(s.Start), End: key(s.End)}
}
