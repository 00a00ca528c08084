package worker

import (
	"cmp"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/lockqueue"
	"github.com/ringkv/ringkv/storage/command"
)

// The locks of transactions defer the expiry of keys and client locks. Shared locks may overlap without end, so a deferred expiry gets a place
// in the lock queue, as a delete would. Later transactions wait behind it.

// expiringName is a key or a client lock.
type expiringName struct {
	space command.LockSpace
	name  string
}

// queueExpiries submits requests for the deferred expiries that have none. Those of each holder have their own, so a stuck holder does not
// make the others step aside.
func (l *leader) queueExpiries() {
	names := l.unqueuedExpiries()
	if len(names) == 0 {
		return
	}
	locks := l.g.part.Locks()
	var requests []*lockqueue.Request
	byHolder := make(map[*command.InDoubtTxn]*lockqueue.Request)
	for _, n := range names {
		lock := lockqueue.Lock{Space: n.space, Key: []byte(n.name), Exclusive: true}
		holder, _ := locks.Holder(lock.Space, lock.Key, true, command.TxnID{})
		r := byHolder[holder]
		if r == nil {
			r = &lockqueue.Request{Kind: lockqueue.Plain, Deadline: l.now + MaxWait}
			byHolder[holder], requests = r, append(requests, r)
		}
		r.Locks, l.expiring[n] = append(r.Locks, lock), struct{}{}
	}
	for _, r := range requests {
		if v := l.lockQueue.Submit(r, locks); v != lockqueue.Wait {
			l.endExpiry(lockqueue.Decision{Request: r, Verdict: v})
		}
	}
}

// unqueuedExpiries returns what is deferred and has no request, in the order of lockqueue.Merge.
func (l *leader) unqueuedExpiries() (names []expiringName) {
	add := func(space command.LockSpace, name string) {
		if _, queued := l.expiring[expiringName{space, name}]; !queued {
			names = append(names, expiringName{space, name})
		}
	}
	for key := range l.g.part.Deferred() {
		add(command.ItemSpace, key)
	}
	if leases, now := l.g.part.Leases(), l.g.clockNow(); now >= expireSlack && leases.MayDefer(now-expireSlack) {
		v := l.g.host.cfg.Engine.View()
		deferred, _ := leases.Deferred(v, now-expireSlack) // the entry that expires leases reports damage
		v.Close()
		for _, name := range deferred {
			add(command.LeaseSpace, name)
		}
	}
	slices.SortFunc(names, func(a, b expiringName) int { return cmp.Or(cmp.Compare(a.space, b.space), cmp.Compare(a.name, b.name)) })
	return names
}

// endExpiry is called when a request of queueExpiries leaves the queue. A key expires by itself when its last lock is released. A client
// lock needs an entry, ahead of those that have waited. What is still deferred gets a new request at the next tick.
func (l *leader) endExpiry(d lockqueue.Decision) {
	leases := false
	for _, lock := range d.Request.Locks {
		delete(l.expiring, expiringName{lock.Space, string(lock.Key)})
		leases = leases || lock.Space == command.LeaseSpace
	}
	if leases && d.Verdict == lockqueue.Grant && l.g.rep.Serving() {
		l.proposeLeaseExpiry()
	}
}
