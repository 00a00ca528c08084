package offline

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// doubt is what damage may have cost a partition in the backup.
type doubt struct {
	partition  ring.PartitionID
	keys       []engine.KeyRange // of items that may be missing, outdated or deleted
	torn       int               // long values that were left out
	guessed    []engine.KeyRange // of items with a corrected bit
	journals   []string          // see damage; sorted
	txns       bool              // records of transactions may be lost
	responses  bool              // so may those of idempotency keys
	unreplayed bool              // see damage
}

// doubtOf returns what is in doubt after a replica was patched.
func doubtOf(m *member) doubt {
	in := func(first, last layout.Bucket) bool {
		return slices.ContainsFunc(m.damage.doubt, bucketRange(m.id, first, last).Overlaps)
	}
	d := doubt{
		partition: m.id, keys: m.doubtedItems(), unreplayed: m.damage.unreplayed,
		txns: in(layout.BucketTxn, layout.BucketPastDecisions), responses: in(layout.BucketIdempotencyKey, layout.BucketResponseChunk),
	}
	d.journals = slices.Compact(slices.Sorted(slices.Values(m.damage.journals)))
	v := m.node.Engine.View()
	defer v.Close()
	for key := range m.damage.torn {
		if item := itemAt(v, []byte(key)); !item.Exists() {
			d.torn++
		}
	}
	const chunkNumberBytes = 4
	for _, key := range m.damage.guessed {
		switch layout.Bucket(key[layout.PrefixBytes-1]) {
		case layout.BucketItem:
			d.guessed = append(d.guessed, engine.OnlyKey(key))
		case layout.BucketItemChunk:
			d.guessed = append(d.guessed, engine.OnlyKey(layout.AppendItemKey(nil, m.id, key[layout.PrefixBytes:len(key)-chunkNumberBytes])))
		}
	}
	return d
}

// anyKey reports whether all keys of the partition are in doubt.
func (d *doubt) anyKey() bool {
	all := bucketRange(d.partition, layout.BucketItem, layout.BucketItem)
	return len(d.keys) > 0 && bytes.Equal(d.keys[0].Start, all.Start) && bytes.Equal(d.keys[0].End, all.End)
}

// doubtLines returns a line for everything that the backup may lack because of damage.
func (r *Report) doubtLines() (lines []string) {
	addFor := func(is func(d *doubt) bool, format string) {
		var ids []ring.PartitionID
		for i := range r.doubts {
			if d := &r.doubts[i]; is(d) && !isMeta(d.partition) {
				ids = append(ids, d.partition)
			}
		}
		if slices.Sort(ids); len(ids) > 0 {
			lines = append(lines, fmt.Sprintf(format, partitions(slices.Compact(ids))))
		}
	}
	addFor((*doubt).anyKey, "SOME KEYS of %s may be missing or outdated. The damage does not tell which.")
	torn := 0
	for i := range r.doubts {
		switch d := &r.doubts[i]; {
		case isMeta(d.partition) && r.Partitions == 0: // the metadata count as missing
		case isMeta(d.partition) && (len(d.keys) > 0 || d.unreplayed):
			lines = append(lines, "Access tokens: the metadata are damaged in all directories.")
		case len(d.keys) > 0 && !d.anyKey():
			lines = append(lines, fmt.Sprintf("SOME KEYS of partition %d may be missing or outdated: %s.", d.partition, nameKeys(d.keys)))
		}
		torn += r.doubts[i].torn
	}
	addFor(func(d *doubt) bool { return d.unreplayed }, "SOME KEYS of %s may be outdated, and TTLs too long. The state is too damaged for "+
		"the newest entries of the raft log, so of those only the puts and deletes without a condition were applied.")
	addFor(func(d *doubt) bool { return len(d.keys) > 0 || d.unreplayed },
		"Among those keys of %s, deleted ones may be back, and transactions may be partially applied.")
	if torn > 0 {
		lines = append(lines, fmt.Sprintf("%d of those keys were left out, because the parts of their long values may be of different writes.", torn))
	}
	for i := range r.doubts {
		for _, journal := range r.doubts[i].journals {
			lines = append(lines, fmt.Sprintf("The newest entries of journal %q may be missing or wrong: its counter, or a key that they include, "+
				"is among those keys.", journal))
		}
	}
	addFor(func(d *doubt) bool { return d.txns }, "Transactions that were running in %s may be partially applied: their records are damaged.")
	addFor(func(d *doubt) bool { return d.responses }, "Answers for idempotency keys of %s: if a client retries such a request, it is executed again.")
	return lines
}

// guesses returns a line for everything that rests on a corrected bit.
func (r *Report) guesses(nodes []*Node) (lines []string) {
	for _, n := range nodes {
		if n.logCorrected != nil && n.Log != nil {
			lines = append(lines, fmt.Sprintf("The raft log of %s: %v.", n.Name, n.logCorrected))
		}
		if n.metaCorrected {
			lines = append(lines, fmt.Sprintf("The bookkeeping of a replica on %s.", n.Name))
		}
	}
	for i := range r.doubts {
		if d := &r.doubts[i]; len(d.guessed) > 0 {
			lines = append(lines, fmt.Sprintf("In %s: %s.", partitions([]ring.PartitionID{d.partition}), nameKeys(d.guessed)))
		}
	}
	return lines
}
