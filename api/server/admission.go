package server

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/admission"
	"github.com/ringkv/ringkv/internal/traffic"
	"github.com/ringkv/ringkv/txn"
)

// A request for keys waits for admission after its body has arrived and was found valid, and gives its share back before its response is
// sent. So a slow client holds none. Renewals and releases of locks are exempt, since a delay would cost a client its lock.

var errNotAdmitted = detailed{api.ErrOverloaded, admission.ErrOverloaded.Error()}

// admitted calls run once the request of ctx may start. It waits for half of the time that ctx has left, so that the request can still
// finish. Errors: api.ErrOverloaded and api.ErrTooManyRequests if run was not called, else its own.
func admitted(ctx context.Context, kind admission.Kind, known traffic.Keys, run func() error) error {
	deadline, _ := ctx.Deadline()
	request := traffic.Of(ctx)
	if _, err := request.Admit(ctx, kind, known, time.Until(deadline)/2); err != nil {
		return admissionError(err)
	}
	defer request.End()
	return run()
}

// admitTxn waits until a transaction may start, and takes that time from its timeout. request may be nil. Unless there is an error, the
// caller must call request.End. Errors: api.ErrOverloaded, api.ErrTooManyRequests.
func admitTxn(request *traffic.Request, req *txn.Request) error {
	if request == nil {
		return nil
	}
	waited, err := request.Admit(request, admission.Txn, knownKeys(req), req.Timeout/2)
	if err != nil {
		return admissionError(err)
	}
	req.Timeout -= min(waited, req.Timeout/2)
	return nil
}

// knownKeys is what a transaction uses if its conditions hold. Its partitions are only guessed.
func knownKeys(req *txn.Request) traffic.Keys {
	known := traffic.Keys{Read: len(req.If)}
	for i := range req.Then {
		op := &req.Then[i]
		known.Bytes += len(op.Key) + len(op.Value)
		if op.Kind.Exclusive() {
			known.Written++
			known.Stored += len(op.Key) + len(op.Value)
		} else {
			known.Read++
		}
	}
	if known.Written > 0 {
		known.Commits = 1 + known.Written/4
	}
	return known
}

func admissionError(err error) error {
	limit, ok := errors.AsType[*admission.LimitError](err)
	if !ok {
		return errNotAdmitted
	}
	quota := &api.QuotaError{What: "units of work a second for this token at each node", Limit: limit.Limit}
	return detailed{quota, limit.Error()}
}

// isNotAdmitted reports whether err is one of admissionError.
func isNotAdmitted(err error) bool {
	return errors.Is(err, errNotAdmitted) || errors.Is(err, api.ErrTooManyRequests)
}
