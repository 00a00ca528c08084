package rangecut

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Cluster is the nodes as one request reaches them.
type Cluster interface {
	// Shares divides the partitions that may have keys of the range among their leaders. Attempts count from 0.
	Shares(attempt int) []rangeread.Share
	// Leaders does that for any ascending partitions.
	Leaders(partitions []ring.PartitionID, attempt int) []rangeread.Share
	// Pacer returns the node whose Turns all readers use.
	Pacer() ring.NodeID
	// Ask has a node call Node.Handle, at most once. It returns rangeread.ErrMoved if another attempt may succeed.
	Ask(ctx context.Context, node ring.NodeID, r Request) ([]Txn, error)
	// Tell is Ask without waiting. The request may be lost.
	Tell(node ring.NodeID, r Request)
	// Close has a node close a view, if it has one. It does not wait.
	Close(id uint64, node ring.NodeID)
}

// Reader cuts ranges.
type Reader struct {
	Scheduler sched.Scheduler
	Cluster   Cluster
	RoundTrip time.Duration // the longest one to another node
}

// The wait before a repetition doubles. A transaction takes milliseconds.
const (
	minWait = time.Millisecond
	maxWait = 32 * time.Millisecond
)

// OpenViews opens a View at each leader. Together they show a range as of one moment during the call. The caller must close them. Only
// faults cause a second attempt. Errors: rangeread.ErrNoMoment, and those of the Cluster.
func (r Reader) OpenViews(ctx context.Context, keys rangeread.Range) (id uint64, open []rangeread.Share, err error) {
	last := rangeread.ErrNoMoment
	for n, wait := 0, minWait; ; n, wait = n+1, min(2*wait, maxWait) {
		c := cut{Reader: r, id: r.Scheduler.Seed(), number: n}
		if err = c.freeze(ctx, keys); err == nil {
			err = c.settle(ctx)
		}
		if err == nil {
			return c.id, c.shares, nil
		}
		for _, s := range c.shares {
			r.Cluster.Close(c.id, s.Node)
		}
		switch {
		case ctx.Err() != nil: // the attempt was cut short, so the one before says why
		case errors.Is(err, rangeread.ErrChanged):
			last = rangeread.ErrNoMoment
		case errors.Is(err, rangeread.ErrMoved):
			last = err
		default:
			return 0, nil, err
		}
		if !sched.Sleep(ctx, r.Scheduler, wait) {
			return 0, nil, last
		}
	}
}

// cut is one attempt.
type cut struct {
	Reader
	id      uint64 // of its turn, its views and its freezes of the range; those of votes have the next number
	number  int
	shares  []rangeread.Share
	held    [][]Txn // the holders of each share
	txns    []Txn   // the holders that may belong to the snapshot
	freezes []call
}

// call is a request and its receiver.
type call struct {
	Request
	node ring.NodeID
}

// ask makes calls at once, and returns their answers. An error cancels no other call, or the end of a freeze could overtake its beginning.
func (c *cut) ask(ctx context.Context, calls []call) ([][]Txn, error) {
	answers := make([][]Txn, len(calls))
	return answers, sched.Parallel(ctx, c.Scheduler, len(calls), func(_ context.Context, i int) (err error) {
		answers[i], err = c.Cluster.Ask(ctx, calls[i].node, calls[i].Request)
		return err
	})
}

// freeze finds the moment, in a turn: F1 to F4.
func (c *cut) freeze(ctx context.Context, keys rangeread.Range) error {
	pacer := c.Cluster.Pacer()
	defer c.Cluster.Tell(pacer, Request{Step: stepLeave, ID: c.id})
	waiting, cancel := sched.WithTimeout(ctx, c.Scheduler, 3*limit(c.RoundTrip)) // a turn, a rest, and the way
	defer cancel()
	_, _ = c.Cluster.Ask(waiting, pacer, Request{Step: stepEnter, ID: c.id}) // a reader goes on without a pacer that fails

	frozen, cancel := sched.WithTimeout(ctx, c.Scheduler, worker.MaxFreeze+limit(c.RoundTrip))
	defer cancel()
	err := c.freezeRange(frozen, keys)
	if err == nil {
		err = c.freezeVotes(frozen)
	}
	if err == nil {
		err = c.thaw(frozen)
	}
	if err == nil {
		return nil
	}
	for _, f := range c.freezes {
		c.Cluster.Tell(f.node, Request{Step: stepCancel, ID: f.ID})
	}
	if frozen.Err() != nil {
		return rangeread.ErrChanged
	}
	return err
}

