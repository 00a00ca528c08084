package client

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// restFactor is how much longer bulk work rests than its last commit took.
	restFactor = 4
	// maxRest limits the rest after a commit that was slow for another reason, such as an election.
	maxRest = 5 * time.Second
	// otherClientsFor is how long the last response of a node counts. Commits go to all nodes, but the other clients may use only one.
	otherClientsFor = 2 * maxRest
)

// rester makes one piece of bulk work yield. While a node has other clients, the work runs one commit at a time, and rests after each.
// Otherwise nothing waits. It is safe for concurrent use.
type rester struct {
	c      *Client
	turn   chan struct{}             // full while somebody has the turn
	rested atomic.Pointer[time.Time] // the end of the rest for the last commit
}

func (c *Client) newRester() *rester {
	r := &rester{c: c, turn: make(chan struct{}, 1)}
	r.rested.Store(new(time.Time))
	return r
}

// await returns when the next commit may be prepared, or when ctx has ended. The caller must then call done once, with the time that its
// commit has taken.
func (r *rester) await(ctx context.Context) (done func(took time.Duration)) {
	note := func(took time.Duration) { r.rested.Store(new(time.Now().Add(min(restFactor*took, maxRest)))) }
	r.turn <- struct{}{} // its holder ends with ctx too
	if !r.c.hasOtherClients() {
		<-r.turn
		return note
	}
	routine.Sleep(ctx, time.Until(*r.rested.Load()))
	return func(took time.Duration) {
		note(took)
		<-r.turn
	}
}

// listPage is Client.listPage in its turn. A page counts as a commit.
func (r *rester) listPage(ctx context.Context, opts *ListOptions, left int, cursor string) (listedPage, error) {
	done := r.await(ctx)
	began := time.Now()
	page, err := r.c.listPage(ctx, opts, left, cursor)
	done(time.Since(began))
	return page, err
}

// hasOtherClients reports whether any node has said so in its last response to bulk work.
func (c *Client) hasOtherClients() bool {
	return slices.ContainsFunc(c.topo.Load().nodes, func(e *endpoint) bool {
		at := e.otherClientsAt.Load()
		return at != 0 && time.Duration(e.now()-at) < otherClientsFor
	})
}

// noteOtherClients records a response to bulk work.
func (e *endpoint) noteOtherClients(has bool) {
	var at int64
	if has {
		at = e.now()
	}
	e.otherClientsAt.Store(at)
}

// asBulk marks cl as bulk work, which its node does not take for another client.
func (cl *call) asBulk() *call {
	if cl.req.header == nil {
		cl.req.header = make(http.Header)
	}
	cl.req.header[api.HeaderPriority] = []string{api.PriorityBackground}
	cl.isBulk = true
	return cl
}
