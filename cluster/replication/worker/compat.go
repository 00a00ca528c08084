package worker

import "github.com/ringkv/ringkv/internal/feature"

// recordTTLs lets a group record TTLs for watchers from feature level 2 on. Older builds could not read them.
func (g *group) recordTTLs() {
	if g.level() >= feature.TTLsInWatchEvents {
		g.part.RecordTTLs()
	}
}

// lockExpiryLevel is the level of a command that expires client locks. Below feature level 3 they expire by the partition clock.
func (g *group) lockExpiryLevel() feature.Level {
	if g.level() >= feature.ExactLockExpiry {
		return feature.ExactLockExpiry
	}
	return 0
}

// mayCheck reports whether all replicas understand a KindCheck, which came with feature level 4.
func (g *group) mayCheck() bool { return g.level() >= feature.ReplicaChecks }
