package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringkv/ringkv/api"
)

// Txn runs fn as one transaction. fn reads through tx. Its writes are buffered until it returns nil, and then
// committed by one request, on condition that nothing that fn has read was changed; this includes keys that were
// absent, and keys that appear in a listed range. If something has changed, the request has no effect, and fn runs
// again, until ctx has nearly ended. So fn must be safe to repeat, with all its side effects. Before it runs again, Txn reserves its keys,
// so that other writers wait until it has committed.
//
// A committed transaction is strictly serializable, and so is an error of fn. The reads of one run may be out of date, or
// of different times, so fn may see a combination of values that never existed. Such a run has no result: if fn returns an error
// or panics, or has no writes, Txn calls tx.Check, and runs fn again unless the reads were consistent. Then nothing is
// committed, and Txn returns the error of fn unchanged. If the check itself fails, Txn returns the error of the check. That quotes the
// error of fn, but does not match it, since it may be about a state that never existed. A panic continues in that case.
//
// For a counter that many clients change, use tx.Add. It reads nothing, so it causes no retries.
//
// Other errors: *Error; ErrConflict if conflicts continued until ctx ended; a *TxnFailedError if a condition or an operation failed;
// ErrUnknownOutcome as with Transact, which ExactlyOnce makes rare.
func (c *Client) Txn(ctx context.Context, fn func(tx *Tx) error, opts ...TxnOption) (err error) {
	ctx, o := c.observe(ctx, opTxn, "")
	defer o.end(&err)
	r := c.newRetrier()
	defer r.done(ctx)
	for {
		tx := &Tx{client: c, retrier: &r, opts: opts, firstRun: r.conflicts == 0}
		o.attempted(r.conflicts+1, "", false)
		err := tx.run(ctx, fn)
		if !tx.stale {
			return err
		}
		if !r.retry(ctx, tx.conflictKeys, tx.keysToReserve()) {
			return &Error{Op: opTxn, Attempts: r.conflicts, Outcome: api.Aborted, Err: withCause(ErrConflict, c.whyStopped(ctx))}
		}
	}
}

const opTxn = "txn"

// run is one run of fn, with its commit. The result does not count if tx is stale afterwards.
func (tx *Tx) run(ctx context.Context, fn func(tx *Tx) error) error {
	err := tx.call(ctx, fn)
	switch {
	case tx.stale:
	case err == nil:
		err = tx.commit(ctx)
		tx.checkConflict(err, len(tx.conditions))
	default:
		err = tx.confirm(ctx, err)
	}
	return err
}

// confirm checks the reads that have led to err. It returns err if they hold. Otherwise its error does not match err.
func (tx *Tx) confirm(ctx context.Context, err error) error {
	if checkErr := tx.Check(ctx); checkErr != nil {
		return fmt.Errorf("the reads that led to %q could not be checked: %w", err.Error(), checkErr)
	}
	return err
}

// call calls fn. It recovers from a panic only if the run is stale, so every other panic keeps its stack.
func (tx *Tx) call(ctx context.Context, fn func(tx *Tx) error) error {
	returned := false
	defer func() {
		if !returned && (tx.stale || tx.Check(ctx) != nil && tx.stale) {
			_ = recover()
		}
	}()
	err := fn(tx)
	returned = true
	return err
}

// checkConflict takes the result of a request. The conditions below index own are the function's, and the others cover everything read.
// The run is stale if one of the others has failed, or if conflicts have aborted the request. A lost lock ends the transaction instead: its
// token never becomes valid again.
func (tx *Tx) checkConflict(err error, own int) {
	var refused *TxnFailedError
	switch {
	case !errors.As(err, &refused):
		tx.stale = tx.stale || errors.Is(err, ErrConflict) && !errors.Is(err, ErrUnknownOutcome)
	case slices.ContainsFunc(refused.Failed, func(f api.TxnFailure) bool { return f.Lock != nil }):
	default:
		for _, f := range refused.Failed {
			if f.In == api.SectionIf && f.Index >= own {
				tx.stale = true
				tx.conflictKeys = append(tx.conflictKeys, tx.client.space.full(cmp.Or(string(f.Key), string(f.Prefix))))
			}
		}
	}
}

