package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/internal/batches"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// creatorID is the name among the workers of whoever writes the first positions. It owns no journals.
	creatorID = "creator"
	// creatorPause is the time between two looks at a group that somebody else is creating.
	creatorPause = 500 * time.Millisecond
)

// errRedefined is returned when somebody else has changed the definition of a group during its start.
var errRedefined = errors.New("the definition of the group has changed")

// groupStart gives each journal of a starting group its position.
type groupStart struct {
	c          *Client
	group      *Group
	definition definition
	report     func(JournalProblem)

	mu     sync.Mutex       // guards before, which only noteAppends writes
	before map[string]int64 // for fromNow: the counters before the first appends that the watch has shown, by name
}

// run writes the first positions, and makes the group active, unless somebody else is at it.
//
// Its key among the workers keeps others from doing the same work. The delete of that key also makes the workers of 0.9.0 scan. They then
// find a definition that they do not know, and exit.
func (s *groupStart) run(ctx context.Context, ttl time.Duration) error {
	key, err := s.c.PutEphemeral(ctx, s.group.Positions+workersFolder+creatorID, nil, ttl)
	if errors.Is(err, ErrConditionFailed) {
		routine.Sleep(ctx, creatorPause)
		return nil
	}
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), partingTimeout)
		defer cancel()
		_ = key.Close(ctx) // if it fails, the key expires
	}()
	err = s.writeAll(ctx)
	if errors.Is(err, errRedefined) {
		return nil
	}
	if err != nil {
		return err
	}
	s.definition.State, s.definition.From = keyformat.Active, ""
	return s.c.storeDefinition(ctx, s.group, s.definition)
}

// writeAll scans the journals once, and writes the positions in batches by partition.
func (s *groupStart) writeAll(ctx context.Context) error {
	b, err := s.c.newBulk(ctx, opCreateGroup)
	if err != nil {
		return err
	}
	if s.definition.From == fromNow {
		watch, err := s.c.Watch(ctx, s.group.Journals)
		if err != nil {
			return err
		}
		defer watch.Close()
		s.before = make(map[string]int64)
		defer routine.Start(ctx, func(ctx context.Context) { s.noteAppends(ctx, watch) })()
	}
	locate := func(status JournalStatus) (int, int) { return b.locate(s.group.Positions+status.Name, nil) }
	send := func(batch []JournalStatus) error {
		return outlastScan(ctx, new(time.Now()), s.report, func(ctx context.Context) error { return s.write(ctx, batch) })
	}
	return batches.Send(b.ring.Partitions(), locate, send, func(add func(JournalStatus) error) error {
		advanced := time.Now()
		scan := &groupScan{c: s.c, group: *s.group, visit: func(status JournalStatus) error {
			advanced = time.Now()
			if isFolder(status.Name) || status.isInvalid() || status.stored.isProtected() {
				return nil
			}
			return add(status)
		}}
		return outlastScan(ctx, &advanced, s.report, scan.run)
	})
}

// noteAppends keeps a long start from passing over entries that are appended before the scan reaches their journal. It takes the
// consecutive entries that end at a counter and have its version, because other puts of entries are no appends.
func (s *groupStart) noteAppends(ctx context.Context, watch *Watcher) {
	var counter Item
	var first, last int64 // of the consecutive entries since that counter
	for len(s.before) < maxDueJournals {
		change, err := watch.Next(ctx)
		if err != nil {
			return
		}
		number := entryNumber(counter.Key, change.Key)
		if number == 0 || change.Version != counter.Version {
			counter, last = Item{Key: change.Key, Value: change.Value, Version: change.Version}, -1
			continue
		}
		if number != last+1 {
			first = number
		}
		last = number
		name := strings.TrimPrefix(counter.Key, s.group.Journals)
		_, known := s.before[name]
		if end, _ := counter.Int(); last == end && !known {
			s.mu.Lock()
			s.before[name] = first - 1
			s.mu.Unlock()
		}
	}
}

// write stores the positions of a batch. It leaves out a journal that has got a position, or was deleted, since it was read.
func (s *groupStart) write(ctx context.Context, batch []JournalStatus) error {
	writes := make([]*Txn, len(batch))
	var reads errgroup.Group
	reads.SetLimit(defaultConcurrency)
	for i := range batch {
		reads.Go(func() (err error) {
			writes[i], err = s.plan(ctx, batch[i])
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return err
	}
	for {
		writes = slices.DeleteFunc(writes, func(write *Txn) bool { return write == nil })
		if len(writes) == 0 {
			return nil
		}
		t := NewTxn().IfVersion(s.group.definitionKey(), s.definition.version)
		for _, write := range writes {
			t.req.If, t.req.Then = append(t.req.If, write.req.If...), append(t.req.Then, write.req.Then...)
		}
		_, err := s.c.transact(ctx, opCreateGroup, t) // not as bulk work, which would yield to the scan: the workers wait for it
		refused, ok := errors.AsType[*TxnFailedError](err)
		if !ok {
			return err
		}
		for _, f := range refused.Failed {
			if f.Index == 0 {
				return errRedefined
			}
			writes[(f.Index-1)/2] = nil // movePosition has two conditions
		}
	}
}

// plan returns the write of a journal's first position; nil if it gets none.
func (s *groupStart) plan(ctx context.Context, status JournalStatus) (*Txn, error) {
	status, err := s.c.confirmStatus(ctx, s.group, status)
	switch {
	case err != nil || status.absent() || status.isInvalid():
		return nil, err
	case status.Position != nil:
		return s.c.convertPosition(ctx, s.group, status)
	}
	var oldest int64 // 0 if there is no entry
	if !status.marked || s.definition.From == fromOldest {
		oldest, err = s.c.firstListed(ctx, s.group.Journals+status.Name, 1, ListOptions{PageSize: 1})
	}
	if err != nil || !status.marked && oldest == 0 { // it may be a balance
		return nil, err
	}
	position := keyformat.Position{Number: status.Last, Journal: status.id}
	switch s.definition.From {
	case fromNow:
		s.mu.Lock()
		defer s.mu.Unlock()
		if before, appended := s.before[status.Name]; appended {
			position.Number = min(before, status.Last)
		}
	case fromOldest:
		if oldest > 0 {
			position.Number = min(oldest-1, status.Last)
		}
	default:
		position.Number = 0
	}
	return s.group.movePosition(status, position), nil
}