// freezeRange is F2.
func (c *cut) freezeRange(ctx context.Context, keys rangeread.Range) (err error) {
	if err := ctx.Err(); err != nil {
		return err
	}
	c.shares = c.Cluster.Shares(c.number)
	for _, s := range c.shares {
		c.freezes = append(c.freezes, call{Request{Step: stepRange, ID: c.id, Partitions: s.Partitions, Keys: keys}, s.Node})
	}
	c.held, err = c.ask(ctx, c.freezes)
	c.txns = distinct(slices.Concat(c.held...))
	return err
}

// freezeVotes is F3. It removes the transactions that lack a vote.
func (c *cut) freezeVotes(ctx context.Context) error {
	calls := c.toParticipants(stepVotes, c.txns, c.number)
	c.freezes = append(c.freezes, calls...)
	answers, err := c.ask(ctx, calls)
	if err != nil {
		return err
	}
	lacksVote := make(map[attempt]bool)
	for _, t := range slices.Concat(answers...) {
		if t.Fate == consistentcut.LeftOut {
			lacksVote[t.attempt()] = true
		}
	}
	c.noteDecisions(answers)
	c.txns = slices.DeleteFunc(c.txns, func(t Txn) bool { return lacksVote[t.attempt()] && t.Decision == command.Undecided })
	return nil
}

// thaw is F4. Its beginning is the moment of the snapshot.
func (c *cut) thaw(ctx context.Context) error {
	calls := make([]call, len(c.freezes))
	for i := range c.freezes {
		f := &c.freezes[i]
		calls[i] = call{Request{Step: stepThaw, ID: f.ID, Partitions: f.Partitions}, f.node}
	}
	_, err := c.ask(ctx, calls)
	return err
}

// settle is F5.
func (c *cut) settle(ctx context.Context) error {
	if err := c.awaitDecisions(ctx); err != nil {
		return err
	}
	var calls []call
	decided := byAttempt(c.txns)
	for i, s := range c.shares {
		r := Request{Step: stepCommit, ID: c.id}
		for _, held := range c.held[i] {
			if t := decided[held.attempt()]; t != nil && t.Decision.Commits() {
				r.Txns = append(r.Txns, Txn{Settled: t.Settled})
			}
		}
		if len(r.Txns) > 0 {
			calls = append(calls, call{r, s.Node})
		}
	}
	_, err := c.ask(ctx, calls)
	return err
}

// awaitDecisions asks the primaries until all transactions are decided. These have all their votes, so they wait for no lock.
func (c *cut) awaitDecisions(ctx context.Context) error {
	for n, wait := 0, minWait; ; n, wait = n+1, min(2*wait, maxWait) {
		var open []Txn
		for _, t := range c.txns {
			if t.Decision == command.Undecided {
				open = append(open, Txn{Settled: t.Settled, Participants: []ring.PartitionID{t.Primary}})
			}
		}
		if len(open) == 0 {
			return nil
		}
		if n > 0 && !sched.Sleep(ctx, c.Scheduler, wait) {
			return rangeread.ErrNoMoment
		}
		answers, err := c.ask(ctx, c.toParticipants(stepDecisions, open, n))
		if err != nil && !errors.Is(err, rangeread.ErrMoved) {
			return err
		}
		c.noteDecisions(answers)
	}
}

func (c *cut) noteDecisions(answers [][]Txn) {
	known := byAttempt(c.txns)
	for _, answer := range slices.Concat(answers...) {
		if t := known[answer.attempt()]; t != nil {
			t.Decision = cmp.Or(t.Decision, answer.Decision)
		}
	}
}

// toParticipants returns a call for each node that leads a participant of txns. Its transactions name only those participants.
func (c *cut) toParticipants(s step, txns []Txn, number int) (calls []call) {
	var partitions []ring.PartitionID
	for _, t := range txns {
		partitions = append(partitions, t.Participants...)
	}
	if slices.Sort(partitions); len(partitions) == 0 {
		return nil
	}
	for _, share := range c.Cluster.Leaders(slices.Compact(partitions), number) {
		r := Request{Step: s, ID: c.id + 1, Partitions: share.Partitions}
		for _, t := range txns {
			t.Participants = slices.DeleteFunc(slices.Clone(t.Participants), func(p ring.PartitionID) bool {
				_, led := slices.BinarySearch(share.Partitions, p)
				return !led
			})
			if len(t.Participants) > 0 {
				r.Txns = append(r.Txns, t)
			}
		}
		calls = append(calls, call{r, share.Node})
	}
	return calls
}
