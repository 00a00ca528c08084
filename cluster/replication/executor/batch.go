package executor

import (
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// GroupRead is the confirmation of any number of reads in one group. After it, the reader gives the results of Read to package keyread,
// which opens a view. That view has, of each unlocked key, every write that was acknowledged before ConfirmReads.
type GroupRead struct {
	Partition ring.PartitionID
	Follower  bool  // another node leads the group
	Tags      []int // one for each key, for the caller
	Err       error // set before done is called
	// Abandoned is set by the caller when it no longer waits. Then the confirmation may be dropped, without a call of done.
	Abandoned *atomic.Bool

	e       *Executor
	done    func(*GroupRead)
	replica replicaState
	index   uint64
	clock   command.Millis
}

// ConfirmReads confirms reads in many groups, with at most one question to each other node. It does not wait. It calls done once for
// each group, on any goroutine and perhaps before it returns. done must not block.
func (e *Executor) ConfirmReads(reads []GroupRead, done func(*GroupRead)) {
	var refused []*GroupRead
	err := router.ErrNotMember
	if e.started.Load() {
		err = e.reads.start(func() error {
			for i := range reads {
				if err := e.addRead(&reads[i], done); err != nil {
					reads[i].Err, refused = err, append(refused, &reads[i])
				}
			}
			return nil
		})
	}
	for i := 0; err != nil && i < len(reads); i++ {
		reads[i].Err, refused = err, append(refused, &reads[i])
	}
	for _, g := range refused {
		done(g)
	}
}

// SkipConfirmation makes g ready for reading, if this node believes that it leads the group. The view may then lack what a newer leader
// has acknowledged. Locks are still checked, so it has all that this leader has acknowledged.
func (e *Executor) SkipConfirmation(g *GroupRead) bool {
	if g.Follower || !e.started.Load() {
		return false
	}
	e.reads.mu.Lock()
	defer e.reads.mu.Unlock()
	s := e.reads.replicas[g.Partition]
	if e.reads.closed || !s.leading || s.refusal != nil {
		return false
	}
	g.e, g.replica = e, s
	for range g.Tags {
		e.load.count(g.Partition)
	}
	return true
}

// addRead begins the confirmation of g. The caller must hold reads.mu.
func (e *Executor) addRead(g *GroupRead, done func(*GroupRead)) error {
	g.e, g.done = e, done
	r := e.newRequest(g.Partition, worker.Read)
	r.confirmOnly, r.follower, r.group = true, g.Follower, g
	for range len(g.Tags) - 1 { // newRequest has counted one
		e.load.count(g.Partition)
	}
	err := e.reads.read(r)
	if err != nil {
		r.group = nil
		e.release(r)
	}
	return err
}

// endGroup ends the request of a GroupRead.
func (r *request) endGroup() {
	g := r.group
	g.Err, g.replica, g.index, g.clock, r.group = r.Op.Err, r.replica, r.index, r.clock, nil
	r.e.release(r)
	g.done(g)
}

// Read returns the read of keys that g has confirmed.
func (g *GroupRead) Read(keys [][]byte) keyread.Read {
	r := g.replica.read(g.Partition, g.index, keys)
	if r.Err = g.Err; r.Err == nil {
		g.e.samples.read(g.Partition, keys...)
	}
	return r
}

// Clock returns the partition's clock.
func (g *GroupRead) Clock() command.Millis {
	if g.Follower {
		return g.clock
	}
	return g.replica.clock.Now(g.e.loop.now())
}

// Command is an encoded command for a group that this node leads.
type Command struct {
	Partition ring.PartitionID
	Data      []byte
	Tag       int // for the caller
}

// ApplyAll is ApplyAsync for many commands, which the worker gets in the same turn. It calls done once for each, also for one that is
// refused, on any goroutine and perhaps before it returns. done must not block.
func (e *Executor) ApplyAll(commands []Command, wait time.Duration, done func(tag int, res command.Result, err error)) {
	if !e.started.Load() {
		for _, c := range commands {
			done(c.Tag, command.Result{}, router.ErrNotMember)
		}
		return
	}
	var deadline time.Duration
	if wait > 0 {
		deadline = e.lockDeadline(wait)
	}
	requests := make([]*request, len(commands))
	for i, c := range commands {
		e.samples.write(c.Partition, c.Data)
		r, tag := e.newRequest(c.Partition, worker.Write), c.Tag
		r.Op.Data, r.Op.Deadline = c.Data, deadline
		r.done = func(res command.Result, err error) { done(tag, res, err) }
		requests[i] = r
	}
	refused, err := e.loop.submitAll(requests)
	for _, r := range refused {
		r.done(command.Result{}, err)
		e.release(r)
	}
}

// submitAll is submit for many requests. It returns those that will not be executed, and why. It overwrites requests.
func (l *loop) submitAll(requests []*request) (refused []*request, err error) {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return requests, router.ErrClosed
	}
	refused = requests[:0]
	for _, r := range requests {
		if len(l.in.ops) >= maxWaitingOps || !l.admit(&r.Op) {
			refused = append(refused, r)
		} else {
			l.in.ops = append(l.in.ops, &r.Op)
		}
	}
	l.mu.Unlock()
	routine.Signal(l.wake)
	return refused, router.ErrOverloaded
}
