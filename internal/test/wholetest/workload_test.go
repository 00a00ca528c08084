//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/txn/serial"
)

// workers is the number of clients that send requests. Each has a host of its own.
const workers = 6

// worker is one client.
type worker struct {
	*client.Client
	id  int
	rng *rand.Rand
}

// part is one kind of requests with its checks. Its methods may be called from any goroutine.
type part interface {
	// setUp writes what step needs. It may be repeated after an error.
	setUp(ctx context.Context, c *worker) error
	// step sends some requests, and records or checks their results.
	step(ctx context.Context, c *worker)
	// readAll reads everything that the part has written, after the last step. It may be repeated after an error.
	readAll(ctx context.Context, c *worker) error
	// sawSnapshot takes all keys as they were at some time between began and end.
	sawSnapshot(values map[string][]byte, began, end time.Duration)
	// check judges the history.
	check()
}

// workload is what the clients do.
type workload struct {
	w       *world
	parts   []part
	bank    *bank // one of them
	watcher *watcher
	copies  *copies
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (w *world) newWorker(id int) *worker {
	rng := rand.New(rand.NewPCG(w.shape.seed, uint64(1000+id)))
	var cfg client.Config
	for _, i := range rng.Perm(w.maxNodes()) {
		if i < w.shape.nodes {
			cfg.Nodes = append(cfg.Nodes, nodeIP(i+1).String()+":8080")
		}
	}
	// A client that only watches learns of no new nodes while its stream lasts, and all that it knows may be lost meanwhile.
	for i := w.shape.nodes; id > workers && i < w.maxNodes(); i++ {
		cfg.Nodes = append(cfg.Nodes, nodeIP(i+1).String()+":8080")
	}
	c := &worker{id: id, rng: rng}
	cfg.Direct = c.direct()
	c.Client = w.newClient(w.net.Host(clientIP(id)), cfg)
	return c
}

// direct reports whether the client sends all requests to one node, also for partitions that it does not lead.
func (c *worker) direct() bool { return c.id%2 == 0 && c.id <= workers }

func (w *world) startWorkload() *workload {
	r, b := newRegisters(w.trace, w.shape.largestValue), &bank{trace: w.trace}
	l := &workload{w: w, bank: b, parts: []part{
		r, newLists(w.trace), b, &locks{trace: w.trace}, &archive{w.trace},
		newReceipts(w.trace, w.shape), newRanges(w.trace, w.shape), w.newRedisClients(r, b),
	}}
	first := w.newWorker(workers + 1)
	for _, p := range l.parts {
		if err := w.await(func() error { return p.setUp(w.within(patience), first) }); err != nil {
			w.fail("set up %T: %v", p, err)
		}
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	l.cancel = cancel
	l.watcher = startWatcher(w.t.Context(), w.trace, w.shape, first)
	l.copies = startCopies(w.t.Context(), w.trace, w.shape, first)
	for id := 1; id <= workers; id++ {
		c := w.newWorker(id)
		l.running.Go(func() { l.work(ctx, c, 0, 0, 0, 0, 1, 1, 1, 2, 2, 3, 4, 5) })
		// Ranges have a goroutine of their own, so that a request which waits for one does not keep the client from the other parts.
		second := &worker{c.Client, id, rand.New(rand.NewPCG(w.shape.seed, uint64(2000+id)))}
		l.running.Go(func() { l.work(ctx, second, 6) })
	}
	for id := 1; id <= redisWorkers; id++ {
		c := &worker{id: 200 + id, rng: rand.New(rand.NewPCG(w.shape.seed, uint64(3000+id)))}
		l.running.Go(func() { l.work(ctx, c, 7) })
	}
	return l
}

// work sends requests of the parts with these numbers until ctx ends. All workers are busy in the same short bursts, so that few requests
// still meet each other.
func (l *workload) work(ctx context.Context, c *worker, parts ...int) {
	s := l.w.shape
	for {
		pause := between(c.rng, 0, 2*s.pause)
		if c.rng.IntN(3) > 0 {
			pause = s.pause - l.w.now()%s.pause + between(c.rng, 0, 4*s.latency+s.fsync)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		p := l.parts[pick(c.rng, parts...)]
		limit := pick(c.rng, between(c.rng, 0, 8*s.latency+2*s.fsync), time.Second, 3*time.Second, 3*time.Second, 3*time.Second, 20*time.Second)
		step, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
		p.step(step, c)
		cancel()
	}
}

// stop waits for the last requests.
func (l *workload) stop() {
	l.cancel()
	l.running.Wait()
	l.copies.endWrites()
	l.watcher.endWrites()
}

// readEverything reads all data once more. That must succeed if the cluster is whole.
func (l *workload) readEverything(whole bool) {
	w := l.w
	for i, n := range w.sample(w.filter((*node).running)) {
		c := &worker{n.admin, 100 + i, w.rng}
		for _, p := range l.parts {
			read := func() error { return p.readAll(w.within(20*time.Second), c) }
			if !whole {
				_ = read() // only wrong answers count
			} else if err := w.await(read); err != nil {
				w.fail("%T cannot be read at %v: %v", p, n, err)
			}
		}
	}
	if whole {
		if err := w.await(l.watcher.caughtUp); err != nil {
			w.fail("%v after the last write: %v", bound, err)
		}
		admin := w.filter((*node).running)[0].admin
		if err := w.await(func() error { return l.copies.caughtUp(w.within(20*time.Second), admin) }); err != nil {
			w.fail("%v after the last write: %v", bound, err)
		}
	}
}

func (l *workload) sawSnapshot(values map[string][]byte, began, end time.Duration) {
	for _, p := range l.parts {
		p.sawSnapshot(values, began, end)
	}
}

func (l *workload) stopWatches() {
	l.watcher.stopReads()
	l.copies.stopReads()
	l.watcher.reading.Wait()
	l.copies.readers.Wait()
}

func (l *workload) check() {
	l.stopWatches()
	l.watcher.check()
	l.copies.check()
	for _, p := range l.parts {
		l.w.beats.Add(1)
		p.check()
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
func (t *trace) request(c *worker, kind string, began time.Duration, err error, format string, args ...any) string {
	result := "ok"
	if err != nil {
		result = "failed"
		if errors.Is(err, client.ErrUnknownOutcome) {
			result = "unknown"
		}
	}
	t.add("requests: "+kind+", "+result, 1)
	for _, wrong := range []error{client.ErrInvalid, client.ErrUnauthorized, client.ErrForbidden, client.ErrKeyReused, client.ErrTooLarge} {
		if errors.Is(err, wrong) {
			t.fail("a valid request is refused: %v", err)
		}
	}
	return t.line("c%d since %.4f %s %s: %v", c.id, began.Seconds(), kind, fmt.Sprintf(format, args...), err)
}
