package sim

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/locktable"
)

// leadership is a replica in a term in which it leads and answers reads.
type leadership struct {
	term     uint64
	locks    *locktable.Filter
	progress *storage.Progress
}

// snapshotLeader executes one step of a snapshot at a node, like packages keys and executor.
type snapshotLeader struct {
	*scheduler
	stalls float64
	led    []leadership // of the step's partitions
}

var _ rangeread.Leader = (*snapshotLeader)(nil)

// stall lets time pass, as it may between any two statements of a goroutine.
func (l *snapshotLeader) stall() {
	if w := l.n.w; w.chance(l.stalls) {
		sched.Sleep(context.Background(), l, w.randomDuration(0, 120*time.Millisecond))
	}
}

// leads reports whether the node believes to lead the partitions, in the same terms as at the first call.
func (l *snapshotLeader) leads(partitions []ring.PartitionID) bool {
	var led []leadership
	for _, p := range partitions {
		led = append(led, l.n.led[p])
	}
	if l.led == nil {
		l.led = led
	}
	return slices.Equal(led, l.led) && !slices.Contains(led, leadership{})
}

// read is S1. A page from the index may be short.
func (l *snapshotLeader) read(partitions []ring.PartitionID, q rangeread.Query, useIndex bool) (
	rangeread.Page[sortedmap.Item], []rangeread.Mark, error,
) {
	l.stall()
	if !l.leads(partitions) {
		return rangeread.Page[sortedmap.Item]{}, nil, rangeread.ErrMoved
	}
	var err error
	page, marks := rangeread.Open(l.n.changes, partitions, func() (page rangeread.Page[sortedmap.Item]) {
		v := l.n.engine.View()
		if slices.ContainsFunc(l.led, func(r leadership) bool { return keyread.Applied(0, r.progress, 0) != nil }) {
			err = rangeread.ErrMoved
		} else {
			page, err = l.scan(v, partitions, q, useIndex)
		}
		v.Close()
		l.stall()
		return page
	})
	return page, marks, err
}

// scan returns the items in any order, since the reader sorts them.
func (l *snapshotLeader) scan(v engine.View, partitions []ring.PartitionID, q rangeread.Query, useIndex bool) (
	page rangeread.Page[sortedmap.Item], err error,
) {
	o := storage.ScanOptions{Start: q.Start, End: q.End, Limit: q.Limit, Reverse: q.Reverse}
	add := func(it storage.Item) {
		page.Items = append(page.Items, sortedmap.Item{Key: string(it.Key), Value: string(it.Value)})
	}
	if useIndex && len(partitions) > 1 {
		selected := func(p ring.PartitionID) bool { return slices.Contains(partitions, p) }
		entries := 4 + l.n.w.rng.IntN(40)
		items, next, err := storage.ScanIndex(v, storage.IndexScanOptions{ScanOptions: o, Partitions: selected, MaxEntries: entries})
		if !errors.Is(err, storage.ErrNoIndex) {
			l.n.w.stats.IndexScans++
			for i := range items {
				add(items[i].Item)
			}
			page.Next = next
			return page, err
		}
	}
	for _, p := range partitions {
		items, next, err := storage.Scan(v, p, o)
		if err != nil {
			return page, err
		}
		for i := range items {
			add(items[i])
		}
		if next != nil && (page.Next == nil || bytes.Compare(next, page.Next) < 0 != q.Reverse) {
			page.Next = next
		}
	}
	return page, nil
}

// Confirm implements rangeread.Leader. Several partitions share one read if they can.
func (l *snapshotLeader) Confirm(ctx context.Context, partitions []ring.PartitionID) error {
	if !l.leads(partitions) {
		return rangeread.ErrMoved
	}
	err := l.confirm(ctx, partitions, len(partitions) > 1)
	if errors.Is(err, readindex.ErrUnconfirmed) {
		err = l.confirm(ctx, partitions, false)
	}
	if err != nil || !l.leads(partitions) {
		return rangeread.ErrMoved
	}
	return nil
}

func (l *snapshotLeader) confirm(ctx context.Context, partitions []ring.PartitionID, jointly bool) error {
	n := l.n
	return l.awaitAll(ctx, func(begin func() func(error)) {
		read := func() *pendingRead {
			end := begin()
			return &pendingRead{confirmed: func(_ uint64, err error) { end(err) }}
		}
		if jointly {
			q := read()
			rest, ok := n.readIndex.ReadAll(q)
			if !ok {
				q.confirmed(0, readindex.ErrUnconfirmed)
			}
			partitions = slices.DeleteFunc(rest, func(p ring.PartitionID) bool { return !slices.Contains(partitions, p) })
		}
		for _, p := range partitions {
			if q := read(); !n.readIndex.Read(p, q) {
				q.confirmed(0, rangeread.ErrMoved)
			}
		}
		n.processReadIndex()
	})
}

// Locked implements rangeread.Leader. It asks the worker about the partitions whose filters have a lock.
func (l *snapshotLeader) Locked(ctx context.Context, partitions []ring.PartitionID, r rangeread.Range) (locked bool, err error) {
	if l.led == nil && !l.leads(partitions) {
		return false, rangeread.ErrMoved
	}
	l.stall()
	err = l.awaitAll(ctx, func(begin func() func(error)) {
		for i, p := range partitions {
			if l.led[i].locks.Empty() {
				continue
			}
			end := begin()
			op := &worker.Op{Group: p, Kind: worker.Read, Term: l.led[i].term, Span: &engine.KeyRange{Start: r.Start, End: r.End}}
			op.Done = func(op *worker.Op) {
				locked = locked || len(op.Locked)+len(op.LockedRanges) > 0
				end(op.Err)
			}
			l.n.enqueue(func(wk *worker.Worker) { wk.Submit(op) })
		}
	})
	if err != nil {
		return false, rangeread.ErrMoved
	}
	l.stall()
	return locked, nil
}

// awaitAll calls start, and waits for everything that it begins. It returns the errors with which those end.
func (l *snapshotLeader) awaitAll(ctx context.Context, start func(begin func() (end func(error)))) error {
	failure, err := await(ctx, l.scheduler, func(done func(error)) {
		var failure error
		open := 1
		end := func(err error) {
			failure = errors.Join(failure, err)
			if open--; open == 0 {
				done(failure)
			}
		}
		start(func() func(error) { open++; return end })
		end(nil)
	})
	return errors.Join(err, failure)
}
