package sortedmap

import (
	"sync"
	"time"
)

// Recorder records a history from running clients. It is safe for concurrent use.
type Recorder struct {
	now func() time.Duration

	mu      sync.Mutex // guards the fields below, and those of the calls
	latest  time.Duration
	calls   []*Call
	unknown int
}

// NewRecorder returns a recorder that reads a monotonic clock. If the clock stands still, as a virtual one does, each event counts
// as a nanosecond later than the one before it.
func NewRecorder(now func() time.Duration) *Recorder { return &Recorder{now: now} }

// Call is a request in a history. Its outcome is unknown until End or Abort says more.
type Call struct {
	r       *Recorder
	txn     Txn
	aborted bool
}

func (r *Recorder) tick() time.Duration {
	r.latest = max(r.now(), r.latest+1)
	return r.latest
}

// Begin records a request before it is sent.
func (r *Recorder) Begin(client int, in Request) *Call {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := &Call{r: r, txn: Txn{Client: client, Call: r.tick(), Request: in}}
	r.calls = append(r.calls, c)
	return c
}

// SetRequest replaces the request. It is for a transaction whose client reads before it knows what to write.
func (c *Call) SetRequest(in Request) {
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	c.txn.Request = in
}

// End records the response. After Unknown, a client that learns more may call End or Abort again.
func (c *Call) End(out Response) {
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	c.txn.Return, c.txn.Response = c.r.tick(), out
	if out.Status == Unknown && !c.txn.onlyReads() {
		c.r.unknown++
	}
}

// Abort leaves out a request that has no effect, and never will.
func (c *Call) Abort() {
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	c.aborted = true
}

// Size returns how many requests have begun, and how many writes have ended with Unknown.
func (r *Recorder) Size() (requests, unknown int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.calls), r.unknown
}

// History returns the transactions that were not aborted.
func (r *Recorder) History() []Txn {
	r.mu.Lock()
	defer r.mu.Unlock()
	history := make([]Txn, 0, len(r.calls))
	for _, c := range r.calls {
		if !c.aborted {
			history = append(history, c.txn)
		}
	}
	return history
}
