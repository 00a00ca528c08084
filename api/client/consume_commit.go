package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// A transaction takes no further entry once it has so many entries, or so many reads and writes, or has run for so long.
const (
	sharedEntries = 100
	sharedItems   = 100
	sharedTime    = 100 * time.Millisecond
)

var (
	// errMoved is returned when another worker or an operator has changed the position, or deleted the journal, since a turn read it.
	errMoved = errors.New("another worker has moved the position")
	// errNeedsPlace is returned when the function must run again, but the turn has left its place to another one during the commit.
	errNeedsPlace = errors.New("the turn must wait for its place")
	// errNotShared is returned when the writes for one entry have hidden a key from the next one.
	errNotShared = errors.New("the entries cannot share a transaction")
)

func (t *turn) positionKey() string { return t.group.Positions + t.due.name }
func (t *turn) problemKey() string  { return t.group.Positions + problemsFolder + t.due.name }

// ifUnmoved adds the conditions of a commit or a problem. They compare the position's version, because its text recurs after a rollback.
// Without a position, only the journal's id shows that the journal was deleted meanwhile.
func (t *turn) ifUnmoved(write *Txn) *Txn {
	version := t.status.stored.position.Version
	if version == 0 {
		write.IfContentType(t.reader.key, t.status.id.CounterType())
	}
	return write.IfVersion(t.positionKey(), version)
}

// hasMoved reports whether a condition of ifUnmoved has failed. first is the index of the first of them.
func hasMoved(err error, first int) bool {
	failed, ok := errors.AsType[*TxnFailedError](err)
	return ok && slices.ContainsFunc(failed.Failed, func(f api.TxnFailure) bool { return f.In == api.SectionIf && f.Index >= first })
}

// commit runs the function for the first of the turn's remaining entries, in one transaction with the new position. It returns for how
// many it has run.
func (t *turn) commit(ctx context.Context, remaining []Entry) (tried int, err error) {
	entries := remaining[:min(t.due.pace.share, len(remaining))]
	began := time.Now()
	var last *Tx
	var own int // conditions of the function
	err = t.c.Txn(ctx, func(tx *Tx) (err error) {
		if !tx.firstRun {
			if t.due.committing {
				return errNeedsPlace
			}
			if tried == 1 && time.Since(began) >= stallTime {
				return fmt.Errorf("%w: other writers keep changing what the function reads or writes", ErrConflict)
			}
			entries = entries[:max(tried/2, 1)] // a shorter run meets fewer writes
		}
		tried, err = t.callFirst(ctx, tx, entries)
		if err := cmp.Or(err, t.checkEffects(tx)); err != nil {
			return err
		}
		last, own = tx, len(tx.conditions)
		if len(tx.readSet)+len(tx.lists) == 0 && !t.keepsPlace { // without reads it seldom needs a further run
			t.queue.markCommitting(t.due)
		}
		t.addPosition(tx, entries[tried-1].Position.Number)
		return nil
	})
	switch {
	case err == nil:
	case last != nil && !last.stale && hasMoved(err, own):
		return tried, errMoved
	default:
		return tried, err
	}
	t.queue.setFailing(t.due, false)
	t.due.pace.committed(tried, !last.firstRun)
	t.reader.at = entries[tried-1].Position
	if last.result.Lost { // the next commit would lack the version of the position
		return tried, errMoved
	}
	position := len(last.ops) - 1
	t.status.stored = groupState{position: Item{Value: last.ops[position].Value, Version: last.result.Results[position].Version}}
	return tried, nil
}

// checkEffects refuses the writes of the function that a rollback would not take back.
func (t *turn) checkEffects(tx *Tx) error {
	if tx.writesIn(Range{Prefix: t.group.Positions}) {
		return fmt.Errorf("the handler writes below %s, where the group has its positions: give them a folder of their own",
			shorten(t.group.Positions))
	}
	for i := 0; i < len(tx.ops) && t.allowed != nil; i++ {
		if key := string(tx.ops[i].Key); !keyformat.HasAnyPrefix(t.c.space.full(key), t.allowed) { // the key of a range is its prefix
			return fmt.Errorf("the handler writes %s, which is outside Effects", shorten(key))
		}
	}
	return nil
}

// addPosition makes the put of the position the last operation of tx.
func (t *turn) addPosition(tx *Tx, number int64) {
	tx.conditions = append(tx.conditions, t.ifUnmoved(NewTxn()).req.If...)
	if t.status.stored.problem.Version != 0 {
		tx.Delete(t.problemKey())
	}
	tx.ops = append(tx.ops, t.group.putPosition(t.due.name, keyformat.Position{Number: number, Journal: t.status.id}))
}

// callFirst runs the function for as many of the first entries as one transaction takes. It returns for how many it has run.
func (t *turn) callFirst(ctx context.Context, tx *Tx, entries []Entry) (tried int, _ error) {
	began := time.Now()
	for _, e := range entries {
		tried++
		if err := t.call(ctx, tx, e); err != nil {
			return tried, err
		}
		if tried > 1 && tx.refusedRead.Load() { // even if the function has ignored that error
			return tried, errNotShared
		}
		if len(tx.ops)+len(tx.readSet) >= sharedItems || time.Since(began) >= sharedTime || ctx.Err() != nil {
			break
		}
	}
	return tried, nil //nolint:nilerr // the commit reports the end of ctx
}

// call runs the function for one entry. A panic is a failure of that entry alone.
func (t *turn) call(ctx context.Context, tx *Tx, e Entry) (err error) {
	defer t.timeCall(t.c.unobserved(ctx), e.Position.Number)()
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("panic: %v\n%s", reason, debug.Stack())
		}
	}()
	e.Value = bytes.Clone(e.Value) // the function owns it, and may run again
	return t.fn(ctx, tx, GroupEntry{Entry: e, Journal: t.reader.key, Name: t.due.name})
}
