package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/serial"
)

// Names of counts in the trace.
const (
	CountMany        = "operations of GetMany and PutMany"
	CountVolleys     = "volleys of transactions"
	CountRedisWrites = "writes acknowledged at the Redis port"
	CountOrders      = "orders acknowledged in crowds"
	CountReplayed    = "entries of journals that were replayed"
	CountTrims       = "trims of journals"
	CountCarts       = "carts with an entry for each of 60 sellers"
	CountExpiring    = "appends with a TTL"
	CountDecided     = "histories of ranges, in order"
	CountUndecided   = "histories of ranges, undecided"
	countEvents      = "events of watches"
	countChanges     = "changes of copies after ready"

	CountRequiredRecords   = "records that queries had to return"
	CountReplayedInBackups = "entries of journals that were replayed in backups and restore points"
)

// succeeded is the name of the count of the successful requests of a kind.
func succeeded(kind string) string { return "requests: " + kind + ", ok" }

// run is what the parts of a workload share.
type run struct {
	Config
	ctx context.Context // ends with the workload
}

// idempotencyKey returns a key that a workload with another seed does not use. The cluster remembers it longer than the keys that it wrote.
func (r *run) idempotencyKey(name string) string { return fmt.Sprint(r.Seed, "/", name) }

// worker is a client in the hands of one goroutine.
type worker struct {
	*client.Client // nil for a client of the Redis port
	id             int
	direct         bool // sends all requests to one node, also for partitions that it does not lead
	onlyVolleys    bool // it sends a volley of transactions whenever a step can be one
	rng            *rand.Rand
}

func (r *run) stream(n int) *rand.Rand { return rand.New(rand.NewPCG(r.Seed, uint64(n))) }

func (r *run) connect(id int) *worker {
	c := &worker{id: id, direct: id%2 == 0 && id <= r.Clients, rng: r.stream(1000 + id)}
	c.Client = r.Connect(id, c.direct, c.rng)
	return c
}

// fork returns the same client for another goroutine.
func (c *worker) fork() *worker {
	other := *c
	other.rng = rand.New(rand.NewPCG(c.rng.Uint64(), 0))
	return &other
}

// drawVolley reports whether a step is a volley of transactions.
func (c *worker) drawVolley() bool { return c.onlyVolleys || !c.direct && c.rng.IntN(5) == 0 }

// together sends a volley of n transactions at one time.
func (r *run) together(c *worker, n int, send func(c *worker, i int)) {
	r.Add(CountVolleys, 1)
	var calls sync.WaitGroup
	for i := range n {
		caller := c.fork()
		calls.Go(func() { send(caller, i) })
	}
	calls.Wait()
}

// exempt returns c for the record of a request that may fail in a strict run.
func (c *worker) exempt() *worker { return &worker{id: c.id} }

// longLimit is longer than all attempts of the SDK and the timeouts of the nodes.
const longLimit = 2 * time.Minute

// limit returns the time that a request gets: d, unless no request may fail.
func (r *run) limit(d time.Duration) time.Duration {
	if r.Strict {
		return longLimit
	}
	return d
}

// shortLimit draws a time that ends during a request, so that its outcome is unknown.
func (r *run) shortLimit(rng *rand.Rand) time.Duration {
	return between(rng, time.Microsecond, time.Microsecond+8*r.Latency+2*r.Fsync)
}

// try makes one attempt at something that a healthy cluster must do. In real time its duration depends on the machine.
func (r *run) try(do func(context.Context) error) error {
	r.Beats.Add(1)
	limit := 20 * time.Second
	if r.RealTime {
		limit = longLimit
	}
	ctx, cancel := context.WithTimeout(r.ctx, limit)
	defer cancel()
	return do(ctx)
}

// must repeats do until it succeeds. Otherwise the run fails.
func (r *run) must(what string, do func(context.Context) error) {
	if err := r.Await(func() error { return r.try(do) }); err != nil {
		r.Fail("%s: %v", what, err)
	}
}

// outcomeOf is what the error of a write promises.
func outcomeOf(err error) serial.Outcome {
	switch {
	case err == nil:
		return serial.Committed
	case errors.Is(err, client.ErrUnknownOutcome), errors.Is(err, client.ErrInFlight):
		return serial.Unknown
	default:
		return serial.Aborted
	}
}

// request records a request that has ended, and returns its line of the history.
func (r *run) request(c *worker, kind string, began time.Duration, err error, format string, args ...any) string {
	line := r.Line("c%d since %.4f %s %s: %v", c.id, began.Seconds(), kind, fmt.Sprintf(format, args...), err)
	_, refused := errors.AsType[*client.TxnFailedError](err)
	switch {
	case err == nil:
		r.Add(succeeded(kind), 1)
	case refused, errors.Is(err, client.ErrConditionFailed):
		r.Add("requests: "+kind+", false condition", 1)
	case errors.Is(err, client.ErrUnknownOutcome):
		r.Add("requests: "+kind+", unknown", 1)
		r.forbid(c, kind, err)
	default:
		r.Add("requests: "+kind+", failed", 1)
		r.forbid(c, kind, err)
	}
	for _, wrong := range []error{client.ErrInvalid, client.ErrUnauthorized, client.ErrForbidden, client.ErrKeyReused, client.ErrTooLarge} {
		if errors.Is(err, wrong) {
			r.Fail("a valid request is refused: %v", err)
		}
	}
	return line
}

// forbid fails a strict run for a failed request. The Redis clients are exempt: they repeat nothing, and know no other node.
func (r *run) forbid(c *worker, kind string, err error) {
	if r.Strict && c.Client != nil && r.ctx.Err() == nil {
		r.Fail("no request may fail, but this %s has: %v", kind, err)
	}
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func between(rng *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(rng.Int64N(int64(most-least)+1))
}

// sleep waits for d, and reports whether ctx goes on.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
