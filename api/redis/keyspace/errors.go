package keyspace

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// Code is the first word of an error reply. It is never one of those on which clients send a whole pipeline again, such as TRYAGAIN.
type Code string

// The codes.
const (
	Refused   Code = "ERR"       // by a limit, or because the port does not have the command
	NoAuth    Code = "NOAUTH"    // the connection has no valid token
	WrongPass Code = "WRONGPASS" // AUTH or HELLO has none
	NoPerm    Code = "NOPERM"    // the token lacks a right
	NoScript  Code = "NOSCRIPT"  // no node that answers has the script
	Discarded Code = "EXECABORT" // EXEC, for one of the above
	Aborted   Code = "ABORTED"   // nothing has happened, and another attempt may succeed
	Unknown   Code = "UNKNOWN"   // the write may have happened, or may still
)

// Error is a refusal or a failure of the port. Errors that Redis has too are replies instead, which cancel no other write.
type Error struct {
	Code   Code
	Reason string
	Cause  error // of package api; may be nil
}

func (e *Error) Error() string { return string(e.Code) + " " + e.Reason }
func (e *Error) Unwrap() error { return e.Cause }

// Reply returns e for the client.
func (e *Error) Reply() resp.Value { return resp.Error(e.Error()) }

// IsFailure reports whether the node or the cluster has caused e, and not the command.
func (e *Error) IsFailure() bool { return e.Code == Aborted || e.Code == Unknown }

// Refusal returns an *Error with the code Refused.
func Refusal(format string, args ...any) error {
	return &Error{Code: Refused, Reason: fmt.Sprintf(format, args...)}
}

// Abort returns an *Error with the code Aborted.
func Abort(reason string) error { return &Error{Code: Aborted, Reason: reason} }

// ErrTooManyKeys is returned for more than MaxKeys.
var ErrTooManyKeys = Refusal("a command, a transaction or a script may use at most %d keys", MaxKeys)

var (
	errNoTime      = Abort("the command could not be completed in time")
	errContended   = Abort("other commands changed the same keys until the time was up")
	errNoMemory    = &Error{Aborted, "other large requests hold this node's memory: send fewer at a time, or raise --memory-bytes", budget.ErrExhausted}
	errTooMuch     = Refusal("the command needs more memory than this node has for it: raise --memory-bytes")
	errLargeWrites = Refusal("a command, a transaction or a script may write at most %d bytes", MaxBytes)
	errLargeReply  = Refusal("a reply may be at most %d bytes", MaxBytes)
)

// ErrorOf returns err as an *Error, and nil for nil. write says whether it ended a write.
func ErrorOf(err error, write bool) error {
	if err == nil {
		return nil
	}
	return AsError(err, write)
}

// AsError is ErrorOf for an error that is not nil.
func AsError(err error, write bool) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	if e, ok := errors.AsType[*resp.TooLargeError](err); ok {
		return &Error{Code: Refused, Reason: e.Error()}
	}
	if e, ok := errors.AsType[*admission.LimitError](err); ok {
		return &Error{Code: Aborted, Reason: e.Error(), Cause: api.ErrTooManyRequests}
	}
	switch {
	case write:
	case errors.Is(err, budget.ErrExhausted):
		return errNoMemory
	case errors.Is(err, budget.ErrTooLarge):
		return AsError(errTooMuch, false)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return AsError(errNoTime, false)
	}
	p := api.NewProblem(err, write)
	e := &Error{Code: Aborted, Reason: p.Detail, Cause: err}
	switch {
	case p.Outcome == api.Unknown && p.Txn != "":
		e.Code, e.Reason = Unknown, fmt.Sprintf("transaction %s: %s", p.Txn, p.Detail)
	case p.Outcome == api.Unknown:
		e.Code = Unknown
	case p.Status == http.StatusUnauthorized:
		e.Code = NoAuth
	case p.Status == http.StatusForbidden:
		e.Code = NoPerm
	case p.Status == http.StatusBadRequest, errors.Is(err, api.ErrTooLarge), errors.Is(err, api.ErrProtected):
		e.Code = Refused
	}
	return e
}

// IsFailure reports whether err is an *Error that IsFailure.
func IsFailure(err error) bool { return err != nil && AsError(err, false).IsFailure() }

// IsUnknown reports whether err is an *Error with the code Unknown.
func IsUnknown(err error) bool { return err != nil && AsError(err, false).Code == Unknown }
