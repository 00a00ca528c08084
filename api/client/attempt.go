package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

const (
	// maxPause is the longest pause between two attempts, unless a node asks for more.
	maxPause = time.Second
	// maxRetryAfter is the longest Retry-After that is honoured.
	maxRetryAfter = 10 * time.Second
)

// attemptResult is the result of one attempt.
type attemptResult struct {
	resp      *response // if it succeeded
	err       error     // otherwise
	outcome   api.Outcome
	replayed  bool          // err is the stored response to an earlier request with the same idempotency key
	evaluated bool          // err is the response that the cluster stores for a failed patch
	retry     bool          // the request may be repeated, and that may help
	after     time.Duration // the node's Retry-After
	ringStale bool          // the node was not reached or is not the leader: refresh the ring
	ended     error         // why the caller's context ended during the attempt; nil if it did not
	newToken  bool          // the node has refused an access token that has been replaced
	outlasted bool          // the node has computed for all the time that it had
	unsent    bool          // no byte was sent: another node may be asked without a pause
}

// do sends cl until an attempt succeeds or no further one is allowed. Errors: *Error.
func (c *Client) do(ctx context.Context, cl *call) (*response, error) {
	if err := c.check(cl); err != nil {
		return nil, cl.notSent(err)
	}
	if deadline, ok := ctx.Deadline(); ok {
		cl.reserve = max(cl.reserve, reserveOf(time.Until(deadline)))
	}
	a := c.begin(ctx, cl)
	for {
		e := a.route.next()
		v := a.send(ctx, e)
		a.note(ctx, e, &v)
		if v.err == nil {
			return v.resp, nil
		}
		again := v.retry && !a.exhausted(a.count)
		if !again || !a.pause(ctx, v) {
			return nil, a.giveUp(ctx, again)
		}
	}
}

// attempts is what is known of a call while it is sent to one node after the other.
type attempts struct {
	c       *Client
	cl      *call
	route   route
	key     string // the idempotency key, "" for none
	count   int
	waited  int    // the attempts among them that were refused with cl.waitsOut
	lastErr *Error // the last error from a node that was reached, else the first error
	pending pendingOutcome
	reached bool // any node

	observer *observer
}

func (c *Client) begin(ctx context.Context, cl *call) attempts {
	a := attempts{c: c, cl: cl, route: c.route(cl), key: cl.req.header.Get(api.HeaderIdempotencyKey), observer: c.observerOf(ctx)}
	cl.req.traceParent = a.observer.header()
	if cl.req.token, cl.keyInDoubt = c.auth.inDoubt(a.key); cl.keyInDoubt {
		a.pending.since = time.Now()
	}
	return a
}

// send makes one attempt at e. A request that is refused for a token that has been replaced does not count.
func (a *attempts) send(ctx context.Context, e *endpoint) attemptResult {
	for {
		v := a.c.attempt(ctx, a.cl, e, a.route.hasUntried())
		if !v.newToken || !a.cl.mayUse(a.c.auth.token()) || a.cl.waits {
			return v
		}
	}
}

// note takes the result of an attempt at e, and sets v.retry by all that is known of the call.
func (a *attempts) note(ctx context.Context, e *endpoint, v *attemptResult) {
	cl := a.cl
	a.count++
	if !v.outlasted {
		a.c.noteService(ctx, e, v.err)
	}
	unlocks := cl.req.method == http.MethodDelete && cl.op != opTxn // Unlock is retried like a read; the end of a reservation writes nothing
	a.observer.attempted(a.count, e.addr, v.err == nil && (cl.write || unlocks))
	if v.err == nil {
		a.c.auth.ended(a.key, cl.req.token, false)
		return
	}
	if v.ringStale {
		a.c.refreshSoon()
	}
	if p, ok := errors.AsType[*api.Problem](v.err); ok && cl.waitsOut != "" && p.Code == cl.waitsOut {
		a.waited++
	}
	if cl.replayable {
		a.pending.record(v, time.Now())
		cl.keyInDoubt = a.pending.open() && a.key != ""
	}
	switch {
	case a.lastErr != nil && v.ended != nil && v.outcome == api.Aborted && isAnswer(a.lastErr.Err): // the refusal says more
		a.lastErr.Err = withCause(a.lastErr.Err, v.ended)
	case a.lastErr == nil || !v.unsent && (cl.write || isAnswer(v.err) || !isAnswer(a.lastErr.Err)):
		a.lastErr = cl.failed(e, *v)
	case !a.reached && isMismatch(v.err): // something runs there, which says more than that another node is down
		a.lastErr = cl.failed(e, *v)
	case v.ended != nil: // a node has said before why the read fails
		a.lastErr.Err = withCause(a.lastErr.Err, v.ended)
	}
	a.reached = a.reached || !v.unsent
	v.retry = v.retry && (!v.newToken || !cl.waits)
}

