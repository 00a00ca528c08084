package router

import (
	"fmt"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// CheckMajority is for requests that repeat their attempts without Route. It returns the error with which Route gives up if a request
// that began at begin still finds no leader for the partitions, and too few replicas of one run. Otherwise it returns nil.
func (r *Router) CheckMajority(begin time.Time, partitions []ring.PartitionID) error {
	if time.Since(begin) <= patience {
		return nil
	}
	for _, p := range partitions {
		if r.lostMajority(p) {
			return fmt.Errorf("%w: partition %d: %w", ErrNoLeader, p, ErrNoMajority)
		}
	}
	return nil
}