// keysToReserve returns what the next run should reserve. That includes the keys that it only writes. Otherwise two holders could each wait
// for a key that the other has reserved. A key that it only reads may be one that all transactions read, so that counts only if it has
// changed.
func (tx *Tx) keysToReserve() (keys []reservedKey) {
	for _, l := range tx.lists {
		keys = append(keys, reservedKey{name: tx.client.space.full(l.covered.Prefix), isPrefix: true})
	}
	for _, key := range tx.conflictKeys {
		keys = append(keys, reservedKey{name: key})
	}
	for _, op := range tx.ops {
		if op.Range == nil {
			keys = append(keys, reservedKey{name: tx.client.space.full(string(op.Key))})
		}
	}
	return keys
}

// Tx is one run of a transaction. It is valid until its function returns. One goroutine at a time may use it, except
// for Get, which is safe for concurrent use.
type Tx struct {
	client   *Client
	retrier  *retrier
	opts     []TxnOption
	firstRun bool

	mu           sync.Mutex // guards readSet, readOrder, readRequests and unconfirmed during concurrent Gets
	readSet      map[string]readEntry
	readOrder    []string // keys of readSet in the order of their reads, without those that List has added
	readRequests int      // number of requests that have read keys
	unconfirmed  bool     // a key may have been read at a deposed leader, and no check has followed
	lists        []listRead
	refusedRead  atomic.Bool // a read has failed, perhaps only because of an earlier write

	stale        bool                  // something in readSet has changed: run again
	conflictKeys []string              // the full names of the changed keys, if known
	writeSet     map[string]writeEntry // the last write to each key
	ops          []api.TxnOp           // all writes, in order
	conditions   []api.TxnCondition    // of IfLock, IfField and the like
	journals     []string              // the keys of the appends in ops
	cleared      []Range               // the ranges of the deletes in ops
	err          error                 // the first argument that a method has rejected
	result       *TxnResult            // of its commit
}

// readEntry is a key as it was read.
type readEntry struct {
	value   []byte // nil if absent
	version api.Version
}

// writeEntry is a key as this transaction has written it.
type writeEntry struct {
	value   []byte // nil if deleted
	unknown error  // why the value is unknown before the commit: the node computes the last write
}

func (w writeEntry) deleted() bool { return w.value == nil && w.unknown == nil }

// Get returns the value of key. For an absent key it returns nil and no error, unlike Client.Get; an empty value is not nil. It
// prefers what this transaction has written, then what it has read before, then what the cluster has.
// The caller owns the slice. Errors: *Error. Get fails after an Add, AddField or Patch of the key, an Append to its journal,
// or a delete of a range that contains it.
func (tx *Tx) Get(ctx context.Context, key string) (_ []byte, err error) {
	ctx, o := tx.client.observe(ctx, "txn get", key)
	defer o.end(&err)
	if tx.mayHaveAppended(key) {
		return nil, tx.refuseRead(key, errAppended)
	}
	if o, ok := tx.writeSet[key]; ok {
		if o.unknown != nil {
			return nil, tx.refuseRead(key, o.unknown)
		}
		return bytes.Clone(o.value), nil
	}
	if tx.deletesIn(onlyKey(key)) {
		return nil, tx.refuseRead(key, errRangeDeleted)
	}
	tx.mu.Lock()
	s, ok := tx.readSet[key]
	if !ok {
		// With the lock held: a slot and a reservation are for the whole run, so concurrent Gets wait for them too.
		if item, reserved := tx.retrier.beforeGet(ctx, tx.client.space.full(key)); reserved {
			tx.unconfirmed = true
			s, ok = tx.recordRead(key, readEntry{item.Value, item.Version}), true
		}
	}
	tx.mu.Unlock()
	if ok {
		return bytes.Clone(s.value), nil
	}
	cl := tx.client.readCall("get", key, nil)
	cl.merges = true
	cl.checked = tx.firstRun // a later run must not meet the same deposed leader again
	item, err := tx.client.get(ctx, cl)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	tx.mu.Lock()
	defer tx.mu.Unlock()
	tx.readRequests++
	tx.unconfirmed = tx.unconfirmed || cl.unconfirmed
	return bytes.Clone(tx.recordRead(key, readEntry{item.Value, item.Version}).value), nil
}

// refuseRead returns the error of a read that this transaction cannot serve.
func (tx *Tx) refuseRead(key string, why error) error {
	tx.refusedRead.Store(true)
	return &Error{Op: opTxn, Key: key, Err: why}
}

