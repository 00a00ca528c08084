package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
)

// TxnResult is the result of a committed transaction.
type TxnResult struct {
	ID         string            // for TxnStatus, unless the transaction was read-only
	Branch     api.TxnSection    // api.SectionThen or api.SectionElse
	Results    []OpResult        // one for each operation of the branch, in order
	Protocol   api.TxnProtocol   // the one that was used; api.Protocol1PC if one partition took part
	Partitions []api.PartitionID // participants, ascending
	Attempts   int               // on the node; more than one after conflicts
	Replayed   bool              // this is the stored response to an earlier request with the same idempotency key

	// Truncated says that this is a stored response without its results: they were larger than the 2 MiB that are
	// kept with an idempotency key. The transaction is committed; read again what it has read.
	Truncated bool

	// Lost says that the transaction is committed, but its response was lost, so its results are not available. The
	// client learned the outcome from TxnStatus. Only ID is set, and Branch if the transaction has no else branch.
	// ExactlyOnce avoids this.
	Lost bool
}

// Transact runs t: all of it or nothing.
//
// A request that had no effect is retried like other calls. If the outcome is unknown, the next step depends on t.
// With ExactlyOnce or IdempotencyKey, the request is sent again under the same key. Otherwise, if a node has reported
// the transaction's id, the client asks for its status; see TxnResult.Lost. Both continue for up to a minute, or
// until ctx ends.
//
// If ctx has a deadline, each attempt asks the node to finish before it, so that the response arrives in time.
//
// Errors: *Error; a *TxnFailedError if a condition was false and t has no else branch, or if an operation failed;
// ErrConflict; ErrUnknownOutcome, with the id in Error.Txn if a node has reported it.
func (c *Client) Transact(ctx context.Context, t *Txn) (_ *TxnResult, err error) {
	ctx, o := c.observe(ctx, "transact", "")
	defer o.end(&err)
	return c.transact(ctx, "transact", t)
}

// transact is Transact with another name in errors.
func (c *Client) transact(ctx context.Context, op string, t *Txn) (*TxnResult, error) {
	if t.extendsJSON() {
		t = t.decoded()
	}
	t = c.space.txn(t)
	cl := c.txnCall(ctx, op, t)
	if t.err != nil {
		return nil, &Error{Op: op, Outcome: api.Aborted, Err: t.err}
	}
	pause := func(n int) bool {
		ctx, cancel := cl.retryContext(ctx)
		defer cancel()
		return pauseAfterConflict(ctx, n)
	}
	for n := 1; ; n++ {
		resp, err := c.do(ctx, cl)
		if err == nil {
			return resultFrom(op, resp, c.space)
		}
		failed, ok := errors.AsType[*Error](err)
		if !ok || failed.Outcome != api.Unknown || failed.Txn == "" || cl.replayable {
			return nil, err
		}
		state, asked := c.awaitOutcome(ctx, failed.Txn)
		switch {
		case asked != nil: // still unknown
			failed.Err = fmt.Errorf("%w (%w)", failed.Err, asked)
			return nil, failed
		case state == api.TxnCommitted:
			c.observerOf(ctx).attempted(n, "", true)
			return t.committedResult(failed.Txn), nil
		case n >= c.cfg.MaxAttempts || !pause(n):
			failed.Outcome, failed.Replayed, failed.Err = api.Aborted, false, ErrConflict
			return nil, failed
		}
		c.observerOf(ctx).attempted(n+1, "", false)
	}
}

// txnCall returns the request for t, whose keys have their full names.
func (c *Client) txnCall(ctx context.Context, op string, t *Txn) *call {
	const slack = 5 * time.Second // for the node's response after the transaction's timeout
	cl := &call{op: op, routingKey: t.routingKey(), isTxn: true, write: !t.readOnly(), req: request{
		method: http.MethodPost, target: api.PathTxn, body: t.raw,
		header: http.Header{api.HeaderContentType: {api.TypeJSON}},
	}}
	cl.timed, cl.reserve = cl.write, t.reserve
	t.reservation.addTo(&cl.req.header)
	if t.raw == nil {
		req := t.req
		req.Timeout = t.timeout(ctx)
		cl.req.body = req.AppendJSON(nil)
		cl.minTimeout = cmp.Or(req.Timeout, api.DefaultTxnTimeout) + slack
	} else {
		cl.minTimeout = api.MaxTxnTimeout + slack
	}
	key := t.key
	if key == "" && t.exactlyOnce {
		key = c.newIdempotencyKey(cl.routingKey)
	}
	if key != "" {
		cl.setIdempotencyKey(key)
	}
	return cl
}

