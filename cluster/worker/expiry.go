package worker

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/worker/lockqueue"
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
// the log entry, and never early.
func (l *leader) expire() {
	if !l.proposed.expire && ((l.ticks+int(l.g.id))%expireEvery == 0 || l.g.expireAll) && l.hasDue() {
		l.proposed.expire = l.proposeMaintenance(&command.Command{
			Kind: command.KindExpire, Clock: l.g.clockNow() - expireSlack, Limit: storage.MaxExpire,
		})
	}
}

// hasDue reports whether this node may propose an expire command for g that finds keys.
func (l *leader) hasDue() bool {
	next, ok := l.g.part.NextExpiry()
	now := l.g.clockNow()
	return ok && now >= expireSlack && next <= now-expireSlack && l.g.rep.Serving()
}

// queueExpiries gives the keys whose expiry is deferred a place in the lock queue, as if they were to be deleted. Otherwise readers whose
// shared locks overlap would keep them for ever. The request proposes nothing: the state machine lets a key expire when its last lock is
// released. The keys of each holder have their own request, so a stuck holder does not make the others step aside.
func (l *leader) queueExpiries() {
	var keys []string
	for key := range l.g.part.Deferred() {
		if _, queued := l.expiring[key]; !queued {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return
	}
	slices.Sort(keys)
	locks := l.g.part.Locks()
	var requests []*lockqueue.Request
	byHolder := make(map[*command.InDoubtTxn]*lockqueue.Request)
	for _, key := range keys {
		holder, _ := locks.Holder(command.ItemSpace, []byte(key), true, command.TxnID{})
		r := byHolder[holder]
		if r == nil {
			r = &lockqueue.Request{Kind: lockqueue.Plain, Deadline: l.now + MaxWait}
			byHolder[holder], requests = r, append(requests, r)
		}
		r.Locks = append(r.Locks, lockqueue.Lock{Space: command.ItemSpace, Key: []byte(key), Exclusive: true})
		l.expiring[key] = struct{}{}
	}
	for _, r := range requests {
		if l.lockQueue.Submit(r, locks) != lockqueue.Wait {
			l.forgetExpiry(r)
		}
	}
}

// forgetExpiry is called when a request of queueExpiries has left the queue. If its keys are still deferred, the next tick makes a new one.
func (l *leader) forgetExpiry(r *lockqueue.Request) {
	for i := range r.Locks {
		delete(l.expiring, string(r.Locks[i].Key))
	}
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
