package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// lockChecker records all acquires and grants, and checks the guarantees of locks.
type lockChecker struct {
	w        *world
	all      []*lock
	acquires map[command.WaiterID]*acquireRecord
	pending  int // number of acquires without an answer
}

// lock holds what is known about one lock.
type lock struct {
	w           *world
	name        string
	group       ring.PartitionID
	maxToken    command.Version // highest token that any client has received
	grants      []*lockGrant    // in the order in which clients learned of them
	acquires    []*acquireRecord
	writes      []*guardedWrite
	versions    map[string]map[command.Version]string // contents of the guarded keys, by key and version
	holder      command.Version                       // token of the current holder, as seen after the faults
	heldSince   time.Duration                         // when holder was first seen
	lastCommand time.Duration                         // when a worker last received a command that may grant or renew the lock
}

// lockGrant is a grant that a client has received.
type lockGrant struct {
	l          *lock
	token      command.Version
	ttl        time.Duration
	validUntil time.Duration // no other client may get the lock before, unless it was released
	released   bool          // the holder has sent a release
	lostAt     time.Duration // when the loss was first observed; 0: not yet
	reason     string        // how the loss was observed
}

// acquireRecord is an acquire with its place in the lock's queue.
type acquireRecord struct {
	w          *world
	l          *lock
	id         command.WaiterID
	start      time.Duration
	deadline   time.Duration // the wait must not end before
	ttl        time.Duration
	mayWait    bool
	earlier    []*acquireRecord // acquires that were in the queue when this one was sent
	token      command.Version
	endedAt    time.Duration // when the client got its answer
	timedOut   bool          // the answer was that the wait is over
	lastSeen   time.Duration // when the request last reached the leader
	maxSilence time.Duration // longest time between two requests at the leader
	replyLost  bool          // an attempt that may have reached the leader got no reply
	finished   bool
}

func newLockChecker(w *world) lockChecker {
	return lockChecker{w: w, acquires: make(map[command.WaiterID]*acquireRecord)}
}

func (x *lockChecker) form() {
	for i := range lockNames {
		name := lockName(i)
		x.all = append(x.all, &lock{
			w: x.w, name: name, group: x.w.ring.Partition([]byte(name)), versions: make(map[string]map[command.Version]string),
		})
	}
}

// begin records an acquire before it is sent, with the acquires that are already in the queue. Those must be served first.
func (x *lockChecker) begin(w *lockAcquire) *acquireRecord {
	p := &acquireRecord{
		w: x.w, l: w.l, id: w.id, start: x.w.now, deadline: w.deadline, ttl: w.ttl, mayWait: w.wait > 0, lastSeen: x.w.now,
	}
	if x.acquires[w.id] != nil {
		x.w.violate("waiter ID %v of a lock is used twice", w.id)
	}
	x.acquires[w.id] = p
	w.l.acquires = append(w.l.acquires, p)
	part, err := x.w.partition(w.l.group)
	if err != nil {
		x.w.violate("open partition %d: %w", w.l.group, err)
	}
	if part != nil {
		for _, other := range part.Leases().Waiters() {
			if q := x.acquires[other.ID]; other.Name == w.l.name && q != nil {
				p.earlier = append(p.earlier, q)
			}
		}
	}
	x.pending++
	x.w.traceEvent("acquire", uint64(w.id.Node)<<32|uint64(w.id.Incarnation), w.id.Number)
	p.watch()
	return p
}

// wait returns the maximum time in the queue.
func (p *acquireRecord) wait() time.Duration { return max(0, p.deadline-p.start) }

// answerTime is how long after its maximum wait, and after the faults, an acquire may remain without an answer.
const answerTime = 8 * time.Second

// watch checks that the acquire is answered in time. The wait may start again after the faults, because the partition clock stops
// while a group has no leader.
func (p *acquireRecord) watch() {
	p.w.after(p.wait()+answerTime, func() {
		switch {
		case p.finished:
		case !p.w.faultsEnded:
			p.w.after(time.Second, p.watchOn)
		default:
			p.watchOn()
		}
	})
}

func (p *acquireRecord) watchOn() {
	due := p.w.faultsEndedAt + p.wait() + answerTime
	switch {
	case p.finished:
	case !p.w.faultsEnded:
		p.w.after(time.Second, p.watchOn)
	case p.w.now < due:
		p.w.after(due-p.w.now, p.watchOn)
	default:
		p.w.violate("lock %s: acquire %v, sent at %v to wait until %v, was not answered", p.l.name, p.id, p.start, p.deadline)
	}
}

