package server

import (
	"errors"
	"slices"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/txn"
)

// txnResult converts the outcome of a committed transaction.
func txnResult(out *txn.Outcome) *api.TxnResult {
	r := &api.TxnResult{
		Txn: out.ID, Committed: true, Branch: api.SectionThen, Protocol: wireProtocol(out.Protocol),
		Results: make([]api.TxnOpResult, len(out.Results)), Partitions: out.Participants, Attempts: int(out.Attempts),
		ResultsTruncated: out.Truncated,
	}
	if out.Decision == command.DecideElse {
		r.Branch = api.SectionElse
	}
	for i := range out.Results {
		r.Results[i] = opResult(&out.Results[i])
	}
	return r
}

// opResult converts the result of an operation. Only gets and adds return a value.
func opResult(o *command.OpResult) api.TxnOpResult {
	r := api.TxnOpResult{Key: o.Key, Exists: o.Exists && o.Kind != command.OpDelete, Version: api.Version(o.Version)}
	if r.Exists && o.Kind != command.OpPut && o.Kind != command.OpTouch {
		r.Value = o.Value
		if r.Value == nil {
			r.Value = []byte{}
		}
	}
	return r
}

func wireProtocol(p command.Protocol) api.TxnProtocol {
	switch p {
	case command.OnePhase:
		return api.Protocol1PC
	case command.TwoPhase:
		return api.Protocol2PC
	case command.ThreePhase:
		return api.Protocol3PC
	default:
		return api.ProtocolAuto
	}
}

func txnState(s txn.Status) api.TxnState {
	switch s {
	case txn.StatusCommitted:
		return api.TxnCommitted
	case txn.StatusAborted:
		return api.TxnAborted
	default:
		return api.TxnPending
	}
}

// failedError converts the outcome of a transaction without effect to an error. For a read-only transaction, the
// error has no id, because its status is not stored.
func failedError(out *txn.Outcome, read bool) error {
	failed := make([]api.TxnFailure, len(out.Failed))
	for i := range out.Failed {
		failed[i] = txnFailure(&out.Failed[i])
	}
	err := &api.TxnFailedError{Failed: failed}
	if read {
		return err
	}
	return &txn.Error{ID: out.ID, Err: err}
}

func txnFailure(f *txn.Failure) api.TxnFailure {
	w := api.TxnFailure{In: wireSection(f.In), Index: int(f.Index), Code: failureCode(f.Op)}
	if f.Lock {
		w.Lock, w.Token = f.Key, api.FencingToken(f.Version)
	} else {
		w.Key, w.Version = f.Key, api.Version(f.Version)
	}
	return w
}

func wireSection(s txn.Section) api.TxnSection {
	switch s {
	case txn.InThen:
		return api.SectionThen
	case txn.InElse:
		return api.SectionElse
	default:
		return api.SectionIf
	}
}

func failureCode(f command.OpFailure) api.TxnFailureCode {
	switch f {
	case command.OpOutOfBounds:
		return api.FailedBound
	case command.OpOverflow:
		return api.FailedOverflow
	case command.OpNotNumber:
		return api.FailedNotANumber
	case command.OpAbsent:
		return api.FailedAbsent
	default:
		return ""
	}
}

// txnError converts an error of the Transactor, and adds the transaction's id if there is one. A read with an unknown
// outcome has changed nothing, so it is only unavailable.
func txnError(err error, read bool) error {
	cause := err
	var e *txn.Error
	if errors.As(err, &e) {
		cause = e.Err
	}
	cause = mapContextError(txnCause(cause), !read)
	if read && errors.Is(cause, api.ErrUnknownOutcome) {
		cause = errNoAnswerToRead
	}
	// After ErrInFlight and ErrKeyReused, the id belongs to this request and not to the transaction that has the
	// idempotency key. Its status would mislead the client.
	if e == nil || e.ID == "" || errors.Is(cause, api.ErrInFlight) || errors.Is(cause, api.ErrKeyReused) {
		return cause
	}
	return &api.TxnError{Txn: e.ID, Err: cause}
}

// upgradeError explains that what a request needs is not possible before the upgrade of the cluster is finished.
func upgradeError(err error, what string) error {
	if !errors.Is(err, txn.ErrUpgradePending) {
		return err
	}
	return detailed{api.ErrUpgradePending, what + " is possible once the upgrade of the cluster is finished: " +
		"when all members run the new build, wait an hour or run \"ringkv upgrade finish\""}
}

// newestPart names the part of a transaction that older builds do not know.
func newestPart(r *txn.Request) string {
	for _, op := range slices.Concat(r.Then, r.Else) {
		switch {
		case op.Kind == command.OpTouch:
			return "the operation touch"
		case len(op.ContentType) > 0:
			return "a put with content_type or json"
		case op.Kind == command.OpAdd && op.TTL != 0:
			return "an add with ttl"
		}
	}
	return "a part of this transaction"
}

// txnCause converts the sentinels of package txn to those of package api. Unknown outcomes come first, because they
// take precedence over other sentinels in the same error.
func txnCause(err error) error {
	if errors.Is(err, budget.ErrExhausted) {
		return errNoMemory
	}
	for _, m := range []struct{ from, to error }{
		{txn.ErrUnknownOutcome, api.ErrUnknownOutcome},
		{engine.ErrCorrupt, api.ErrCorrupt},
		{txn.ErrConflict, api.ErrConflict},
		{txn.ErrInFlight, api.ErrInFlight},
		{txn.ErrIdempotencyKeyReused, api.ErrKeyReused},
		{txn.ErrTimeout, api.ErrUnavailable},
		{txn.ErrUnavailable, api.ErrUnavailable},
		{txn.ErrOverloaded, api.ErrOverloaded},
		{txn.ErrDiskFull, api.ErrDiskFull},
		{txn.ErrNotFound, api.ErrTxnNotFound},
	} {
		if errors.Is(err, m.from) {
			return detailed{m.to, m.from.Error()}
		}
	}
	if errors.Is(err, txn.ErrTooLarge) {
		return &api.LimitError{What: "one partition's part of the transaction, including the values it reads,", Limit: api.MaxTxnBytes}
	}
	return nodeError(err)
}