// GetAll returns the values of keys in the given order, nil for absent keys. One request reads all keys that this
// transaction has neither written nor read yet, as a snapshot. Errors: as Get.
func (tx *Tx) GetAll(ctx context.Context, keys ...string) (_ [][]byte, err error) {
	ctx, o := tx.client.observe(ctx, "txn get all", "")
	defer o.end(&err)
	t := tx.newRead()
	for _, key := range keys {
		if _, ok := tx.writeSet[key]; ok {
			continue
		}
		if _, ok := tx.readSet[key]; !ok {
			full := tx.client.space.full(key)
			tx.retrier.beforeRead(ctx, full)
			if _, reserved := tx.retrier.reserved(full); !reserved {
				t.Get(key)
			}
		}
	}
	if len(t.req.Then) > 0 {
		r, err := tx.client.transact(ctx, opTxn, t)
		if err != nil {
			return nil, err
		}
		tx.readRequests++
		for i := range r.Results {
			tx.recordRead(r.Results[i].Key, readEntry{r.Results[i].Value, r.Results[i].Version})
		}
	}
	values := make([][]byte, len(keys))
	for i, key := range keys {
		var err error
		if values[i], err = tx.Get(ctx, key); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// newRead returns an empty transaction for a request that only reads. Of the options, only TxnTimeout applies to it.
func (tx *Tx) newRead() *Txn { return NewTxn(TxnTimeout(NewTxn(tx.opts...).req.Timeout)) }

// recordRead adds an entry to the read set. If the key was read before, it returns the first entry, which stays valid
// for this run.
func (tx *Tx) recordRead(key string, s readEntry) readEntry {
	if first, again := tx.readSet[key]; again {
		return first
	}
	tx.readOrder = append(tx.readOrder, key)
	tx.remember(key, s)
	return s
}

func (tx *Tx) remember(key string, s readEntry) {
	if tx.readSet == nil {
		tx.readSet = make(map[string]readEntry)
	}
	tx.readSet[key] = s
}

// Check verifies that everything read so far existed at one moment during the call. If not, it returns an error, and the
// transaction's function runs again, whatever it returns. Txn checks before it returns, so call Check only before
// work that must not see inconsistent values. Errors: *Error.
func (tx *Tx) Check(ctx context.Context) (err error) {
	ctx, o := tx.client.observe(ctx, "txn check", "")
	defer o.end(&err)
	if tx.readRequests <= 1 && len(tx.lists) == 0 && !tx.unconfirmed { // one confirmed request reads a snapshot, unless it is a listing
		return nil
	}
	_, err = tx.client.transact(ctx, opTxn, tx.addReadConditions(tx.newRead()))
	tx.checkConflict(err, 0)
	tx.unconfirmed = tx.unconfirmed && err != nil
	return err
}

// addReadConditions adds to t the condition that nothing in the read set has changed.
func (tx *Tx) addReadConditions(t *Txn) *Txn {
	for _, key := range tx.readOrder {
		t.IfVersion(key, tx.readSet[key].version)
	}
	for i := range tx.lists {
		tx.lists[i].addConditions(t)
	}
	return t
}

// commit sends the buffered writes. Errors: as Txn, or a conflict.
func (tx *Tx) commit(ctx context.Context) error {
	if len(tx.ops) == 0 && len(tx.conditions) == 0 {
		return tx.Check(ctx)
	}
	for i := 0; i < len(tx.ops) && tx.retrier.hotKey != ""; i++ {
		tx.retrier.beforeUse(ctx, tx.client.space.full(string(tx.ops[i].Key)))
	}
	if !tx.retrier.beforeCommit(ctx) {
		tx.stale = true
		return nil
	}
	t := NewTxn(tx.opts...)
	t.req.If = slices.Clone(tx.conditions) // first, so that the index of a failure counts only these
	tx.addReadConditions(t)
	if deadline, ok := ctx.Deadline(); ok {
		t.reserve = deadline.Sub(tx.retrier.late(ctx))
	}
	t.req.Then = tx.ops
	t.err = tx.err
	t.reservation = tx.retrier.reservation
	result, err := tx.client.transact(ctx, opTxn, t)
	tx.retrier.afterCommit(err)
	switch {
	case err == nil:
		tx.result = result
	case errors.Is(err, ErrUnknownOutcome): // a check could meet the writes of this commit, and fn would then commit twice
	case tx.unconfirmed && isRefusal(err):
		return tx.confirm(ctx, err) // the node has refused the writes without looking at the conditions
	}
	return err
}
