package api

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// problemTypeBase and a code form the type URI of a problem.
const problemTypeBase = "https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#"

// Problem is the body of every error response: RFC 9457 problem details with additional members. As an error, it
// matches the sentinel of its code. Where it has the data, it also matches *ConditionError, *TxnFailedError,
// *TxnError, *LockHeldError, *KeyReusedError, *LimitError, *QuotaError, *IncompleteError, *MisfitsError or *InvalidError.
type Problem struct {
	Type      string  `json:"type"`
	Title     string  `json:"title"`
	Status    int     `json:"status"`
	Detail    string  `json:"detail,omitempty"`
	Code      Code    `json:"code"`
	Retryable bool    `json:"retryable"`         // the same request can safely be repeated, and may then succeed
	Outcome   Outcome `json:"outcome,omitempty"` // only for PUT, PATCH, DELETE and POST

	Where   string   `json:"where,omitempty"`   // the malformed or too large part: "query parameter limit"
	Limit   int64    `json:"limit,omitempty"`   // the limit that was exceeded
	Actual  int64    `json:"actual,omitempty"`  // the actual size, if known
	Unit    string   `json:"unit,omitempty"`    // of Limit and Actual; "" means bytes
	Version *Version `json:"version,omitempty"` // after a failed If-Match or If-None-Match: the key's current version, 0 if it does not exist

	Txn       string       `json:"txn,omitempty"`        // the transaction's id, if it has begun
	StatusURL string       `json:"status_url,omitempty"` // path of the transaction's status, on any node
	Failed    []TxnFailure `json:"failed,omitempty"`     // of a transaction: all false conditions in order, or the operation that failed

	Holder *LockHolder `json:"holder,omitempty"` // of the lock

	Restored *Restored `json:"restored,omitempty"` // what an incomplete restore has done

	Misfits Misfits `json:"misfits,omitzero"` // that might match the request

	EarlierStatus int `json:"earlier_status,omitempty"` // of the request that has used the idempotency key, if it is known
}

// NewProblem converts err to a problem. With write it includes the outcome. Problems with an unknown outcome are not
// retryable, except for ErrInFlight, where the idempotency key makes a repetition safe. An error without a sentinel
// becomes CodeInternal, and its text is not included.
func NewProblem(err error, write bool) *Problem {
	k := infoOf(CodeOf(err))
	p := &Problem{
		Type:      problemTypeBase + string(k.code),
		Title:     k.title,
		Status:    k.status,
		Detail:    err.Error(),
		Code:      k.code,
		Retryable: k.retryable,
	}
	if k.code == CodeInternal {
		p.Detail = "internal error; see the node's log"
	}
	if write {
		p.Outcome = k.outcome
	}
	p.fill(err)
	return p
}

// fill copies the data of typed errors to p.
func (p *Problem) fill(err error) {
	if txn, ok := errors.AsType[*TxnError](err); ok {
		p.Txn = txn.Txn
		if p.Status != http.StatusNotFound {
			p.StatusURL = PathTxn + "/" + txn.Txn
		}
		if p.Code != CodeInternal {
			p.Detail = txn.Err.Error()
		}
	}
	if e, ok := errors.AsType[*ConditionError](err); ok {
		p.Version = new(e.Version)
	} else if e, ok := errors.AsType[*LockHeldError](err); ok {
		p.Holder = new(e.Holder)
	} else if e, ok := errors.AsType[*KeyReusedError](err); ok {
		p.EarlierStatus = e.EarlierStatus
	} else if e, ok := errors.AsType[*TxnFailedError](err); ok {
		p.Failed = e.Failed
	} else if e, ok := errors.AsType[*LimitError](err); ok {
		p.Where, p.Limit, p.Actual, p.Unit = e.What, e.Limit, e.Actual, e.Unit
	} else if e, ok := errors.AsType[*QuotaError](err); ok {
		p.Limit, p.Unit = e.Limit, e.What
	} else if e, ok := errors.AsType[*IncompleteError](err); ok {
		p.Restored = &e.Restored
	} else if e, ok := errors.AsType[*MisfitsError](err); ok {
		p.Misfits = e.Misfits
	} else if e, ok := errors.AsType[*InvalidError](err); ok {
		p.Where, p.Detail = e.Where, e.Error()
	}
}

func (p *Problem) Error() string {
	text := cmp.Or(p.Detail, p.Title)
	if p.Where != "" && p.Code == CodeInvalid {
		text = (&InvalidError{Where: p.Where, Detail: p.predicate()}).Error()
	}
	return fmt.Sprintf("%s (%d): %s", p.Code, p.Status, text)
}

// Unwrap returns the typed error or sentinel that p describes, inside a *TxnError if p has a transaction id. If the
// outcome is unknown, ErrUnknownOutcome is added.
func (p *Problem) Unwrap() []error {
	var errs []error
	cause := p.cause()
	switch {
	case p.Txn != "":
		errs = append(errs, &TxnError{Txn: p.Txn, Err: cmp.Or(cause, errors.New(string(p.Code)))})
	case cause != nil:
		errs = append(errs, cause)
	}
	if p.Outcome == Unknown && p.Code != CodeUnknownOutcome {
		errs = append(errs, ErrUnknownOutcome)
	}
	return errs
}

// predicate returns Detail without its subject, Where.
func (p *Problem) predicate() string { return strings.TrimPrefix(p.Detail, p.Where+" ") }

// cause returns the typed error that p has the data for, or else the sentinel of its code. It is nil for a code of a
// newer node.
func (p *Problem) cause() error {
	switch {
	case p.Code == CodeConditionFailed && p.Version != nil:
		return &ConditionError{Version: *p.Version}
	case p.Code == CodeConditionFailed && p.Failed != nil:
		return &TxnFailedError{Failed: p.Failed}
	case p.Code == CodeLockHeld && p.Holder != nil:
		return &LockHeldError{Holder: *p.Holder}
	case p.Code == CodeIdempotencyKeyReused:
		return &KeyReusedError{EarlierStatus: p.EarlierStatus}
	case p.Code == CodeTooLarge && p.Limit > 0:
		return &LimitError{What: p.Where, Limit: p.Limit, Actual: p.Actual, Unit: p.Unit}
	case p.Code == CodeTooManyRequests && p.Limit > 0:
		return &QuotaError{What: p.Unit, Limit: p.Limit}
	case p.Code == CodeRestoreIncomplete && p.Restored != nil:
		return &IncompleteError{Restored: *p.Restored, Detail: p.Detail}
	case p.Code == CodeMisfits && p.Misfits.Count > 0:
		return &MisfitsError{p.Misfits}
	case p.Code == CodeInvalid && p.Where != "":
		return &InvalidError{Where: p.Where, Detail: p.predicate()}
	default:
		return p.Code.Sentinel()
	}
}
