package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"

	"github.com/ringkv/ringkv/api"
)

// Call describes one call of a method to Config.Hook.
type Call struct {
	// Op names the method, such as "get", "put", "transact", "txn", "txn get" or "lock". It contains no data of the program.
	Op string
	// Key is the key, the lock or the prefix that the call names. It is "" if the call names none, or several.
	Key string
	// BatchSize is the number of keys of a GetMany or PutMany, and 0 for other calls.
	BatchSize int

	// TraceParent is for the hook to set before it returns: a W3C traceparent, which the client sends with the requests of the call.
	// A request that is shared with other calls has none. A call that has to wait at a node is sent again alone, and then has it.
	TraceParent string

	// The client sets the following fields before it calls the function that the hook has returned.

	// Attempts is the highest number of attempts for one request of the call, or of runs of the function of Txn or Update. So it is 1
	// if nothing was retried, and 0 if the call sent no request itself. A request that continues the wait for a held lock is no retry.
	Attempts int
	// Node is the host:port of the last node tried; "" if none was.
	Node string
	// Outcome is api.Committed if the call has written and succeeded, and Error.Outcome if it has failed. It is "" for a read.
	Outcome api.Outcome
	// Err is the error that the method returns. Its text may contain keys.
	Err error
}

// errPanicked is Call.Err if the call ends with a panic.
var errPanicked = errors.New("the call ended with a panic")

// observer collects what Config.Hook learns about one call. A nil observer does nothing. It travels in the context of the call, so that a
// method that is built on other methods reaches the hook once. That context must not be passed to the program's own functions.
type observer struct {
	call        Call
	ended       func() // from the hook; may be nil, and is nil after the report
	traceParent string // constant once the call has begun

	mu       sync.Mutex // guards what follows: a call may send requests on several goroutines
	attempts int
	node     string
	wrote    bool
}

// observerKey is the context key of an observer. Its value is a nil *observer in the background work of a client.
type observerKey struct{ client *shared }

// observe reports the start of a call to the hook, unless the call is a part of another call or of background work. Every exported method
// with a context must call it, itself or through fetch, change or stream:
//
//	ctx, o := c.observe(ctx, "get", key)
//	defer o.end(&err)
func (c *Client) observe(ctx context.Context, op, key string) (context.Context, *observer) {
	return c.observeBatch(ctx, op, key, 0)
}

// observeBatch is observe with Call.BatchSize.
func (c *Client) observeBatch(ctx context.Context, op, key string, size int) (context.Context, *observer) {
	if c.cfg.Hook == nil || ctx.Value(observerKey{c.shared}) != nil {
		return ctx, nil
	}
	o := &observer{call: Call{Op: op, Key: key, BatchSize: size}}
	ctx, o.ended = c.cfg.Hook(ctx, &o.call)
	if plainText([]byte(o.call.TraceParent)) { // it goes into a header
		o.traceParent = o.call.TraceParent
	}
	return context.WithValue(ctx, observerKey{c.shared}, o), o
}

// unobserved returns a context whose calls do not reach the hook.
func (c *Client) unobserved(ctx context.Context) context.Context {
	if c.cfg.Hook == nil {
		return ctx
	}
	return context.WithValue(ctx, observerKey{c.shared}, (*observer)(nil))
}

// observerOf returns the observer of the call that ctx belongs to, nil if there is none.
func (c *Client) observerOf(ctx context.Context) *observer {
	if c.cfg.Hook == nil {
		return nil
	}
	o, _ := ctx.Value(observerKey{c.shared}).(*observer)
	return o
}

// header returns the value of api.HeaderTraceParent, "" for none.
func (o *observer) header() string {
	if o == nil {
		return ""
	}
	return o.traceParent
}

// setTraceParent adds a traceparent to req, unless it is "".
func setTraceParent(req *http.Request, traceParent string) {
	if traceParent != "" {
		req.Header.Set(api.HeaderTraceParent, traceParent)
	}
}

// attempted records the n-th attempt of a request at a node, or the n-th run of a function if node is "". wrote says that the attempt
// was a write and has succeeded.
func (o *observer) attempted(n int, node string, wrote bool) {
	if o == nil {
		return
	}
	o.mu.Lock()
	o.attempts = max(o.attempts, n)
	o.node = cmp.Or(node, o.node)
	o.wrote = o.wrote || wrote
	o.mu.Unlock()
}

// end reports the end of the call to the hook. It must be deferred directly, so that it does not take a panic for a success.
func (o *observer) end(err *error) {
	if o == nil || o.ended == nil {
		return
	}
	if reason := recover(); reason != nil {
		o.report(errPanicked)
		panic(reason)
	}
	o.report(*err)
}

// succeed reports the end of a call whose stream is open, before the program consumes it. Later calls of succeed and end do nothing.
func (o *observer) succeed() {
	if o != nil && o.ended != nil {
		o.report(nil)
	}
}

func (o *observer) report(err error) {
	call := &o.call
	o.mu.Lock()
	call.Attempts, call.Node, call.Err = o.attempts, o.node, err
	wrote := o.wrote
	o.mu.Unlock()
	switch failed, ok := errors.AsType[*Error](err); {
	case errors.Is(err, ErrUnknownOutcome):
		call.Outcome = api.Unknown
	case ok:
		call.Outcome = failed.Outcome
	case err == nil && wrote:
		call.Outcome = api.Committed
	}
	ended := o.ended
	o.ended = nil
	ended()
}
