package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Copy is a replica that a node gets from another one.
type Copy struct {
	Partition   int
	Node        int // that gets it; an index in Facts.Nodes
	Phase       CopyPhase
	Done, Bytes int64   // of this phase, and of the whole replica
	SecondsLeft float64 // until it is installed; 0 if that is not known
	Paced       bool    // writes wait for it
}

// CopyPhase is what a node does with a copy.
type CopyPhase uint8

// The phases, in their order.
const (
	Receiving  CopyPhase = iota // into a file
	Installing                  // from that file
	Replaying                   // the writes that were made meanwhile
)

// longCopyBytes is the size from which a copy takes long enough to tell its progress: 2 s at the default rate.
const longCopyBytes = 64 << 20

// copying tells the progress of the largest copy. One that slows writes comes first.
func copying(f *Facts) string {
	if len(f.Copies) == 0 {
		return ""
	}
	c := slices.MaxFunc(f.Copies, func(a, b Copy) int { return cmp.Compare(a.Bytes, b.Bytes) })
	if i := slices.IndexFunc(f.Copies, func(c Copy) bool { return c.Paced }); i >= 0 {
		c = f.Copies[i]
	}
	if c.Paced {
		return c.progress(f) + " Writes to that partition are slowed, so that the copy can finish."
	}
	if c.Bytes < longCopyBytes {
		return ""
	}
	return c.progress(f)
}

func (c *Copy) progress(f *Facts) string {
	name := f.Nodes[c.Node].Name
	if c.Phase == Replaying {
		return fmt.Sprintf("%s has a copy of partition %d, and catches up with the writes since then.", name, c.Partition)
	}
	left := ""
	if c.SecondsLeft > 0 && f.SecondsLeft <= 0 { // otherwise the sentence before tells the time
		left = ", about " + about(time.Duration(c.SecondsLeft*float64(time.Second))) + " left"
	}
	verb := either(c.Phase == Receiving, "received", "installed")
	return fmt.Sprintf("%s has %s %d %% of partition %d (%s)%s.", name, verb, 100*c.Done/max(c.Bytes, 1), c.Partition, size(c.Bytes), left)
}
