package rangecut

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// Host is a node during one step.
type Host interface {
	// Await runs fn on the worker's goroutine, and waits until done is called there. After an error fn may still run.
	Await(ctx context.Context, fn func(w *worker.Worker, done func())) error
	// View opens a view. It fails unless the node believes to lead the partitions.
	View(partitions []ring.PartitionID) (engine.View, error)
	// Confirm returns nil if the node has led the partitions at some moment since the call.
	Confirm(ctx context.Context, partitions []ring.PartitionID) error
	// Keep takes over a view, also if it fails. Use calls fn with that view, unless there is no memory for its Writes.
	Keep(id uint64, v *View) error
	Use(ctx context.Context, id uint64, fn func(*View) error) error
}

// Node executes the steps of readers.
type Node struct {
	Host  Host
	Turns *Turns
}

// Handle executes a step. Errors: rangeread.ErrChanged if the freeze has ended early, and those of the Host and of the engine.
func (n Node) Handle(ctx context.Context, r Request) ([]Txn, error) {
	switch r.Step {
	case stepEnter:
		n.Turns.enter(ctx, r.ID)
		return nil, nil
	case stepLeave:
		n.Turns.leave(r.ID)
		return nil, nil
	case stepRange:
		return n.freezeRange(ctx, r)
	case stepVotes:
		return n.freezeVotes(ctx, r)
	case stepThaw:
		return nil, n.thaw(ctx, r)
	case stepCancel:
		return nil, n.check(ctx, func(w *worker.Worker) bool {
			w.Thaw(r.ID)
			return true
		})
	case stepDecisions:
		return n.readTxns(r, readDecision)
	case stepCommit:
		return nil, n.Host.Use(ctx, r.ID, func(v *View) error { return v.commit(r.Txns) })
	}
	return nil, fmt.Errorf("unknown step %q of a snapshot", r.Step)
}

// freeze begins a freeze, and waits until the earlier proposals are applied.
func (n Node) freeze(ctx context.Context, r Request, f worker.Freeze) ([]worker.Holder, error) {
	var (
		holders []worker.Holder
		frozen  bool
	)
	f.ID, f.Partitions, f.Limit = r.ID, r.Partitions, limit(n.Turns.roundTrip())
	err := n.Host.Await(ctx, func(w *worker.Worker, done func()) {
		f.Done = func(h []worker.Holder, ok bool) {
			holders, frozen = h, ok
			done()
		}
		w.Freeze(f)
	})
	switch {
	case err != nil:
		return nil, err
	case !frozen:
		return nil, rangeread.ErrChanged
	}
	return holders, nil
}

// freezeRange is F2.
func (n Node) freezeRange(ctx context.Context, r Request) (txns []Txn, err error) {
	holders, err := n.freeze(ctx, r, worker.Freeze{Span: &engine.KeyRange{Start: r.Keys.Start, End: r.Keys.End}})
	if err != nil {
		return nil, err
	}
	v, err := n.Host.View(r.Partitions)
	if err != nil {
		return nil, err
	}
	for i := range holders {
		h := &holders[i]
		txns = append(txns, Txn{Settled: consistentcut.Settled{ID: h.ID, Attempt: h.Attempt, Primary: h.Primary}, Participants: h.Participants})
	}
	return distinct(txns), n.Host.Keep(r.ID, &View{View: v, keys: r.Keys, holders: holders})
}

// freezeVotes is F3.
func (n Node) freezeVotes(ctx context.Context, r Request) ([]Txn, error) {
	ids := make(map[command.TxnID]bool, len(r.Txns))
	for _, t := range r.Txns {
		ids[t.ID] = true
	}
	if _, err := n.freeze(ctx, r, worker.Freeze{Txns: ids}); err != nil {
		return nil, err
	}
	return n.readTxns(r, readFate)
}

// readTxns returns the transactions of a request, as read has completed them.
func (n Node) readTxns(r Request, read func(engine.View, *Txn) error) ([]Txn, error) {
	v, err := n.Host.View(r.Partitions)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	txns := slices.Clone(r.Txns)
	for i := range txns {
		if err := read(v, &txns[i]); err != nil {
			return nil, err
		}
		txns[i].Participants = nil
	}
	return txns, nil
}

func readFate(v engine.View, t *Txn) (err error) {
	statuses := make([]command.TxnStatus, len(t.Participants))
	for i, p := range t.Participants {
		if statuses[i], err = storage.ReadTxn(v, p, t.ID); err != nil {
			return err
		}
	}
	t.Fate, t.Decision = consistentcut.Settle(t.Attempt, statuses)
	return nil
}

// readDecision needs no confirmed leadership, because a decision is final.
func readDecision(v engine.View, t *Txn) error {
	status, err := storage.ReadTxn(v, t.Primary, t.ID)
	t.Decision = status.Decision
	return err
}

// thaw is F4. The writers need not wait for the confirmation.
func (n Node) thaw(ctx context.Context, r Request) error {
	var led []worker.Led
	err := n.check(ctx, func(w *worker.Worker) (unbroken bool) {
		led, unbroken = w.Thaw(r.ID)
		return unbroken
	})
	if err != nil {
		return err
	}
	if err := n.Host.Confirm(ctx, r.Partitions); err != nil {
		return err
	}
	return n.check(ctx, func(w *worker.Worker) bool { return w.StillLeads(led) })
}

// check runs holds on the worker's goroutine, and returns rangeread.ErrChanged if it reports false.
func (n Node) check(ctx context.Context, holds func(*worker.Worker) bool) error {
	var ok bool
	err := n.Host.Await(ctx, func(w *worker.Worker, done func()) {
		ok = holds(w)
		done()
	})
	if err == nil && !ok {
		return rangeread.ErrChanged
	}
	return err
}
