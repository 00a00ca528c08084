package worker

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// Freeze asks the leaders of some partitions to delay the proposals that would change a snapshot. All others go on. Any number of
// freezes may be in force, also beside a Hold. cluster/requests/rangecut/DESIGN.md has the protocol.
type Freeze struct {
	ID         uint64
	Partitions []ring.PartitionID
	Span       *engine.KeyRange       // delays writes, exclusive locks and expiry in it; nil for none
	Txns       map[command.TxnID]bool // delays their votes
	Limit      time.Duration          // how long it may last; the worker adds the time of a few log entries

	// Done is called once, on the worker's goroutine, when all earlier proposals are applied. ok is false if the freeze has ended before.
	Done func(holders []Holder, ok bool)
}

// Holder is a transaction in doubt that has an exclusive lock in the Span of a Freeze.
type Holder struct {
	command.InDoubtTxn
	Partition ring.PartitionID
	Clock     command.Millis // the partition clock now
}

const (
	// MaxFreeze limits the time of a freeze. The first tick after that ends it.
	MaxFreeze = 2 * time.Second
	// freezeCommits is the number of log entries whose usual time is added to Limit. A cut waits for up to three in a row.
	freezeCommits = 6
)

// freezes are the freezes that are in force on a node.
type freezes struct {
	all     []*freeze
	waiting []frozenProposal // in the order of arrival
}

type freeze struct {
	Freeze // Done is nil once it was called

	until  time.Duration
	broken bool // one of its leaders has closed
	parts  map[*leader]*frozenPart
	order  []*frozenPart
}

// frozenPart is a freeze in one partition and term.
type frozenPart struct {
	l       *leader
	drained func() bool // reports whether what was proposed before the freeze is applied
	// allTxns delays all commands of transactions. A lock defers the expiry of a key in the span, so any of them may remove that key.
	allTxns bool
}

type frozenProposal struct {
	heldProposal
	since time.Duration
}

// Freeze begins a freeze. It lasts until Thaw, its limit, or the end of one of its leaderships.
func (w *Worker) Freeze(request Freeze) {
	s := &w.leaders.freezes
	from := w.now
	if len(s.waiting) > 0 { // freezes that overlap must not add up for a write
		from = s.waiting[0].since
	}
	f := &freeze{Freeze: request, parts: make(map[*leader]*frozenPart, len(request.Partitions))}
	f.until = from + min(f.Limit+freezeCommits*w.leaders.commitLatency, MaxFreeze)
	for _, p := range f.Partitions {
		g := w.replicas.groups[p]
		if !g.serves() {
			f.Done(nil, false)
			return
		}
		part := &frozenPart{l: g.lead, drained: g.rep.Barrier()}
		f.parts[g.lead], f.order = part, append(f.order, part)
	}
	s.all = append(s.all, f)
}

// Thaw ends a freeze, and returns its leaderships. ok is false if it has ended before.
func (w *Worker) Thaw(id uint64) (led []Led, ok bool) {
	w.leaders.freezes.end(func(f *freeze) bool {
		if f.ID != id {
			return false
		}
		for _, part := range f.order {
			led = append(led, Led{Partition: part.l.g.id, Term: part.l.g.term})
		}
		ok = !f.broken
		return true
	})
	return led, ok
}

// StillLeads reports whether this node leads the partitions in the same terms.
func (w *Worker) StillLeads(led []Led) bool {
	return !slices.ContainsFunc(led, func(l Led) bool {
		g := w.replicas.groups[l.Partition]
		return !g.serves() || g.rep.Term() != l.Term
	})
}

// serves reports whether a replica leads, has applied the entries of earlier terms, and answers reads. g may be nil.
func (g *group) serves() bool {
	return g != nil && g.lead != nil && g.install == nil && g.rep.Serving() && g.refusal() == nil
}

// answer ends the freezes that are broken, and calls Done of those that have drained. No batch may be open.
func (s *freezes) answer() {
	s.end(func(f *freeze) bool { return f.broken })
	for _, f := range s.all {
		if f.Done != nil && f.drain() {
			f.Done(f.holders(), true)
			f.Done = nil
		}
	}
}

// drain reports whether only the holders can change the span from now on.
func (f *freeze) drain() bool {
	if slices.ContainsFunc(f.order, func(part *frozenPart) bool { return !part.drained() }) {
		return false
	}
	drained := true
	for _, part := range f.order {
		if !part.allTxns && f.defersExpiry(part.l.g) {
			part.allTxns, part.drained = true, part.l.g.rep.Barrier()
			drained = drained && part.drained()
		}
	}
	return drained
}

