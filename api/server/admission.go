package server

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// A request for keys waits for admission after its body has arrived and was found valid, and gives its share back before its response is
// sent. So a slow client holds none. Renewals and releases of locks are exempt, since a delay would cost a client its lock.

var errNotAdmitted = detailed{api.ErrOverloaded, admission.ErrOverloaded.Error()}

// admitted calls run once the request of ctx may start. It gives up before the deadline of ctx, so that a request that starts can still
// finish. Errors: api.ErrOverloaded and api.ErrTooManyRequests if run was not called, else its own.
func admitted(ctx context.Context, kind admission.Kind, known traffic.Keys, run func() error) error {
	deadline, _ := ctx.Deadline()
	request := traffic.Of(ctx)
	if _, err := request.Admit(ctx, kind, known, time.Until(deadline)); err != nil {
		return admissionError(err)
	}
	defer request.End()
	return run()
}

// kindOfPut tells the renewal of an ephemeral key from other puts. It has a TTL, its media type names a holder, and it does not demand a
// new key.
func kindOfPut(p *keys.Write) admission.Kind {
	if p.TTL > 0 && !p.Cond.IfNoneMatchAny && keyformat.IsSmallEphemeral(p.ContentType, len(p.Value)) {
		return admission.Renewal
	}
	return admission.Write
}

// admitTxn waits until a transaction may start, and takes that time from its timeout. request may be nil. Unless there is an error, the
// caller must call request.End. Errors: api.ErrOverloaded, api.ErrTooManyRequests.
func admitTxn(request *traffic.Request, req *txn.Request) error {
	if request == nil {
		return nil
	}
	waited, err := request.Admit(request, admission.Txn, knownKeys(req), req.Timeout)
	if err != nil {
		return admissionError(err)
	}
	req.Timeout = max(req.Timeout-waited, api.MinTxnTimeout)
	return nil
}

// largeTxnBody is the size in bytes from which on decoding a transaction costs more than receiving it.
const largeTxnBody = 4 << 10

// admitUndecoded is admitTxn before a large body is decoded. Otherwise 2,000 clients whose requests are refused would use half of the node
// for decoding. It does nothing if the body may have its own timeout. The caller must call End of the request in any case.
func admitUndecoded(r *http.Request, body []byte) error {
	if len(body) < largeTxnBody || bytes.Contains(body, []byte(`"timeout"`)) {
		return nil
	}
	timeout, err := shortenTimeout(r.Header, api.DefaultTxnTimeout)
	if err != nil {
		return err
	}
	known := traffic.Keys{Written: bytes.Count(body, []byte(`"op"`)), Bytes: len(body), Stored: len(body)}
	if _, err := traffic.Of(r.Context()).Admit(r.Context(), admission.Txn, known, timeout); err != nil {
		return admissionError(err)
	}
	return nil
}

// transactAdmitted runs req, unless refusal, the error of admitTxn, is set. A refused request may repeat one that has committed or still
// runs, so the record of its idempotency key comes first. Errors: refusal, and those of Transactor.Transact.
func transactAdmitted(ctx context.Context, txns Transactor, req *txn.Request, refusal error) (*txn.Outcome, error) {
	if refusal == nil {
		return txns.Transact(ctx, req)
	}
	out, err := recallRefused(ctx, txns, req.IdempotencyKey, refusal)
	if out != nil {
		out.SetKeys(req)
	}
	return out, err
}

// recallTimeout limits the search for the record of a refused request.
const recallTimeout = time.Second

// recallRefused returns what the record of an idempotency key says, or else refusal. key may be nil.
func recallRefused(ctx context.Context, txns Transactor, key *command.IdempotencyKey, refusal error) (*txn.Outcome, error) {
	if key == nil {
		return nil, refusal
	}
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	out, err := txns.Recall(ctx, key)
	if out != nil || errors.Is(err, txn.ErrInFlight) || errors.Is(err, txn.ErrIdempotencyKeyReused) {
		return out, err
	}
	return nil, refusal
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
