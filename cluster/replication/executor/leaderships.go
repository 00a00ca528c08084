package executor

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/locktable"
)

// Leaderships is what this node has found out about several partitions that it was asked to read. No method starts a goroutine or
// reads the engine.
type Leaderships struct {
	// Refused are the partitions that this node cannot read, with the error that a read of each would get.
	Refused []Refusal
	// Witnesses, which only ConfirmAllBy sets, have not been asked. The leaderships are confirmed only if AsWitness returns the same on
	// each of these nodes, at some moment since the reader began.
	Witnesses []readindex.Witness

	asked    []ring.PartitionID
	replicas []ledReplica // of the other partitions, and maybe of more
}

// Refusal is why this node cannot read a partition.
type Refusal struct {
	Partition ring.PartitionID
	Err       error
}

// LockedPartition is what transactions held exclusively of a range in one partition.
type LockedPartition struct {
	Partition ring.PartitionID
	Keys      [][]byte // ascending
	// Ranges has one key of each range. Call ConfirmKeyRead for each before reading: their keys may be deleted already.
	Ranges [][]byte
}

// ledReplica is a replica in one term of its leadership.
type ledReplica struct {
	partition ring.PartitionID
	term      uint64
	locks     *locktable.Filter
	progress  *storage.Progress
}

// led returns what identifies the leadership of a replica, and the zero value if it answers no reads as a leader.
func (s *replicaState) led(p ring.PartitionID) ledReplica {
	if !s.leading || s.refusal != nil {
		return ledReplica{}
	}
	return ledReplica{p, s.term, s.locks, s.progress}
}

// ledSet has the replicas that answer reads as leaders, without the metadata group. It never changes.
type ledSet struct {
	replicas   []ledReplica
	partitions PartitionSet
}

// PartitionSet is a set of the ring's partitions. The zero value is empty.
type PartitionSet []uint64

// Add adds p.
func (s *PartitionSet) Add(p ring.PartitionID) {
	for int(p/64) >= len(*s) {
		*s = append(*s, 0)
	}
	(*s)[p/64] |= 1 << (p % 64)
}

// Has reports whether p was added.
func (s PartitionSet) Has(p ring.PartitionID) bool {
	return int(p/64) < len(s) && s[p/64]&(1<<(p%64)) != 0
}

// currentLed returns the same ledSet until a leadership begins or ends. The caller must hold mu.
func (r *reads) currentLed() *ledSet {
	if r.led != nil {
		return r.led
	}
	r.led = &ledSet{}
	for p, s := range r.replicas {
		if l := s.led(p); l.locks != nil && p != ring.MetaPartition {
			r.led.replicas = append(r.led.replicas, l)
			r.led.partitions.Add(p)
		}
	}
	slices.SortFunc(r.led.replicas, func(a, b ledReplica) int { return cmp.Compare(a.partition, b.partition) })
	return r.led
}

// NoteReads reports that a client reads this node's partitions after a confirmation of all of them. That alone does not count as a request,
// or a total would have to give way to itself.
func (e *Executor) NoteReads() { e.reads.used.Store(true) }

// Idle reports whether this node has had no request for about a second, neither as a leader nor as a follower.
func (e *Executor) Idle() bool { return e.loop.idle.Load() }

// Leading returns which of the partitions this node believes to lead, without a confirmation.
func (e *Executor) Leading(partitions []ring.PartitionID) Leaderships {
	r := e.reads
	r.mu.Lock()
	defer r.mu.Unlock()
	led := r.currentLed()
	l := Leaderships{asked: partitions, replicas: led.replicas}
	for _, p := range partitions {
		if !led.partitions.Has(p) {
			l.Refused = append(l.Refused, Refusal{p, r.refusal(p)})
		}
	}
	return l
}

// maxSeparateReaders is how many calls of ConfirmAll may have a read for each partition at a time. The first one renews the claims, so
// the others need not fill the queue of reads.
const maxSeparateReaders = 2

// ConfirmAll is ConfirmRead for several partitions, with one question to each node that it needs.
func (e *Executor) ConfirmAll(ctx context.Context, partitions []ring.PartitionID) (Leaderships, error) {
	if !e.started.Load() {
		return Leaderships{}, router.ErrNotMember
	}
	if len(partitions) == 1 {
		return e.confirmEach(ctx, partitions)
	}
	l, err := e.confirmJointly(ctx, partitions)
	if !errors.Is(err, readindex.ErrUnconfirmed) {
		return l, err
	}
	select {
	case e.separateReaders <- struct{}{}:
		defer func() { <-e.separateReaders }()
	case <-ctx.Done():
		return Leaderships{}, context.Cause(ctx)
	}
	if l, err = e.confirmJointly(ctx, partitions); !errors.Is(err, readindex.ErrUnconfirmed) {
		return l, err
	}
	return e.confirmEach(ctx, partitions)
}

// confirmEach has one read for each partition.
func (e *Executor) confirmEach(ctx context.Context, partitions []ring.PartitionID) (Leaderships, error) {
	c := confirmation{e: e, Leaderships: Leaderships{asked: partitions}}
	err := e.reads.start(func() error {
		for _, p := range partitions {
			c.read(p)
		}
		return nil
	})
	if err == nil {
		err = c.awaitAll(ctx, func(q *request) {
			c.replicas = append(c.replicas, ledReplica{q.Op.Group, q.Op.Term, q.replica.locks, q.replica.progress})
		})
	}
	return c.Leaderships, err
}