// reachedLeader is called when a node receives the request.
func (p *acquireRecord) reachedLeader(n *node) {
	if leader, _ := p.w.leaderOf(p.l.group); leader == n {
		p.maxSilence = max(p.maxSilence, p.w.now-p.lastSeen)
		p.lastSeen = p.w.now
	}
}

// abandonTime is less than the time after which a leader cancels an acquire that is no longer requested.
const abandonTime = 4500 * time.Millisecond

// canceled handles the answer that the acquire is no longer in the queue. That is correct if its wait is over, if its requests did
// not reach the leader for abandonTime, or if it was granted and expired while requests or replies were lost.
func (p *acquireRecord) canceled() {
	w := p.w
	w.stats.Cancelled++
	p.finish()
	p.maxSilence = max(p.maxSilence, w.now-p.lastSeen)
	lapsed := p.maxSilence >= p.ttl || p.replyLost && w.now-p.start >= p.ttl
	if p.maxSilence < abandonTime && !lapsed && w.now < p.deadline {
		w.violate("lock %s: acquire %v was canceled although it was silent for only %v", p.l.name, p.id, p.maxSilence)
	}
}

func (p *acquireRecord) finish() {
	if !p.finished {
		p.finished = true
		p.endedAt = p.w.now
		p.w.locks.pending--
	}
}

// recordResult records the client's answer. The receiver is nil for an acquire that was never sent.
func (p *acquireRecord) recordResult(r *command.LeaseReply, err error) {
	if p == nil {
		return
	}
	p.finish()
	p.maxSilence = max(p.maxSilence, p.w.now-p.lastSeen)
	switch {
	case err != nil:
	case r.Kind == command.LeaseHeld:
		p.timedOut = p.mayWait
		if p.mayWait && p.w.now < p.deadline {
			p.w.violate("lock %s: the wait of %v ended at %v, not at %v", p.l.name, p.id, p.w.now, p.deadline)
		}
	case r.Kind == command.LeaseGranted:
		p.token = r.FencingToken
	}
}

// recordGrant records that a client has received a lock. Its TTL counts from the request.
func (l *lock) recordGrant(r *command.LeaseReply, started, ttl time.Duration) *lockGrant {
	w := l.w
	t := &lockGrant{l: l, token: r.FencingToken, ttl: ttl, validUntil: started + ttlOf(r)}
	for _, old := range l.grants {
		switch {
		case old.token == t.token:
			w.violate("lock %s: two clients were granted token %d", l.name, t.token)
		case old.token < t.token:
			old.recordLoss("another grant")
		default:
			t.recordLoss("another grant")
		}
	}
	if r.TTL > millis(ttl) {
		w.violate("lock %s: granted for %d ms instead of %v", l.name, r.TTL, ttl)
	}
	l.grants = append(l.grants, t)
	l.maxToken = max(l.maxToken, t.token)
	w.traceEvent("granted", uint64(l.group), uint64(t.token))
	return t
}

func ttlOf(r *command.LeaseReply) time.Duration { return time.Duration(r.TTL) * time.Millisecond }

func (t *lockGrant) recordRenewal(r *command.LeaseReply, sent time.Duration) {
	if r.FencingToken != t.token || r.TTL != millis(t.ttl) {
		t.l.w.violate("lock %s, token %d, of %v: renewed as token %d for %d ms", t.l.name, t.token, t.ttl, r.FencingToken, r.TTL)
	}
	t.validUntil = max(t.validUntil, sent+ttlOf(r))
	t.check()
}

// recordLoss records the first observation that the client no longer holds the lock.
func (t *lockGrant) recordLoss(reason string) {
	if t.lostAt == 0 && !t.released {
		t.lostAt, t.reason = t.l.w.now, reason
		t.check()
	}
}

// recordRefusal handles a write that was refused because another token was found, 0 for none.
func (t *lockGrant) recordRefusal(found command.Version) {
	if found != 0 && found <= t.token {
		t.l.w.violate("lock %s: a write with token %d was refused for token %d", t.l.name, t.token, found)
	}
	t.recordLoss("a refused write")
}

func (t *lockGrant) check() {
	if t.lostAt != 0 && t.lostAt < t.validUntil {
		t.l.w.violate("lock %s: token %d was lost at %v (observed by %s), but was valid until %v",
			t.l.name, t.token, t.lostAt, t.reason, t.validUntil)
	}
}

func (l *lock) guardedKey(i int) string { return "guarded/" + l.name + "/" + strconv.Itoa(i) }

