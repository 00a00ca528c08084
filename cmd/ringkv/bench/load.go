package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/routine"
)

// phase is the phase of a load.
type phase int32

const (
	warming phase = iota
	measuring
	done
)

// load is a closed loop: each worker sends its next request when it has the response to the last one.
type load struct {
	cfg      Config
	workload *workload
	keys     *keySet
	clients  []*client.Client // worker i uses clients[i%len(clients)]

	phase        atomic.Int32
	released     sync.Map      // lock name to *atomic.Int64: time of the last release in Unix nanoseconds
	finished     atomic.Int64  // successful requests since the start
	failed       atomic.Int64  // failed requests since the start
	sampled      *atomic.Int64 // the sampler's count of operations
	measured     atomic.Int64  // requests that ended within the measured time
	ended        chan struct{} // if set, the measured time lasts until it is closed
	countReached chan struct{} // closed when measured reaches Config.Count
	issued       atomic.Int64  // requests that were started under Config.Rate
	began        time.Time
	seconds      atomic.Pointer[secondsTracker] // of the measured time
}

// fillers is how many goroutines write batches of keys at most.
const fillers = 16

// fill calls write for the numbers below n, from so many goroutines. Each has a client, and a value of its own from newValue. The first
// error ends all.
func (l *load) fill(ctx context.Context, what string, goroutines, n int, newValue func(size int) []byte,
	write func(ctx context.Context, c *client.Client, i int, value []byte) error,
) error {
	defer l.finished.Store(0)
	defer l.showProgress(ctx, what)()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var (
		next atomic.Int64
		wg   sync.WaitGroup
	)
	for g := range min(goroutines, l.cfg.Clients) {
		wg.Go(func() {
			c, value := l.clients[g%len(l.clients)], newValue(l.cfg.ValueBytes)
			for i := int(next.Add(1) - 1); i < n && ctx.Err() == nil; i = int(next.Add(1) - 1) {
				if err := write(ctx, c, i, value); err != nil {
					cancel(err)
				}
			}
		})
	}
	if wg.Wait(); ctx.Err() != nil {
		return fmt.Errorf("load keys: %w", context.Cause(ctx))
	}
	return nil
}

// fillKey writes the keys with number k.
func (l *load) fillKey(ctx context.Context, c *client.Client, k int, value []byte) error {
	for _, key := range l.workload.names(l.keys, k) {
		if _, err := c.Put(ctx, key, value); err != nil {
			return err
		}
		l.finished.Add(1)
	}
	return nil
}

// run warms up, measures, and returns the result.
func (l *load) run(ctx context.Context) (*Result, error) {
	l.began, l.countReached = time.Now(), make(chan struct{})
	l.issued.Store(0)
	l.phase.Store(int32(warming))
	workers := make([]*worker, l.cfg.Clients)
	var wg sync.WaitGroup
	for i := range workers {
		workers[i] = newWorker(l, i)
		wg.Go(func() { workers[i].loop(ctx) })
	}
	stop := l.showProgress(ctx, l.workload.name)
	result, err := l.runPhases(ctx)
	l.phase.Store(int32(done))
	wg.Wait()
	stop()
	if err != nil {
		return nil, err
	}
	result.gather(l, workers)
	return result, nil
}

// runPhases switches between the phases, and reads the usage of the servers at the start and end of the measured
// time.
func (l *load) runPhases(ctx context.Context) (*Result, error) {
	if !routine.Sleep(ctx, l.cfg.Warmup) {
		return nil, context.Cause(ctx)
	}
	before, err := process.ReadUsages(l.cfg.PIDs)
	if err != nil {
		return nil, err
	}
	self := process.OwnCPU()
	began := time.Now()
	l.seconds.Store(newSecondsTracker(began))
	l.phase.Store(int32(measuring))
	if !l.awaitEnd(ctx) {
		return nil, context.Cause(ctx)
	}
	l.phase.Store(int32(done))
	result := &Result{elapsed: time.Since(began), ownCPU: process.OwnCPU() - self, WorstSeconds: l.seconds.Load().end(time.Now())}
	after, err := process.ReadUsages(l.cfg.PIDs)
	if err != nil {
		return nil, err
	}
	result.Servers = usageBetween(before, after)
	return result, nil
}

// awaitEnd waits for the end of the measured time. It reports false if ctx ends first.
func (l *load) awaitEnd(ctx context.Context) bool {
	if l.ended != nil {
		<-l.ended
		return ctx.Err() == nil
	}
	if l.cfg.Count == 0 {
		return routine.Sleep(ctx, l.cfg.Duration)
	}
	select {
	case <-l.countReached:
		return true
	case <-ctx.Done():
		return false
	}
}

// worker is one client of a load with its measurements. One goroutine owns it until the load has ended.
type worker struct {
	load   *load
	client *client.Client
	keys   *keySet
	opts   []client.TxnOption
	rand   *rand.Rand
	value  []byte
	text   []byte // for the new keys of orders

	gets, puts       opStats
	txns             opStats // whole transactions
	reads, commits   opStats // parts of transactions
	locks, handOvers opStats // locks acquired and released; time from a release to the next holder
	conflicts        int64   // number of retries of transactions
}

func newWorker(l *load, i int) *worker {
	return &worker{
		load: l, client: l.clients[i%len(l.clients)], keys: l.keys, opts: l.cfg.TxnOptions, value: l.workload.value(l.cfg.ValueBytes),
		text: newText(l.cfg.ValueBytes),
		rand: rand.New(rand.NewPCG(uint64(i), 0)), gets: newOpStats(), puts: newOpStats(),
		txns: newOpStats(), reads: newOpStats(), commits: newOpStats(), locks: newOpStats(), handOvers: newOpStats(),
	}
}

// loop sends requests until the load or ctx ends. It measures those that lie entirely within the measured time.
func (w *worker) loop(ctx context.Context) {
	for ctx.Err() == nil {
		if !w.load.awaitTurn(ctx) {
			return
		}
		before := phase(w.load.phase.Load())
		if before == done {
			return
		}
		began := time.Now()
		stats, err := w.load.workload.step(w, ctx)
		took := time.Since(began)
		if err != nil {
			w.load.failed.Add(1)
		} else {
			w.load.finished.Add(1)
			w.load.sampled.Add(1)
		}
		if before == measuring && phase(w.load.phase.Load()) == measuring {
			stats.record(took, err)
			if err == nil {
				w.load.seconds.Load().record(began.Add(took), took)
			}
			if w.load.measured.Add(1) == w.load.cfg.Count {
				close(w.load.countReached)
			}
		}
	}
}

// awaitTurn waits until the next request is due under Config.Rate. Late requests are followed by others without a
// pause. It reports false if ctx has ended.
func (l *load) awaitTurn(ctx context.Context) bool {
	if l.cfg.Rate == 0 {
		return true
	}
	turn := l.began.Add(time.Duration(l.issued.Add(1)) * time.Second / time.Duration(l.cfg.Rate))
	return routine.Sleep(ctx, max(0, time.Until(turn)))
}

// showProgress prints the progress every second until stop is called.
func (l *load) showProgress(ctx context.Context, what string) (stop func()) {
	return routine.Start(ctx, func(ctx context.Context) {
		began, last := time.Now(), l.finished.Load()
		for now := range routine.Ticks(ctx, time.Second) {
			total := l.finished.Load()
			l.cfg.Progress(fmt.Sprintf("%s  %2.0f s  %d operations/s  %d in all  %d failed",
				what, now.Sub(began).Seconds(), total-last, total, l.failed.Load()))
			last = total
		}
		l.cfg.Progress("")
	})
}
