package client

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/ringkv/ringkv/api"
)

// A node whose process is stopped or hangs still accepts connections, because its kernel does. This file calls such a node
// unresponsive. GET /healthz tells it from a node that is busy with a request: every live node answers that at once.

// aliveFor is how long after a response a node counts as alive without a ping.
const aliveFor = time.Second

// maxMisses is how many pings in a row a node may miss before it counts as unresponsive. One response may be late for
// other reasons, and giving up a wait for a lock loses the place in its queue.
const maxMisses = 2

// errUnresponsive is the cause of a request that was cancelled because its node became unresponsive.
var errUnresponsive = errors.New("the node accepts connections but does not answer")

// ping asks e whether it is alive, and waits for at most DialTimeout. Any status counts, because a proxy in between
// may not know the path. It fails if e leads to another program or cluster.
func (c *Client) ping(ctx context.Context, e *endpoint) error {
	deadline := time.Now().Add(shareOfDeadline(ctx, c.cfg.DialTimeout, 4))
	resp, _, err := c.trans.roundTrip(ctx, e, &request{method: http.MethodGet, target: api.PathHealth, token: c.auth.token()}, deadline)
	if err == nil {
		err = c.checkAddress(ctx, e, resp)
	}
	if err == nil {
		e.markAlive()
	}
	return err
}

// ensureAlive pings e unless it has responded within aliveFor. Requests that cannot be repeated are sent only after
// this.
func (c *Client) ensureAlive(ctx context.Context, e *endpoint) error {
	if e.sinceResponse() < aliveFor {
		return nil
	}
	return c.ping(ctx, e)
}

// watchLiveness pings e whenever nothing has come from it for as long as silence, and calls onUnresponsive once if e
// no longer responds. It ends with ctx or stop. stop must be called in any case, and waits until the check has ended.
func (c *Client) watchLiveness(ctx context.Context, e *endpoint, quiet time.Duration, onUnresponsive func()) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(quiet, func() {
		defer close(done)
		if c.awaitUnresponsive(ctx, e, quiet) {
			onUnresponsive()
		}
	})
	return func() {
		cancel()
		if !timer.Stop() {
			<-done
		}
	}
}

// awaitUnresponsive returns true once e is unresponsive, and false if ctx has ended or would end before that is
// certain.
func (c *Client) awaitUnresponsive(ctx context.Context, e *endpoint, quiet time.Duration) bool {
	for misses := 0; misses < maxMisses; {
		c.refreshWhileWaiting()
		if rest := quiet - e.sinceResponse(); rest > 0 {
			misses = 0
			if !wait(ctx, rest) {
				return false
			}
			continue
		}
		err := c.ping(ctx, e)
		if ctx.Err() != nil {
			return false
		}
		if err != nil {
			misses++
		}
	}
	return true
}

// minShare is the least time that an attempt gets of what is left until the deadline. With less, distant nodes would
// seem unresponsive.
const minShare = 500 * time.Millisecond

// shareOfDeadline returns limit, or, if that is shorter, the given fraction of the time until ctx's deadline, so that
// time remains to ask another node.
func shareOfDeadline(ctx context.Context, limit time.Duration, parts int) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return limit
	}
	left := time.Until(deadline)
	return min(limit, left, max(left/time.Duration(parts), minShare))
}

// probeFailed pings, in the background, failed nodes whose probe is due. A node that does not respond stays behind
// the healthy ones in the order of attempts, so no call spends time on it.
func (c *Client) probeFailed(nodes []*endpoint) {
	for _, e := range nodes {
		if e.healthy() || !e.probeDue() {
			continue
		}
		c.background(func() {
			if c.ping(c.lifetime, e) != nil && c.lifetime.Err() == nil {
				e.markFailed()
				if e.foreign.Load() {
					c.refreshSoon()
				}
			}
		})
	}
}
