package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/copying"
)

// longCopyBytes is the size from which a copy takes long enough to tell its progress: 2 s at the default rate.
const longCopyBytes = 64 << 20

// copyProgress tells the progress of the largest copy. One that slows writes comes first.
func copyProgress(f *Facts) string {
	if len(f.Copies) == 0 {
		return ""
	}
	c := slices.MaxFunc(f.Copies, func(a, b copying.Copy) int { return cmp.Compare(a.Total, b.Total) })
	if i := slices.IndexFunc(f.Copies, func(c copying.Copy) bool { return c.Paced }); i >= 0 {
		c = f.Copies[i]
	}
	if c.Paced {
		return progressOf(f, &c) + " Writes to that partition are slowed, so that the copy can finish."
	}
	if c.Total < longCopyBytes {
		return ""
	}
	return progressOf(f, &c)
}

func progressOf(f *Facts, c *copying.Copy) string {
	name := f.Nodes[c.Node].Name
	if c.Phase == copying.Replaying {
		return fmt.Sprintf("%s has a copy of partition %d, and catches up with the writes since then.", name, c.Partition)
	}
	percent := 100 * c.Done / max(c.Total, 1)
	if c.Phase == copying.Receiving && percent >= 99 { // the estimate omits idempotency keys, so much more may follow
		return fmt.Sprintf("%s has received %s of partition %d.", name, size(c.Done), c.Partition)
	}
	left := ""
	if c.SecondsLeft > 0 && f.SecondsLeft <= 0 { // otherwise the sentence before tells the time
		left = ", about " + about(time.Duration(c.SecondsLeft*float64(time.Second))) + " left"
	}
	verb := either(c.Phase == copying.Receiving, "received", "installed")
	return fmt.Sprintf("%s has %s %d %% of partition %d (%s)%s.", name, verb, percent, c.Partition, size(c.Total), left)
}
