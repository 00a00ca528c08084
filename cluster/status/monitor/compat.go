package monitor

import (
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// levelStatus is the feature level from which on a build that lacks a method says so.
const levelStatus feature.Level = 1

// belowLevelStatus reports whether another node has a build of level 0. It has no reports, so only its stream shows that it answers.
func (m *Monitor) belowLevelStatus(id ring.NodeID) bool {
	return id != m.cfg.Self() && m.cfg.Router.Level(id) < levelStatus
}