// pause waits before the next attempt. It reports false if that would begin too late. A call in doubt has nothing to lose by a late one.
func (a *attempts) pause(ctx context.Context, v attemptResult) bool {
	if a.reached && !a.pending.open() {
		var cancel context.CancelFunc
		ctx, cancel = a.cl.retryContext(ctx)
		defer cancel()
	}
	return a.c.pause(ctx, a.count, v, a.route.hasUntried())
}

// exhausted reports whether the call must end after so many attempts.
func (a *attempts) exhausted(n int) bool {
	return a.pending.exhausted(n-a.waited, a.c.cfg.MaxAttempts, time.Now())
}

// giveUp returns the error of the call. stopped says that only the end of ctx or of the client prevents another attempt.
func (a *attempts) giveUp(ctx context.Context, stopped bool) *Error {
	failed := a.lastErr
	failed.Attempts = a.count
	if !a.reached && a.count >= len(a.route.nodes) && !isMismatch(failed.Err) {
		met := slices.ContainsFunc(a.route.nodes, (*endpoint).hasResponded)
		failed.Err = &noNodeError{nodes: a.c.topo.Load().describe(a.route.nodes), met: met, last: failed.Err}
	}
	if stopped {
		failed.Err = withCause(failed.Err, a.c.whyStopped(ctx))
	}
	if a.pending.open() {
		failed.Outcome = api.Unknown
	}
	a.c.auth.ended(a.key, a.cl.req.token, a.pending.open())
	return failed
}

// notSent returns the error of cl if err keeps it from being sent.
func (cl *call) notSent(err error) *Error {
	return &Error{Op: cl.op, Key: cl.key, Outcome: cl.notSentOutcome(), Err: err}
}

// check returns why cl must not be sent, nil if it may.
func (c *Client) check(cl *call) error {
	var invalid error
	if cl.onKey {
		invalid = c.space.check(cl.key)
	}
	if invalid = cmp.Or(c.spaceErr, invalid, checkHeader(cl.req.header)); invalid != nil {
		return invalid
	}
	if c.lifetime.Err() != nil && !cl.parting {
		return ErrClosed
	}
	return c.space.permits(cl.req.target)
}

// mayUse reports whether the next attempt of cl may have this access token. Nodes recognize a retry only under the same principal.
func (cl *call) mayUse(token string) bool {
	return !cl.keyInDoubt || keyformat.Principal(token) == keyformat.Principal(cl.req.token)
}

// failed returns the error of cl if e answered last.
func (cl *call) failed(e *endpoint, v attemptResult) *Error {
	failed := &Error{Op: cl.op, Key: cl.key, Node: e.addr, Outcome: v.outcome, Replayed: v.replayed, Err: v.err}
	if p, ok := errors.AsType[*api.Problem](v.err); ok {
		failed.Txn = p.Txn
	}
	return failed
}

// attempt sends cl to e once. otherNodes says that there are nodes that this call has not tried yet.
func (c *Client) attempt(ctx context.Context, cl *call, e *endpoint, otherNodes bool) (v attemptResult) {
	if ctx.Err() != nil {
		return attemptResult{err: endOf(ctx), outcome: cl.notSentOutcome(), ended: endOf(ctx)}
	}
	if token := c.auth.token(); cl.mayUse(token) {
		cl.req.token = token
	}
	if cl.isTxn {
		began := e.txns.begin()
		defer func() { e.txns.end(began, !v.retry && v.outcome != api.Unknown) }()
	}
	if cl.computes {
		defer cl.noteOutlasted(time.Now(), &v)
	}
	resp, sent, err := c.exchange(ctx, cl, e, otherNodes)
	return c.judge(ctx, cl, e, resp, sent, err)
}

// judge returns the result of an attempt from that of its exchange.
func (c *Client) judge(ctx context.Context, cl *call, e *endpoint, resp *response, sent bool, err error) attemptResult {
	if err == nil {
		err = c.checkResponse(ctx, e, resp)
		sent = err != nil && cl.write && !isRejection(resp) // otherwise the next node is asked as if this one were down
	}
	if err == nil {
		e.markAlive()
		if cl.isBulk {
			e.noteOtherClients(resp.otherClients == "true")
		}
		switch resp.status {
		case http.StatusOK, http.StatusCreated, http.StatusNoContent, http.StatusNotModified:
			return attemptResult{resp: resp}
		}
		return c.refused(ctx, cl, resp)
	}
	if ctxErr := contextError(ctx, time.Now()); ctxErr != nil {
		return attemptResult{err: fmt.Errorf("%w (%w)", ctxErr, err), outcome: cl.noResponseOutcome(sent), ended: ctxErr}
	}
	if throttled, ok := errors.AsType[*throttledError](err); ok {
		return attemptResult{err: throttled.error, outcome: cl.notSentOutcome(), retry: true, after: throttled.after}
	}
	e.markFailed()
	if !sent {
		return attemptResult{err: &unreachableError{err}, outcome: cl.notSentOutcome(), retry: true, ringStale: true, unsent: true}
	}
	if !cl.write { // a read has no effect, whatever happened to it
		return attemptResult{err: fmt.Errorf("%w: %w", ErrUnavailable, err), retry: true, ringStale: true}
	}
	return attemptResult{err: err, outcome: cl.noResponseOutcome(sent), ringStale: true}
}

