// Package traffic follows the requests of clients through a node: who causes how much work, and what a request has waited for. It serves
// operators and admission. So it may delay or refuse a request, but never changes what one does. It also tells the code that begins a write
// whether the client still waits.
//
// A port puts a Request into the context of each request. The code that reads, writes or waits on its behalf reports to that Request.
// Work is added to the node's Board at once, so a long stream shows while it runs.
package traffic

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/load/admission"
)

// Waits is a set of things that a request has waited for. The values of Lock and Memory travel between nodes.
type Waits uint8

// What a request may wait for.
const (
	Lock      Waits = 1 << iota // a key that a transaction, a snapshot or a backup holds, the turn on a contended key, or a repeated attempt
	Memory                      // a pool of package budget
	Leader                      // a partition without a leader, or whose leader does not answer
	Admission                   // its turn among the node's requests, or the limit of its token
	ByDesign                    // what its client has asked to wait for, so the request is never slow
)

// String returns names such as "lock,leader", or "none".
func (w Waits) String() string {
	var names []string
	for i, name := range [...]string{"lock", "memory", "leader", "admission"} {
		if w&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	if names == nil {
		return "none"
	}
	return strings.Join(names, ",")
}

// Sender is who has sent a request.
type Sender struct {
	Token   string // its name; "" if the request has none
	TokenID string
	Limit   int64  // of the token, in work a second; 0 for none
	Shared  bool   // the credential does not tell programs apart
	Addr    string // host and port
	Alias   string // the name that the client gives itself, as CleanAlias returns it; "" for none
}

// Name returns the name of the token, else the host. A shared credential gives "name@host".
func (s *Sender) Name() string {
	if s.Token != "" && !s.Shared {
		return s.Token
	}
	host, _, err := net.SplitHostPort(s.Addr)
	if err != nil {
		host = "unknown"
	}
	if s.Token == "" {
		return host
	}
	return s.Token + "@" + host
}

// Request is the context of a request. Its methods are safe for concurrent use, also after the request has ended. They do nothing on a
// nil Request.
type Request struct {
	context.Context
	Board  *Board // nil: its work is not counted, as for the calls of other nodes
	Sender Sender
	Conn   Conn   // nil if it has none
	Txn    string // the id of its transaction, if it has one; only the port uses it
	// Timeout, unless it is 0, is how long its client waits for a response. It shortens only the wait for admission.
	Timeout time.Duration

	waits atomic.Uint32
	work  atomic.Int64                    // since the last End, times workScale
	share atomic.Pointer[admission.Share] // between Admit and End
}

type requestKey struct{}

// Value implements context.Context.
func (r *Request) Value(key any) any {
	return attached{r.Context, r}.Value(key)
}

// attached is a context that belongs to a request.
type attached struct {
	context.Context
	request *Request
}

// Value implements context.Context.
func (a attached) Value(key any) any {
	switch key.(type) {
	case requestKey:
		return a.request
	case connKey:
		return a.request.Conn
	}
	return a.Context.Value(key)
}

// Of returns the request of ctx, nil if it has none.
func Of(ctx context.Context) *Request {
	r, _ := ctx.Value(requestKey{}).(*Request)
	return r
}

// Attach returns a context that belongs to r, and ends as ctx does. It is for work that outlasts the connection of its request.
func (r *Request) Attach(ctx context.Context) context.Context {
	if r == nil {
		return ctx
	}
	return attached{ctx, r}
}

// Waited adds to what the request has waited for.
func (r *Request) Waited(w Waits) {
	if r != nil && w != 0 {
		r.waits.Or(uint32(w))
	}
}

// Waits returns what the request has waited for so far.
func (r *Request) Waits() Waits {
	if r == nil {
		return 0
	}
	return Waits(r.waits.Load())
}

// Queued reports that the request has waited at this node for its turn on a key.
func (r *Request) Queued(key []byte, wait time.Duration) {
	if r == nil {
		return
	}
	r.waits.Or(uint32(Lock))
	if r.Board != nil {
		r.Board.queued.Add(key, time.Since(r.Board.start), wait)
	}
}