// confirmJointly has one read for all partitions, and one for each that this read leaves out. It returns readindex.ErrUnconfirmed if that
// is not possible, or a leadership of this node has changed meanwhile.
func (e *Executor) confirmJointly(ctx context.Context, partitions []ring.PartitionID) (Leaderships, error) {
	return e.confirmCovered(ctx, partitions, func(c *confirmation) ([]ring.PartitionID, bool) {
		joint := e.newRequest(ring.MetaPartition, worker.Read)
		joint.confirmOnly, joint.joint = true, true
		rest, ok := e.reads.index.ReadAll(joint)
		if !ok {
			e.release(joint)
			return nil, false
		}
		c.requests = append(c.requests, joint)
		return rest, true
	})
}

// confirmCovered calls cover with reads.mu held, and then has a read for each partition that it leaves out. Errors are those of
// confirmJointly.
func (e *Executor) confirmCovered(
	ctx context.Context, partitions []ring.PartitionID, cover func(*confirmation) (rest []ring.PartitionID, ok bool),
) (Leaderships, error) {
	c, r := confirmation{e: e, Leaderships: Leaderships{asked: partitions}}, e.reads
	var led *ledSet
	err := r.start(func() error {
		rest, ok := cover(&c)
		if !ok {
			return readindex.ErrUnconfirmed
		}
		led = r.currentLed()
		for _, p := range partitions {
			if !led.partitions.Has(p) {
				c.Refused = append(c.Refused, Refusal{p, r.refusal(p)})
			}
		}
		for _, p := range rest {
			if led.partitions.Has(p) && slices.Contains(partitions, p) {
				c.read(p)
			}
		}
		return nil
	})
	if err == nil {
		err = c.awaitAll(ctx, func(*request) {})
	}
	if err != nil {
		return Leaderships{}, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.led != led {
		return Leaderships{}, readindex.ErrUnconfirmed
	}
	c.replicas = led.replicas
	return c.Leaderships, nil
}

// confirmation is several requests that one goroutine has started and waits for.
type confirmation struct {
	Leaderships
	e        *Executor
	requests []*request
}

// read starts to confirm the leadership of p. The caller must hold reads.mu.
func (c *confirmation) read(p ring.PartitionID) {
	q := c.e.newRequest(p, worker.Read)
	q.confirmOnly = true
	c.add(q, c.e.reads.read(q))
}

// add takes a request that has begun, or that was refused with err.
func (c *confirmation) add(q *request, err error) {
	if err == nil {
		c.requests = append(c.requests, q)
		return
	}
	c.Refused = append(c.Refused, Refusal{q.Op.Group, err})
	c.e.release(q)
}

// awaitAll waits for all requests, and calls take for those that succeed. The failure of one partition is a Refusal.
func (c *confirmation) awaitAll(ctx context.Context, take func(*request)) (failure error) {
	for _, q := range c.requests {
		p, joint := q.Op.Group, q.joint
		switch err := c.e.await(ctx, q, func() { take(q) }); {
		case err == nil:
		case joint || ctx.Err() != nil:
			failure = err
		default:
			c.Refused = append(c.Refused, Refusal{p, err})
		}
	}
	return failure
}

// Locks returns what transactions hold exclusively in [start, end) of the partitions of l, without waiting for them. A nil end means no
// bound. It needs one turn of the worker if a partition has exclusive locks at all, otherwise none. It may add to l.Refused.
func (e *Executor) Locks(ctx context.Context, l *Leaderships, start, end []byte) (locked []LockedPartition, err error) {
	c := e.readSpan(ctx, l, &engine.KeyRange{Start: start, End: end}, false)
	err = c.awaitAll(ctx, func(q *request) {
		if len(q.Op.Locked)+len(q.Op.LockedRanges) > 0 {
			locked = append(locked, LockedPartition{q.Op.Group, q.Op.Locked, q.Op.LockedRanges})
		}
	})
	*l = c.Leaderships
	return locked, err
}

// Refuses reports whether p is among l.Refused.
func (l *Leaderships) Refuses(p ring.PartitionID) bool {
	return slices.ContainsFunc(l.Refused, func(r Refusal) bool { return r.Partition == p })
}

// Intact reports whether no replica of l was replaced or removed since l was returned. After a view was opened, it stands for
// ReplicaMeta of each partition.
func (l *Leaderships) Intact() bool {
	for i := range l.replicas {
		if r := &l.replicas[i]; keyread.Applied(r.partition, r.progress, 0) != nil {
			return false
		}
	}
	return true
}

// Mode returns the highest mode among the partitions that were asked for and not refused. A reader calls it after it has opened its view.
func (l *Leaderships) Mode() (mode layout.Mode) {
	for i := range l.replicas {
		if r := &l.replicas[i]; r.progress.Mode() > mode && slices.Contains(l.asked, r.partition) && !l.Refuses(r.partition) {
			mode = r.progress.Mode()
		}
	}
	return mode
}

// LedMode returns the highest mode among the partitions that this node leads. Unlike Mode, it does not lag.
func (e *Executor) LedMode() (mode layout.Mode) {
	e.reads.mu.Lock()
	defer e.reads.mu.Unlock()
	for _, r := range e.reads.currentLed().replicas {
		mode = max(mode, r.progress.Mode())
	}
	return mode
}

// Clock returns the clock of a partition that this node leads, and false for any other.
func (e *Executor) Clock(p ring.PartitionID) (command.Millis, bool) {
	e.reads.mu.Lock()
	s := e.reads.replicas[p]
	e.reads.mu.Unlock()
	return s.clock.Now(e.loop.now()), s.leading
}
