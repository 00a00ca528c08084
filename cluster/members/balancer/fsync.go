package balancer

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/leaders"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/ring"
)

// risePause is the least time between two rises of an fsyncFloor.
const risePause = 15 * time.Second

// fsyncFloor estimates how long an fsync takes without queues. It falls with the first shorter fsync. It rises when two in a row have taken
// more than twice as long, but then not for risePause. So it follows a disk that becomes slow at once. Load cannot keep raising it, which
// would raise the bound of admission, and so the load.
type fsyncFloor struct {
	value  time.Duration // 0 before the first fsync
	slow   time.Duration // the last fsync, if it took more than twice value
	riseAt time.Duration // no rise comes earlier
}

func (f *fsyncFloor) add(took, now time.Duration) {
	slow := f.slow
	f.slow = 0
	switch {
	case f.value == 0 || took < f.value:
		f.value = max(took, 1)
	case took <= 2*f.value:
	case slow == 0 || now < f.riseAt:
		f.slow = took
	default:
		f.value = min(slow, took)
		f.riseAt = now + risePause
	}
}

// heardFsync is the fsyncFloor of another node.
type heardFsync struct{ took, at time.Duration }

// announceFsync sends all other nodes a probe only for its fsync. An idle node does not know that its disk has become slow, so the others must
// learn that within the first commits of a load.
func (b *Balancer) announceFsync() {
	s := b.cfg.Router.State()
	if s == nil {
		return
	}
	probe := b.newProbe()
	for _, id := range b.links(s) {
		b.cfg.Router.SendUrgent(id, router.NumberProbe, time.Now().Add(probeTimeout), probe, func([]byte, error) {})
	}
}

// SlowestFsync returns how long an fsync takes without queues, at this node or the slowest other one. Sick nodes do not count, because they
// lead nothing and the others commit without them.
func (b *Balancer) SlowestFsync() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	slowest := b.fsync.value
	for id, f := range b.fsyncs {
		if f.took > slowest && !b.isSick(id) {
			slowest = f.took
		}
	}
	return slowest
}

// isSick reports whether any node finds this one sick. The caller must hold mu.
func (b *Balancer) isSick(id ring.NodeID) bool {
	return slices.ContainsFunc(b.sick, func(v leaders.Verdict) bool { return v.Node == id })
}