// timeout returns the timeout to send, 0 for the node's default. It does not depend on ctx if the caller has set an
// idempotency key: all requests under one key must have the same body.
func (t *Txn) timeout(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok || t.req.Timeout != 0 || t.key != "" {
		return t.req.Timeout
	}
	left := time.Until(deadline)
	left -= left / 5 // for the network
	if left >= api.DefaultTxnTimeout {
		return 0
	}
	return max(left.Truncate(time.Millisecond), api.MinTxnTimeout)
}

// readOnly reports whether t cannot change anything. It is then retried like a read.
func (t *Txn) readOnly() bool {
	writes := func(op api.TxnOp) bool { return op.Kind != api.OpGet && op.Kind != api.OpList }
	return t.raw == nil && t.key == "" && !t.exactlyOnce &&
		!slices.ContainsFunc(t.req.Then, writes) && !slices.ContainsFunc(t.req.Else, writes)
}

// resultFrom decodes the response to a transaction.
func resultFrom(op string, resp *response, space keySpace) (*TxnResult, error) {
	w, err := api.DecodeTxnResult(resp.body)
	if err != nil { // committed, but the results are unreadable
		return nil, &Error{Op: op, Outcome: api.Committed, Err: malformed(err)}
	}
	r := &TxnResult{
		ID: w.Txn, Branch: w.Branch, Protocol: w.Protocol, Partitions: w.Partitions, Attempts: w.Attempts,
		Replayed: resp.replayed == "true", Truncated: w.ResultsTruncated, Results: make([]OpResult, len(w.Results)),
	}
	for i := range w.Results {
		r.Results[i] = opResultFrom(&w.Results[i], space)
	}
	return r, nil
}

func opResultFrom(w *api.TxnOpResult, space keySpace) OpResult {
	switch {
	case w.Deleted != nil:
		return OpResult{Deleted: *w.Deleted}
	case w.Items != nil:
		items := make([]Item, len(w.Items))
		for i := range w.Items {
			items[i] = Item{Key: space.short(w.Items[i].Key), Value: w.Items[i].Value, Version: w.Items[i].Version}
		}
		return OpResult{Items: items}
	}
	return OpResult{Key: space.short(w.Key), Exists: w.Exists, Value: w.Value, Version: w.Version}
}

// committedResult is the result of t if only its id and its commit are known.
func (t *Txn) committedResult(id string) *TxnResult {
	r := &TxnResult{ID: id, Lost: true}
	if t.raw == nil && t.req.Else == nil {
		r.Branch = api.SectionThen
	}
	return r
}

// TxnStatus returns the state of the transaction with this id. The cluster keeps it for at least 15 minutes. Errors:
// *Error; api.ErrTxnNotFound if the id does not exist, belongs to a read-only transaction, or is too old.
func (c *Client) TxnStatus(ctx context.Context, id string) (_ api.TxnState, err error) {
	const op = "txn status"
	ctx, o := c.observe(ctx, op, "")
	defer o.end(&err)
	if id == "" {
		return "", &Error{Op: op, Err: &api.InvalidError{Where: "transaction id", Detail: "is empty"}}
	}
	v, err := fetch[api.TxnStatus](ctx, c, getCall(op, string(api.AppendKeyPath([]byte(api.PathTxn+"/"), []byte(id)))))
	return v.Status, err
}

// The pause between two status requests for a pending transaction.
const (
	firstStatusPause = 20 * time.Millisecond
	maxStatusPause   = time.Second
)

// awaitOutcome polls the status of a transaction until it is decided, for at most maxPending. The error says why the
// status is still unknown.
func (c *Client) awaitOutcome(ctx context.Context, id string) (api.TxnState, error) {
	ctx, cancel := context.WithTimeout(ctx, maxPending)
	defer cancel()
	for pause := firstStatusPause; ; pause = min(2*pause, maxStatusPause) {
		state, err := c.TxnStatus(ctx, id)
		switch {
		case err == nil && state != api.TxnPending:
			return state, nil
		case errors.Is(err, api.ErrTxnNotFound), errors.Is(err, ErrClosed):
			return "", err
		}
		if !wait(ctx, pause) {
			return "", cmp.Or(err, errPending)
		}
	}
}

// errPending is wrapped if a transaction was still undecided when time was up.
var errPending = errors.New("the transaction is still pending")
