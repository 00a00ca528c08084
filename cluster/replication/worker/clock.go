package worker

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Clock estimates the partition clock between two stamps: the last stamp, Base, plus the time since At, when this node received it
// on the worker's monotonic clock. Leaders stamp entries with their estimate, and expire keys and client locks by it. While no node
// runs, the partition clock stands still. A replica that starts resumes it at the last stamp, so leaders stamp idle partitions too
// (stampIfIdle).
//
// No deadline passes early, because of an invariant: a node's estimate is never ahead of the last stamp in its log plus the real
// time since that stamp.
//
// The estimates of leaders differ. A leader that restarted while its group was idle counts from its start, so its stamps are
// too low until it has applied its log. Therefore a follower replaces its estimate by every stamp that it receives, even by a
// lower one. A new leader has all committed entries in its log, so it has followed all their stamps.
type Clock struct {
	Base command.Millis
	At   time.Duration
}

// Now returns the estimate at t.
func (c Clock) Now(t time.Duration) command.Millis {
	return c.Base + command.Millis(max(0, t-c.At)/time.Millisecond)
}

// observe raises the estimate to a value that the partition clock has reached.
func (c *Clock) observe(stamp command.Millis, t time.Duration) {
	if stamp > c.Now(t) {
		c.Base, c.At = stamp, t
	}
}

// follow replaces the estimate by the stamp of another leader's entry. applied is the clock of the state machine, which never
// goes back.
func (c *Clock) follow(stamp, applied command.Millis, t time.Duration) {
	*c = Clock{max(stamp, applied), t}
}

// followClocks follows the stamps of entries that are appended to a group's log. It cannot wait until they are applied, since a
// new leader stamps entries before it has applied its whole log. It reports whether another leader's entry has a client's write.
func (g *group) followClocks(entries []*raftpb.Entry) (clientWrite bool) {
	own := uint64(0)
	if g.rep.Leading() {
		own = g.rep.Term()
	}
	for _, e := range entries {
		stamp, ok := command.ClockOf(e.GetData())
		if e.GetType() != raftpb.EntryNormal || !ok || e.GetTerm() == own {
			continue
		}
		g.clock.follow(stamp, g.part.Meta().Clock, g.host.now)
		clientWrite = clientWrite || g.id != ring.MetaPartition && command.NeedsSpace(e.GetData())
	}
	return clientWrite
}
