package client

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/api"
)

// maxPending is how long a repeatable call tries to resolve an unknown outcome.
const maxPending = time.Minute

// pendingOutcome tracks whether an attempt of a repeatable call may have taken effect without a response.
type pendingOutcome struct {
	since time.Time // of the first such attempt; zero if there is none
}

func (d *pendingOutcome) open() bool { return !d.since.IsZero() }

// record takes the result of one more attempt. If the outcome is unknown, the request is repeated until a response
// decides for all attempts.
func (d *pendingOutcome) record(v *attemptResult, now time.Time) {
	if v.outcome == api.Unknown && !d.open() {
		d.since = now
	}
	switch {
	case !d.open():
	case errors.Is(v.err, api.ErrConditionFailed), errors.Is(v.err, api.ErrKeyReused), v.evaluated:
		d.since = time.Time{} // the responses for this key mean that no attempt has taken effect, or will
	case v.outcome == api.Unknown:
		v.retry = true
	}
}

// exhausted reports whether the n-th attempt was the last: by number, or by time while the outcome is unknown.
func (d *pendingOutcome) exhausted(n, most int, now time.Time) bool {
	if d.open() {
		return now.Sub(d.since) >= maxPending
	}
	return n >= most
}

// notSentOutcome is the outcome of cl if no node has received it.
func (cl *call) notSentOutcome() api.Outcome {
	if cl.write {
		return api.Aborted
	}
	return ""
}

// noResponseOutcome is the outcome of cl if no response came.
func (cl *call) noResponseOutcome(sent bool) api.Outcome {
	if cl.write && sent {
		return api.Unknown
	}
	return cl.notSentOutcome()
}

// classify turns an error response into an attemptResult.
func (cl *call) classify(resp *response, space keySpace) attemptResult {
	v := attemptResult{err: cl.problem(resp), after: retryAfter(resp.retryAfter), replayed: resp.replayed == "true"}
	var p *api.Problem
	known := errors.As(v.err, &p)
	if known {
		space.shortenProblem(p)
	}
	transient := resp.status >= 500 || asksToRetry(resp.status)
	v.ringStale = transient
	if !cl.write {
		v.retry = known && p.Retryable || transient && !(known && p.Code == api.CodeNotReady) // a node says if it will never be ready
		return v
	}
	v.outcome = writeOutcome(resp.status, p)
	v.evaluated = cl.patchFailed(&v)
	v.retry = asksToRetry(resp.status)
	if known {
		v.retry = p.Retryable && v.outcome == api.Aborted && p.Code != api.CodeLockHeld // the node has waited for the lock already
	}
	return v
}

// asksToRetry reports whether a status means, even from a proxy, that the request was not processed and may be sent again.
func asksToRetry(status int) bool {
	return status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
}

// writeOutcome returns the outcome of a write that got an error response. p is nil if the body is no problem
// document. A status below 500 then comes from net/http itself, which rejects requests before they have any effect.
func writeOutcome(status int, p *api.Problem) api.Outcome {
	switch {
	case p != nil && p.Outcome != "":
		return p.Outcome
	case status >= 400 && status < 500:
		return api.Aborted
	default:
		return api.Unknown
	}
}

// isRejection reports whether resp shows that a write had no effect, whoever has sent it.
func isRejection(resp *response) bool {
	if writeOutcome(resp.status, nil) != api.Aborted {
		return false
	}
	var p struct{ Outcome api.Outcome } // of api.ErrInFlight it is unknown, in spite of the status
	return json.Unmarshal(resp.body, &p) != nil || p.Outcome != api.Unknown
}

// problem decodes an error response. The error is an *api.Problem if the body is a problem document.
func (cl *call) problem(resp *response) error {
	p := new(api.Problem)
	err := json.Unmarshal(resp.body, p)
	if err == nil && p.Code != "" {
		return p
	}
	return plainError(resp)
}

// plainError describes a response that has no problem document.
func plainError(resp *response) error {
	cause := statusError(resp.status)
	if resp.status == http.StatusUpgradeRequired && bytes.Contains(resp.body, []byte("ringkv")) { // its text is meant for an older node
		return fmt.Errorf("status %d: %w: this is the peer port of a node: use its --http address", resp.status, cause)
	}
	const most = 200
	text := resp.body[:min(len(resp.body), most)]
	return fmt.Errorf("status %d: %w: %q", resp.status, cause, text)
}

// statusError returns the sentinel for an error response without a code.
func statusError(status int) error {
	switch {
	case status == http.StatusServiceUnavailable:
		return api.ErrUnavailable
	case status == http.StatusTooManyRequests:
		return api.ErrTooManyRequests
	case status == http.StatusRequestTimeout:
		return api.ErrRequestTimeout
	case status >= 500:
		return api.ErrInternal
	case status >= 400:
		return api.ErrInvalid
	default:
		return errMalformed
	}
}

// retryAfter parses the value of a Retry-After header: seconds, or a date, which only proxies send.
func retryAfter(value string) time.Duration {
	var pause time.Duration
	if seconds, err := strconv.ParseUint(value, 10, 64); err == nil {
		pause = time.Duration(min(seconds, 3600)) * time.Second
	} else if date, err := http.ParseTime(value); err == nil {
		pause = max(time.Until(date), 0)
	}
	return min(pause, maxRetryAfter)
}
