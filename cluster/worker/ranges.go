package worker

import (
	"slices"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// verifyRanges is verifyKeys for the ranges of a command. Entries ahead of it may delete keys, so that it reads further than it
// would now. So it must not overlap any known loss of items or values.
func (g *group) verifyRanges(r engine.Reader, data []byte) error {
	var lost []engine.KeyRange
	if losses := g.host.cfg.Losses; losses != nil {
		lost = losses.Lost()
	}
	for _, lock := range command.RangeLocksOf(data) {
		for _, bucket := range [...]layout.Bucket{layout.BucketItem, layout.BucketItemChunk} {
			key := func(k []byte) []byte { return append(layout.AppendPrefix(nil, g.id, bucket), k...) }
			if slices.ContainsFunc(lost, engine.KeyRange{Start: key(lock.Start), End: key(lock.End)}.Overlaps) {
				return errLost
			}
		}
	}
	return g.part.VerifyRanges(r, data)
}