// guardedWrite is a transaction that must take effect only while its token is the lock's current one.
type guardedWrite struct {
	clientTxn clientTxn
	req       *txn.Request
	l         *lock
	token     command.Version
	maxToken  command.Version // highest token that any client had received when it was sent
	seq       int
}

func (l *lock) begin(t *lockGrant) *guardedWrite {
	g := &guardedWrite{l: l, token: t.token, maxToken: l.maxToken, seq: len(l.writes), req: &txn.Request{}}
	l.writes = append(l.writes, g)
	return g
}

// value returns a unique value.
func (g *guardedWrite) value() []byte { return fmt.Appendf(nil, "%d/%d", g.token, g.seq) }

// recordResults records the values that a successful write has written and read.
func (g *guardedWrite) recordResults(results []command.OpResult) {
	for i := range results {
		r := &results[i]
		switch {
		case r.Kind == command.OpPut:
			g.l.recordVersion(string(r.Key), r.Version, string(g.value()))
		case r.Exists:
			g.l.recordVersion(string(r.Key), r.Version, string(r.Value))
		}
	}
	g.checkToken()
}

// checkToken is called for a write that took effect. It fails if a newer holder was known when the write was sent.
func (g *guardedWrite) checkToken() {
	if g.token < g.maxToken {
		g.l.w.violate("lock %s: a write with token %d took effect, although token %d had been granted before it was sent",
			g.l.name, g.token, g.maxToken)
	}
}

// recordVersion records the content of a guarded key at a version.
func (l *lock) recordVersion(key string, v command.Version, value string) {
	if l.versions[key] == nil {
		l.versions[key] = make(map[command.Version]string)
	}
	if old, ok := l.versions[key][v]; ok && old != value {
		l.w.violate("key %s has two contents at version %d: %s and %s", key, v, old, value)
	}
	l.versions[key][v] = value
}

// judge runs the final checks of a lock. done reports whether a write took effect.
func (l *lock) check(done func(*clientTxn) bool) error {
	for _, g := range l.writes {
		if done(&g.clientTxn) {
			g.checkToken()
		}
	}
	for i := range guardedKeys {
		key := l.guardedKey(i)
		if err := checkTokenOrder(l.versions[key]); err != nil {
			return fmt.Errorf("lock %s, key %s: %w", l.name, key, err)
		}
	}
	for _, p := range l.acquires {
		for _, q := range p.earlier {
			if err := p.checkServedAfter(q); err != nil {
				return fmt.Errorf("lock %s: %w", l.name, err)
			}
		}
	}
	return nil
}

// checkTokenOrder checks that the tokens of successive writes to a key never decrease.
func checkTokenOrder(seen map[command.Version]string) error {
	versions := make([]command.Version, 0, len(seen))
	for v := range seen {
		versions = append(versions, v)
	}
	slices.Sort(versions)
	newest := command.Version(0)
	for _, v := range versions {
		text, _, _ := strings.Cut(seen[v], "/")
		n, err := strconv.ParseUint(text, 10, 64)
		token := command.Version(n)
		if err != nil || token < newest {
			return fmt.Errorf("token %q writes version %d after token %d: %w", text, v, newest, err)
		}
		newest = token
	}
	return nil
}

// checkServedAfter checks that q, which was in the queue when p was sent, was served first. If q's requests did not reach the
// leader for a full TTL, it may have been granted and expired unnoticed.
func (p *acquireRecord) checkServedAfter(q *acquireRecord) error {
	switch {
	case p.token == 0 || q.maxSilence >= q.ttl:
		return nil
	case q.token > p.token:
		return fmt.Errorf("%v got token %d before %v, which was earlier in the queue and got token %d", p.id, p.token, q.id, q.token)
	case q.timedOut && p.endedAt < q.deadline:
		return fmt.Errorf("%v got token %d although %v was earlier in the queue", p.id, p.token, q.id)
	case q.token != 0 || q.timedOut:
		p.w.stats.QueueOrders++
	}
	return nil
}

// checkLocks adds the final contents of the guarded keys and runs the final checks of all locks.
func (v *txnChecker) checkLocks() error {
	if v.w.cfg.LockClients <= 0 {
		return nil
	}
	for _, l := range v.w.locks.all {
		for i := range guardedKeys {
			key := l.guardedKey(i)
			p := v.w.ring.Partition([]byte(key))
			item, err := storage.Get(v.views[p], p, []byte(key))
			switch {
			case isNotFound(err):
			case err != nil:
				return err
			default:
				l.recordVersion(key, item.Version, string(item.Value))
			}
		}
		if err := l.check(func(d *clientTxn) bool { return v.committed[d] }); err != nil {
			return err
		}
	}
	return nil
}
