package selfcheck

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/jobs"
)

// failures are the latest attempts of this node that have failed. One partition that can be compared must not hide another that cannot.
type failures struct {
	hash       error                     // of the latest hash of any replica
	uncompared map[ring.PartitionID]bool // led by this node; fewer than two replicas had a hash
}

// reportHash reports the outcome of a hash on this node.
func (c *Checker) reportHash(err error) {
	c.report(err, func(f *failures) { f.hash = err })
}

// reportComparison reports the outcome of a comparison that this node has led.
func (c *Checker) reportComparison(p ring.PartitionID, ok bool) {
	if ok {
		c.report(nil, func(f *failures) { delete(f.uncompared, p) })
	} else {
		c.report(jobs.ErrPeers, func(f *failures) { f.uncompared[p] = true })
	}
}

// forgetFailures forgets the partitions that this node no longer leads.
func (c *Checker) forgetFailures(led []ring.PartitionID) {
	c.report(nil, func(f *failures) {
		maps.DeleteFunc(f.uncompared, func(p ring.PartitionID, _ bool) bool { return !slices.Contains(led, p) })
	})
}

// report tells the board of a failed attempt, or that no failure is left after a change.
func (c *Checker) report(err error, change func(*failures)) {
	c.mu.Lock()
	change(&c.failed)
	own, left := c.failed.hash, len(c.failed.uncompared)
	c.mu.Unlock()
	if err != nil || own == nil && left == 0 {
		c.cfg.Jobs.Report(jobs.Comparison, cmp.Or(own, err))
	}
}
