package client

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/secret"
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
	v := attemptResult{after: retryAfter(resp.retryAfter), replayed: resp.replayed == "true"}
	p := problemIn(resp.body)
	known := p != nil
	if known {
		space.shortenProblem(p)
		v.err = p
	} else {
		v.err = plainError(resp)
	}
	transient := resp.status >= 500 || asksToRetry(resp.status)
	v.ringStale = transient
	if !cl.write {
		v.retry = known && p.Retryable || transient && !(known && p.Code == api.CodeNotReady) // a node says if it will never be ready
		return v
	}
	v.outcome = writeOutcome(resp.status, p)
	v.evaluated = cl.patchFailed(&v)
	v.retry = asksToRetry(resp.status) && v.outcome == api.Aborted
	if known {
		v.retry = p.Retryable && v.outcome == api.Aborted && p.Code != api.CodeLockHeld // the node has waited for the lock already
	}
	return v
}

// asksToRetry reports whether a status means, even from a proxy, that another attempt may succeed.
func asksToRetry(status int) bool {
	return status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
}

// writeOutcome returns the outcome of a write that got an error response. p is nil if the body is no problem document. A 4xx then comes
// from net/http or a proxy, which reject requests before they have any effect. The exception is 408: Envoy before 1.22, for example, sends
// it after it has passed the request on.
func writeOutcome(status int, p *api.Problem) api.Outcome {
	switch {
	case p != nil && p.Outcome != "":
		return p.Outcome
	case status >= 400 && status < 500 && status != http.StatusRequestTimeout:
		return api.Aborted
	default:
		return api.Unknown
	}
}

// isRejection reports whether resp shows that a write had no effect, whoever has sent it.
func isRejection(resp *response) bool {
	return resp.status/100 == 4 && writeOutcome(resp.status, problemIn(resp.body)) == api.Aborted
}

// problemTypePrefix begins the type of every problem document of a node, in all releases.
const problemTypePrefix = "https://github.com/ringkv/ringkv/"

// problemIn returns the problem document in body, nil if there is none. It goes by the type, because the errors of gateways have a code too.
func problemIn(body []byte) *api.Problem {
	p := new(api.Problem)
	if json.Unmarshal(body, p) == nil && strings.HasPrefix(p.Type, problemTypePrefix) {
		return p
	}
	return nil
}

// plainError describes a response that has no problem document.
func plainError(resp *response) error {
	cause := statusError(resp.status)
	if resp.status == http.StatusUpgradeRequired && bytes.Contains(resp.body, []byte("ringkv")) { // its text is meant for another node
		return fmt.Errorf("status %d: %w: this is the peer port of a node: use its --http address", resp.status, cause)
	}
	const most = 200
	text := secret.Redact(string(resp.body)) // some gateways repeat the token that they refuse
	return fmt.Errorf("status %d: %w: %q", resp.status, cause, text[:min(len(text), most)])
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
