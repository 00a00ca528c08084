package worker

import (
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	// expireEvery is the interval, in ticks, at which a group proposes to expire keys. Different groups do so at different ticks.
	expireEvery = 3
	// expireSlack is the minimum time between a key's deadline and its expiry. A client counts the TTL from the answer to its
	// write, which arrives a bit later than the partition clock's stamp.
	expireSlack command.Millis = 100
)

// expire proposes to expire the keys of a group that are due. Keys expire 0.1 to 0.4 s after their deadline, plus the time of
// the log entry, and never early. A key with a punctual TTL goes sooner if a transaction comes for it (storage/punctual.go).
func (l *leader) expire() {
	r := &l.proposed.expire
	if r.pending == 0 && ((l.ticks+int(l.g.id))%expireEvery == 0 || r.more) && l.hasDue() {
		c := expireCommand(l.g.clockNow())
		if l.g.part.Standby() {
			c.Level = feature.Vacuums
		}
		l.proposeRound(r, c)
	}
}

func expireCommand(now command.Millis) *command.Command {
	return &command.Command{Kind: command.KindExpire, Clock: now - expireSlack, Limit: storage.MaxExpire}
}

// hasDue reports whether an expire command for the group would find keys, or would take a key out of the threshold. The
// threshold names the last key of an entry that has reached its limit. It would keep that name for ever if no other key expired.
func (l *leader) hasDue() bool {
	next, ok := l.g.part.NextExpiry()
	if h := l.g.part.Meta().ExpiryThreshold; len(h.Key) > 0 {
		next, ok = h.At+1, true
	}
	now := l.g.clockNow()
	return ok && now >= expireSlack && next <= now-expireSlack && l.g.rep.Serving()
}

// overdue returns the time since the deadline of the first key in g that has not expired yet.
func (g *group) overdue() time.Duration {
	next, ok := g.part.NextExpiry()
	now := g.clockNow()
	if !ok || next > now || !g.rep.Leading() {
		return 0
	}
	return time.Duration(now-next) * time.Millisecond
}

// Expired counts the keys that have expired in groups that this node led, since the start.
func (w *Worker) Expired() uint64 { return w.janitor.expired }
