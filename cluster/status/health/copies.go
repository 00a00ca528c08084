package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/units"
)

// A copy of longCopyBytes takes longCopySeconds at the default rate. Health omits a copy that it knows to be shorter.
const (
	longCopyBytes   = 64 << 20
	longCopySeconds = 2
)

// checkPaced finds a copy for which writes wait. The leader reports that, so it does not matter whether the receiving node answers.
func checkPaced(f *Facts) (Check, []Problem) {
	paced := slices.DeleteFunc(slices.Clone(f.Copies), func(c Copy) bool { return !c.Paced })
	if len(paced) == 0 {
		return Check{}, nil
	}
	c, others := &paced[0], ""
	name := f.Nodes[c.Node].Name
	if more := countIf(paced, func(other Copy) bool { return other.Partition != c.Partition }); more > 0 {
		others = fmt.Sprintf("That also holds for %s of other partitions.", either(more == 1, "a copy", fmt.Sprint(more, " copies")))
	}
	return Check{}, []Problem{{
		Code: "slowed_writes", State: Warning, Subject: name,
		Summary: fmt.Sprintf("A copy to %s slows the writes to partition %d.", name, c.Partition),
		Effect:  join(progressOf(f, c), "Writes to that partition are slowed, so that the copy can finish.", others, "Small writes go first."),
		Steps: []Step{
			{Text: "Wait until the copy has finished."},
			{Text: "If it takes long, look at the network link, the disk and --copy-bytes-per-second of " + name + "."},
			{Text: "More free disk space and memory let writers go faster."},
		},
	}}
}

// copyProgress tells the progress of the largest copy that takes long, or that may have kept its node from answering.
func copyProgress(f *Facts) string {
	long := slices.DeleteFunc(slices.Clone(f.Copies), func(c Copy) bool {
		measured := c.Phase == Receiving || c.Phase == Installing
		return measured && c.Total < longCopyBytes && c.SecondsLeft < longCopySeconds
	})
	if len(long) == 0 {
		return ""
	}
	c := slices.MaxFunc(long, func(a, b Copy) int { return cmp.Compare(a.Total, b.Total) })
	return progressOf(f, &c)
}

func progressOf(f *Facts, c *Copy) string {
	name := f.Nodes[c.Node].Name
	if c.Phase == Unreported {
		return fmt.Sprintf("%s is receiving a copy of partition %d.", name, c.Partition)
	}
	if c.Phase == Replaying {
		return fmt.Sprintf("%s has a copy of partition %d, and catches up with the writes since then.", name, c.Partition)
	}
	percent := 100 * c.Done / max(c.Total, 1)
	if c.Phase == Receiving && percent >= 99 { // the estimate omits idempotency keys, so much more may follow
		return fmt.Sprintf("%s has received %s of partition %d.", name, units.FormatBytes(c.Done), c.Partition)
	}
	left := ""
	if c.SecondsLeft > 0 && f.SecondsLeft <= 0 { // otherwise the sentence before tells the time
		left = ", about " + about(time.Duration(c.SecondsLeft*float64(time.Second))) + " left"
	}
	verb := either(c.Phase == Receiving, "received", "installed")
	return fmt.Sprintf("%s has %s %d %% of partition %d (%s)%s.", name, verb, percent, c.Partition, units.FormatBytes(c.Total), left)
}