// refused returns the result of an attempt that a node has answered with an error.
func (c *Client) refused(ctx context.Context, cl *call, resp *response) attemptResult {
	v := cl.classify(resp, c.space)
	v.newToken = c.auth.replaced(cl.req.token, resp.status)
	withdrawn := resp.status == http.StatusServiceUnavailable || resp.status == http.StatusGatewayTimeout
	if withdrawn && cl.req.partingWait > 0 && ctx.Err() != nil { // the node confirms that the caller has left
		return attemptResult{err: withOutage(endOf(ctx), v.err), outcome: v.outcome, ended: endOf(ctx)}
	}
	return v
}

// withOutage adds to the text of err what a node says about an outage, which follows the first sentence of its answer.
func withOutage(err, answer error) error {
	if p := (*api.Problem)(nil); errors.As(answer, &p) {
		if _, outage, ok := strings.Cut(p.Detail, ". "); ok {
			return fmt.Errorf("%w. %s", err, outage)
		}
	}
	return err
}

// exchange sends cl to e and reads the response. It protects calls from unresponsive nodes: writes and long requests
// are sent only to a node that has just responded, and a long response is awaited only while the node keeps
// responding to pings. sent is as for transport.roundTrip.
func (c *Client) exchange(ctx context.Context, cl *call, e *endpoint, otherNodes bool) (resp *response, sent bool, err error) {
	if cl.write || cl.minTimeout > 0 || cl.req.method != http.MethodGet && !e.hasResponded() { // the last: locks are renewed and released like reads
		if err := c.ensureAlive(ctx, e); err != nil {
			return nil, false, err
		}
	}
	timeout, silence := c.attemptTimeouts(ctx, cl, otherNodes)
	cl.req.finishBy = cl.finishBy(ctx, timeout)
	deadline := time.Now().Add(timeout + cl.req.partingWait)
	if timeout > silence {
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		defer c.watchLiveness(ctx, e, silence, func() { cancel(errUnresponsive) })()
	}
	resp, sent, err = c.roundTrip(ctx, cl, e, deadline)
	if err != nil && errors.Is(context.Cause(ctx), errUnresponsive) {
		err = errUnresponsive
	}
	if err == nil && cl.waits && resp.status == http.StatusAccepted {
		err = takeLateStatus(resp)
	}
	return resp, sent, err
}

// attemptTimeouts returns how long an attempt may last, and after how much silence its node is pinged. If the call
// can continue at another node, both leave time for that before ctx's deadline.
func (c *Client) attemptTimeouts(ctx context.Context, cl *call, otherNodes bool) (timeout, silence time.Duration) {
	timeout, silence = c.cfg.ReadTimeout, c.cfg.ReadTimeout
	if cl.write {
		timeout = c.cfg.WriteTimeout
	}
	timeout = max(timeout, cl.minTimeout)
	switch canRetry := !cl.write || cl.replayable || cl.waits || cl.conditional; {
	case !canRetry:
		silence = c.cfg.WriteTimeout
	case otherNodes && timeout > silence:
		silence = shareOfDeadline(ctx, silence, 4)
	case otherNodes:
		timeout = shareOfDeadline(ctx, timeout, 2)
		silence = timeout
	}
	return shareOfDeadline(ctx, timeout, 1), silence
}

// contextError returns why ctx has ended, nil if it has not. It compares the deadline itself, because the same
// deadline of a connection may fire first.
func contextError(ctx context.Context, now time.Time) error {
	if ctx.Err() != nil {
		return endOf(ctx)
	}
	if d, ok := ctx.Deadline(); ok && !now.Before(d) {
		return context.DeadlineExceeded
	}
	return nil
}

// whyStopped returns why a pause was given up: ctx or the client has ended, or ctx would have ended during the pause.
func (c *Client) whyStopped(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		return endOf(ctx)
	case c.lifetime.Err() != nil:
		return ErrClosed
	}
	return context.DeadlineExceeded
}

// withCause adds cause to err, unless err contains it.
func withCause(err, cause error) error {
	if errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w (%w)", err, cause)
}

// pause waits before attempt n+1. It reports false at once if ctx would end during the pause. There is no pause if
// the last node was not reached and others have not been tried.
func (c *Client) pause(ctx context.Context, n int, v attemptResult, untriedNodes bool) bool {
	if v.unsent && untriedNodes {
		return ctx.Err() == nil
	}
	d := doubled(c.cfg.Backoff, n, maxPause)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.lifetime, cancel)()
	return wait(ctx, max(d/2+rand.N(d/2+1), v.after))
}

// doubled returns the pause after the n-th attempt: first, doubled n-1 times up to limit.
func doubled(first time.Duration, n int, limit time.Duration) time.Duration {
	for range n - 1 {
		first = min(2*first, limit)
	}
	return first
}
