package readindex

import (
	"slices"

	"github.com/ringkv/ringkv/ring"
)

// Witness is a node at one TermVersion.
type Witness struct {
	Node    ring.NodeID
	Version TermVersion
}

// Witnesses is ReadAll for a reader that asks the witnesses itself. It starts no read. The groups that this node leads now, except for
// rest, are confirmed if each witness had its TermVersion at some moment since the reader began. If ok is false, use ReadAll.
func (t *Tracker) Witnesses() (witnesses []Witness, rest []ring.PartitionID, ok bool) {
	if rest, ok = t.renewCover(); !ok {
		return nil, nil, false
	}
	witnesses = slices.Grow(witnesses, len(t.cover.witnesses))
	for _, w := range t.cover.witnesses {
		witnesses = append(witnesses, Witness{w.peer.id, w.version})
	}
	return witnesses, rest, true
}
