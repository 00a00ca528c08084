package client

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"
)

// A write whose answer comes after the caller's deadline has an unknown outcome. So a call reserves the end of its time for the answer:
// each attempt asks the node to finish before that, and none begins too close to it.

// reserveOf returns the reserve of a call that has this much time. It covers the network, and the rounds in which a node aborts.
func reserveOf(total time.Duration) time.Duration { return min(total/5, 3*time.Second) }

// finishBy returns when the node should have finished an attempt of cl that may last for timeout. It is zero for no such limit.
func (cl *call) finishBy(ctx context.Context, timeout time.Duration) time.Time {
	if cl.req.method == http.MethodGet { // a node that cannot admit the read in time must not look like one that has failed
		return time.Now().Add(timeout)
	}
	if !cl.timed {
		return time.Time{}
	}
	reserve := reserveOf(timeout)
	if deadline, ok := ctx.Deadline(); ok {
		after := time.Until(deadline) - timeout // the part of the call that follows the attempt
		reserve = max(reserve, cl.reserve-after)
	}
	return time.Now().Add(timeout - min(reserve, timeout/2))
}

// retryContext returns a context that ends when it is too late to repeat cl after a refusal.
func (cl *call) retryContext(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok || !cl.timed {
		return ctx, func() {}
	}
	return context.WithDeadline(ctx, deadline.Add(-cl.reserve*3/2))
}

// noteOutlasted ends a call whose node has given up after at least nine tenths of its time. Another attempt would do the same work again,
// and the refusal does not show an outage.
func (cl *call) noteOutlasted(began time.Time, v *attemptResult) {
	gaveUp := isAnswer(v.err) && (errors.Is(v.err, ErrUnavailable) || errors.Is(v.err, ErrOverloaded))
	if gaveUp && time.Since(began) >= cl.req.finishBy.Sub(began)*9/10 {
		v.outlasted, v.retry = true, false
		v.err = withCause(v.err, context.DeadlineExceeded)
	}
}

// appendTimeout appends the value of api.HeaderTimeoutMs. Transports call it last, since a new connection takes time.
func (r *request) appendTimeout(dst []byte) []byte {
	return strconv.AppendInt(dst, max(time.Until(r.finishBy).Milliseconds(), 0), 10)
}
