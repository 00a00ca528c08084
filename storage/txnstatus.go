package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// ReadTxn returns what the participant knows of a transaction. GET /v1/txn/{id} asks the primary.
func ReadTxn(r engine.Reader, id ring.PartitionID, t command.TxnID) (command.TxnStatus, error) {
	s, err := readTxn(r, id, t)
	if err != nil {
		return command.TxnStatus{}, fmt.Errorf("read transaction %v in partition %d: %w", t, id, err)
	}
	return s, nil
}

// ScanTxns calls visit for each transaction record in state YES or COMMITTED. Only these contain keys and values.
func ScanTxns(r engine.Reader, id ring.PartitionID, visit func(command.TxnID, command.TxnState)) error {
	start, end := layout.BucketRange(id, layout.BucketTxn)
	return r.Scan(start, end, false, func(k, value []byte) (bool, error) {
		t, err := layout.SplitTxnKey(k)
		if err != nil {
			return false, err
		}
		rec, _, err := decodeTxnRecord(t, value)
		if err == nil && rec.state != command.TxnNo {
			visit(t, rec.state)
		}
		return true, err
	})
}

func readTxn(r engine.Reader, id ring.PartitionID, t command.TxnID) (command.TxnStatus, error) {
	n, i, err := readIncarnation(r, id, t)
	if err != nil {
		return command.TxnStatus{}, err
	}
	gone := t.Seq < n.limit(&i)
	value, err := r.Get(layout.TxnKey(id, t))
	switch {
	case errors.Is(err, engine.ErrNotFound) && gone:
		is, err := readPastDecision(r, id, &i, t)
		return command.TxnStatus{State: command.TxnForgotten, Decision: is}, err
	case errors.Is(err, engine.ErrNotFound):
		return unrecorded(t.Incarnation < n.closed), nil
	case err != nil:
		return command.TxnStatus{}, err
	}
	rec, inline, err := decodeTxnRecord(t, value)
	if err != nil {
		return command.TxnStatus{}, err
	}
	s := command.TxnStatus{State: rec.state, Attempt: rec.attempt, Reason: rec.reason, Decision: rec.decisionAfter(gone)}
	switch {
	case rec.state == command.TxnYes:
		s.InDoubt, err = readInDoubt(r, id, &rec, inline)
	case gone:
		s.State, s.Attempt, s.Reason = command.TxnForgotten, 0, command.ReasonNone
	}
	return s, err
}

// unrecorded returns the status of a transaction without a record that is not forgotten.
func unrecorded(closed bool) command.TxnStatus {
	if closed {
		return command.TxnStatus{
			State: command.TxnNo, Attempt: command.Sealed, Reason: command.ReasonClosed, Decision: command.DecideAbort,
		}
	}
	return command.TxnStatus{State: command.TxnAbsent}
}

// decisionAfter returns the final decision of the transaction, Undecided if the record does not tell. A forgotten transaction
// that did not commit was aborted.
func (r *txnRecord) decisionAfter(gone bool) command.Decision {
	switch {
	case r.state == command.TxnCommitted:
		return r.decision
	case r.state == command.TxnNo && (gone || r.attempt == command.Sealed):
		return command.DecideAbort
	}
	return command.Undecided
}

func readInDoubt(r engine.Reader, id ring.PartitionID, rec *txnRecord, inline []byte) (*command.InDoubtTxn, error) {
	if rec.chunked() {
		var err error
		if inline, err = readBody(r, id, rec); err != nil {
			return nil, err
		}
	}
	prepare, err := decodePrepare(rec.id, slices.Clone(inline))
	if err != nil {
		return nil, err
	}
	return newInDoubt(rec.id, rec.attempt, rec.primary, prepare), nil
}
