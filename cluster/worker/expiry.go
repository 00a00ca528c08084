package worker

import (
	"time"

	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/lease"
)

const (
	// expireEvery is the interval, in ticks, at which a group proposes to expire keys. Different groups do so at different ticks.
	expireEvery = 3
	// expireSlack is the minimum time between a key's deadline and its expiry. A client counts the TTL from the answer to its
	// write, which arrives a bit later than the partition clock's stamp.
	expireSlack command.Millis = 100
)

// expire proposes to expire the keys of a group that are due. Keys expire 0.1 to 0.4 s after their deadline, plus the time of
// the log entry, and never early.
func (w *Worker) expire(g *group) {
	if !g.proposed.expire && ((w.ticks+int(g.id))%expireEvery == 0 || g.expireAll) && w.hasDue(g) {
		g.proposed.expire = w.proposeMaintenance(g, &command.Command{
			Kind: command.KindExpire, Clock: g.clock.Now(w.now) - expireSlack, Limit: storage.MaxExpire,
		})
	}
}

// hasDue reports whether this node may propose an expire command for g that finds keys.
func (w *Worker) hasDue(g *group) bool {
	next, ok := g.part.NextExpiry()
	now := g.clock.Now(w.now)
	return ok && now >= expireSlack && next <= now-expireSlack && g.rep.Serving()
}

// noteExpired is called when an expire command was applied. If it reached its limit, the next turn proposes another.
func (w *Worker) noteExpired(g *group) {
	g.proposed.expire = false
	if len(g.part.Meta().ExpiryThreshold.Key) > 0 {
		w.expireSoon(g)
	}
}

// expireSoon has the next turn propose to expire what is still due in g.
func (w *Worker) expireSoon(g *group) {
	if g.rep.Leading() && !g.expireAll {
		g.expireAll = true
		w.expireAgain = append(w.expireAgain, g)
	}
}

// expireRest proposes further expire commands where the last one reached its limit.
func (w *Worker) expireRest() {
	for _, g := range w.expireAgain {
		if g.install == nil {
			w.expire(g)
			w.expireLeases(g, storage.MaxExpire/lease.MaxExpire) // as many locks as keys for each round trip
		}
		g.expireAll = false
	}
	w.expireAgain = w.expireAgain[:0]
}

// overdue returns the time since the deadline of the first key in g that has not expired yet.
func (w *Worker) overdue(g *group) time.Duration {
	next, ok := g.part.NextExpiry()
	now := g.clock.Now(w.now)
	if !ok || next > now || !g.rep.Leading() {
		return 0
	}
	return time.Duration(now-next) * time.Millisecond
}

// Expired counts the keys that have expired in groups that this node led, since the start.
func (w *Worker) Expired() uint64 { return w.expired }