func (f *freeze) defersExpiry(g *group) bool {
	for key := range g.part.Deferred() {
		if f.Span != nil && f.Span.Contains([]byte(key)) {
			return true
		}
	}
	return false
}

func (f *freeze) holders() (holders []Holder) {
	if f.Span == nil {
		return nil
	}
	for _, part := range f.order {
		g, seen := part.l.g, make(map[command.TxnID]bool)
		locks := g.part.Locks()
		for _, key := range append(locks.ExclusiveKeys(f.Span.Start, f.Span.End), locks.ExclusiveRanges(f.Span.Start, f.Span.End)...) {
			if t, held := locks.ExclusiveHolder(key); held && !seen[t.ID] {
				h := Holder{*t, g.id, g.clockNow()}
				h.Participants = slices.Clone(t.Participants)
				seen[t.ID], holders = true, append(holders, h)
			}
		}
	}
	return holders
}

// delayFrozen reports whether a proposal must wait for the end of a freeze. It keeps the proposal. op is nil for maintenance.
func (l *leader) delayFrozen(data []byte, op *Op) bool {
	s := &l.shared.freezes
	if len(s.all) == 0 || !s.delay(l, data) {
		return false
	}
	if op != nil && !op.commits.IsZero() {
		l.lockQueue.CommitDone(op.commits) // writes that pass the freeze would precede it in the log, and meet its locks
	}
	s.waiting = append(s.waiting, frozenProposal{heldProposal{l, data, op}, l.now})
	return true
}

func (s *freezes) delay(l *leader, data []byte) bool {
	return slices.ContainsFunc(s.all, func(f *freeze) bool { return f.parts[l] != nil && f.delays(f.parts[l], data) })
}

func (f *freeze) delays(part *frozenPart, data []byte) bool {
	h, _ := command.Inspect(data, nil) // a malformed command changes nothing
	switch h.Kind {
	case command.KindExpire, command.KindRestore:
		return f.Span != nil
	case command.KindPut, command.KindDelete:
		return f.writesSpan(data)
	case command.KindPrepare, command.KindSingle:
		return part.allTxns || f.Txns[h.ID] || f.writesSpan(data)
	}
	return part.allTxns && command.IsTxn(h.Kind)
}

// writesSpan reports whether a command needs an exclusive lock in the span.
func (f *freeze) writesSpan(data []byte) (writes bool) {
	if f.Span == nil {
		return false
	}
	ranges := false
	_, _ = command.Inspect(data, func(space command.LockSpace, key []byte, exclusive bool) {
		ranges = ranges || space == command.RangeSpace
		writes = writes || exclusive && space == command.ItemSpace && f.Span.Contains(key)
	})
	return writes || ranges && slices.ContainsFunc(command.RangeLocksOf(data), func(r command.RangeLock) bool {
		return r.Exclusive && (f.Span.Contains(r.Start) || r.Contains(f.Span.Start))
	})
}

// end ends some freezes, and proposes what no other one delays.
func (s *freezes) end(ends func(*freeze) bool) {
	ended := take(&s.all, ends)
	if len(ended) == 0 {
		return
	}
	for _, f := range ended {
		if f.Done != nil {
			f.Done(nil, false)
		}
	}
	for _, p := range take(&s.waiting, func(p frozenProposal) bool { return !s.delay(p.l, p.data) }) {
		p.propose()
	}
}

// endLate ends the freezes whose time is over. It fails the puts and deletes whose time is over, as the lock queue does. A transaction
// needs no such rule: its coordinator aborts it.
func (s *freezes) endLate(now time.Duration) {
	s.end(func(f *freeze) bool { return now >= f.until })
	for _, p := range take(&s.waiting, func(p frozenProposal) bool {
		return p.op != nil && p.op.Deadline != 0 && now >= p.op.Deadline && isPlain(command.KindOf(p.data))
	}) {
		p.l.g.finish(p.op, ErrLocked)
	}
}

// dropFrozen breaks the freezes of a leader that closes, and fails its waiting proposals. They had no effect.
func (l *leader) dropFrozen() {
	s := &l.shared.freezes
	for _, p := range take(&s.waiting, func(p frozenProposal) bool { return p.l == l }) {
		if p.op != nil {
			l.g.finish(p.op, replica.ErrDropped)
		}
	}
	for _, f := range s.all {
		if f.parts[l] != nil {
			f.broken = true
		}
	}
}
