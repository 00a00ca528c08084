package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
)

// load is a closed loop: each client sends its next request when it has the response to the last one.
type load struct {
	clients    int
	keys       int
	name       func(i int) string // of the keys that fill writes; default keyName
	filler     []byte             // the value that fill writes; default: random ones
	valueBytes int
	warmup     time.Duration
	duration   time.Duration // measured after the warm-up
	step       step
	pause      time.Duration // of a client after each operation
	countsWork bool          // the result has the work of floods
	noMemory   bool          // is not sampled: the metrics of 1,024 partitions cost as much as hundreds of requests
	counted    bool          // the result has counts
}

// step is the operation that all clients repeat.
type step func(ctx context.Context, w *worker) error

func put(ctx context.Context, w *worker) error { return w.store.put(ctx, w.key(), w.value()) }
func get(ctx context.Context, w *worker) error { return w.store.get(ctx, w.key()) }

func getOrPut(ctx context.Context, w *worker) error {
	if w.rand.Uint32()&1 == 0 {
		return get(ctx, w)
	}
	return put(ctx, w)
}

// swap reads two keys and writes both if they are unchanged.
func swap(ctx context.Context, w *worker) error {
	one, other := w.key(), w.key()
	for one == other {
		other = w.key()
	}
	return w.store.swap(ctx, one, other, w.value())
}

// worker is one client.
type worker struct {
	load  *load
	index int
	store store
	rand  *rand.Rand
	text  []byte // values are parts of it

	answer bytes.Buffer // is reused by steps that read long answers

	done     []operation
	failed   int
	err      error // the first failure
	outcomes outcomes
}

// operation is a successful operation that ended within the measured time.
type operation struct {
	ended uint32 // microseconds since the start of the measured time
	took  uint32 // microseconds
}

func keyName(i int) string { return fmt.Sprintf("bench/k-%08d", i) }

func (w *worker) key() string { return keyName(w.rand.IntN(w.load.keys)) }

// value returns another value each time, so that no store can compress equal ones.
func (w *worker) value() []byte { return valueFrom(w.text, w.load.valueBytes, w.rand) }

func valueFrom(text []byte, size int, r *rand.Rand) []byte {
	at := r.IntN(len(text) - size)
	return text[at : at+size]
}

// newText returns random letters and digits for values of up to size bytes.
func newText(size int) []byte {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	text := make([]byte, size+1<<20)
	for i := range text {
		text[i] = letters[rand.IntN(len(letters))]
	}
	return text
}

// fill writes the keys from first to l.keys.
func (l *load) fill(ctx context.Context, s store, first int) error {
	const (
		chunk   = 1 << 14 // keys that are split into batches together
		writers = 64
	)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	batches := make(chan []string)
	text := newText(l.valueBytes)
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(rand.Uint64(), 0))
			value := func() []byte {
				if l.filler != nil {
					return l.filler
				}
				return valueFrom(text, l.valueBytes, r)
			}
			for keys := range batches {
				if err := persist(ctx, func() error { return s.putAll(ctx, keys, value) }); err != nil {
					cancel(err)
				}
			}
		})
	}
	name := l.name
	if name == nil {
		name = keyName
	}
	for ; first < l.keys && ctx.Err() == nil; first += chunk {
		var keys []string
		for i := first; i < min(l.keys, first+chunk); i++ {
			keys = append(keys, name(i))
		}
		for _, batch := range s.group(keys) {
			if len(batch) > 0 {
				batches <- batch
			}
		}
	}
	close(batches)
	wg.Wait()
	return context.Cause(ctx)
}

// persist calls write, which loads keys, until it succeeds. A busy machine can delay a node until its cluster elects another leader.
func persist(ctx context.Context, write func() error) error {
	const (
		attempts = 10
		pause    = time.Second
	)
	var err error
	for range attempts {
		if err = write(); err == nil {
			return nil
		}
		if !sleep(ctx, pause) {
			return context.Cause(ctx)
		}
	}
	return fmt.Errorf("load keys: %w", err)
}

// run measures the load on c. Client i uses stores[i%len(stores)].
func (l *load) run(ctx context.Context, c *cluster, stores []store) (*result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		began atomic.Pointer[time.Time] // start of the measured time
		ended atomic.Bool
		wg    sync.WaitGroup
	)
	text := newText(l.valueBytes)
	workers := make([]*worker, l.clients)
	for i := range workers {
		w := &worker{load: l, index: i, store: stores[i%len(stores)], rand: rand.New(rand.NewPCG(uint64(i), rand.Uint64())), text: text}
		workers[i] = w
		wg.Go(func() { w.loop(ctx, &began, &ended) })
	}
	r, err := l.measure(ctx, c, &began)
	ended.Store(true)
	if err != nil {
		cancel()
	}
	wg.Wait()
	if err != nil {
		return nil, err
	}
	return r, r.gather(workers)
}

func (w *worker) loop(ctx context.Context, began *atomic.Pointer[time.Time], ended *atomic.Bool) {
	for ctx.Err() == nil && !ended.Load() {
		start := time.Now()
		err := w.load.step(ctx, w)
		now := time.Now()
		w.outcomes.count(err)
		from := began.Load()
		switch {
		case from == nil || ended.Load():
		case err != nil:
			w.failed++
			w.err = cmp.Or(w.err, err)
		default:
			w.done = append(w.done, operation{uint32(now.Sub(*from).Microseconds()), uint32(now.Sub(start).Microseconds())})
		}
		time.Sleep(w.load.pause)
	}
}

// measure waits for the warm-up and the measured time, and reads what the nodes use.
func (l *load) measure(ctx context.Context, c *cluster, began *atomic.Pointer[time.Time]) (*result, error) {
	if l.clients > 0 {
		defer c.startBystander(ctx)()
	}
	if !sleep(ctx, l.warmup) {
		return nil, context.Cause(ctx)
	}
	counted, err := l.counts(ctx, c)
	if err != nil {
		return nil, err
	}
	work, err := l.floodWork(ctx, c)
	if err != nil {
		return nil, err
	}
	servers, err := c.cpu()
	if err != nil {
		return nil, err
	}
	client, now := process.OwnCPU(), time.Now()
	began.Store(&now)
	defer c.profile(ctx, l.duration)()
	r := &result{valueBytes: l.valueBytes}
	for time.Since(now) < l.duration {
		if !sleep(ctx, min(time.Second, l.duration-time.Since(now))) {
			return nil, context.Cause(ctx)
		}
		if l.noMemory {
			continue
		}
		if err := r.sampleMemory(ctx, c); err != nil {
			return nil, err
		}
	}
	r.elapsed, r.clientCPU = time.Since(now), process.OwnCPU()-client
	after, err := c.cpu()
	if err != nil {
		return nil, err
	}
	r.serverCPU, r.busiestCPU = after.since(servers)
	if r.shared.work, err = l.floodWork(ctx, c); err != nil {
		return nil, err
	}
	r.shared.work = (r.shared.work - work) / r.elapsed.Seconds()
	r.counts, err = l.counts(ctx, c)
	r.counts.subtract(counted)
	return r, err
}

// result is what a load measured.
type result struct {
	elapsed              time.Duration
	clientCPU, serverCPU time.Duration // the latter of all nodes
	busiestCPU           time.Duration // of the node that has used the most
	memory, heap         int64         // highest of any node, bytes; memory is without mapped files
	disk, engine         int64         // of the fullest node, bytes, with and without logs; only if the table has it
	restart              time.Duration // of a node; only if the table has it
	valueBytes           int
	counts               counts  // only if the load is counted
	baseline             *result // with which it is compared; only if the table has one
	outage               outage  // only if the table has it
	shared               shared  // only if the table has it
	reports              *result // of the totals beside the load; only if the table has them
	bulk                 *result // of bulk work, whose operations are records; only if the row has some
	lostRaces            int     // of claims; only if the table has them
	outcomes             outcomes

	ops, failed        int
	err                error // the first failure
	p50, p90, p99, max time.Duration
	slowestSecond      int           // operations that ended in it
	worstSecond        time.Duration // highest p99 of a second
}

var errNoSuccess = errors.New("no operation succeeded")

// gather adds the operations of all workers.
func (r *result) gather(workers []*worker) error {
	var (
		all     []uint32
		seconds = make([][]uint32, int(r.elapsed/time.Second))
	)
	for _, w := range workers {
		for _, op := range w.done {
			if time.Duration(op.ended)*time.Microsecond > r.elapsed {
				break // it ended while the nodes were asked for their counts
			}
			all = append(all, op.took)
			if s := int(op.ended / 1e6); s < len(seconds) {
				seconds[s] = append(seconds[s], op.took)
			}
		}
		r.failed += w.failed
		r.outcomes.add(w.outcomes)
		r.err = cmp.Or(r.err, w.err)
	}
	if len(all) == 0 {
		return errors.Join(errNoSuccess, r.err)
	}
	r.ops, r.slowestSecond = len(all), len(all)
	r.p50, r.p90, r.p99, r.max = quantile(all, 0.5), quantile(all, 0.9), quantile(all, 0.99), quantile(all, 1)
	for _, s := range seconds {
		r.slowestSecond = min(r.slowestSecond, len(s))
		r.worstSecond = max(r.worstSecond, quantile(s, 0.99))
	}
	return nil
}

// quantile returns the latency that the fraction q of all did not exceed. It sorts them.
func quantile(took []uint32, q float64) time.Duration {
	if len(took) == 0 {
		return 0
	}
	slices.Sort(took)
	at := int(q*float64(len(took))+0.5) - 1
	return time.Duration(took[min(max(at, 0), len(took)-1)]) * time.Microsecond
}

// sampleMemory raises the highest memory and heap of a node to what they are now.
func (r *result) sampleMemory(ctx context.Context, c *cluster) error {
	if c.unscraped {
		return nil
	}
	for _, n := range c.nodes {
		heap, err := n.heap(ctx)
		if err != nil {
			return err
		}
		memory, err := n.memory()
		if err != nil {
			return err
		}
		r.heap, r.memory = max(r.heap, heap), max(r.memory, memory)
	}
	return nil
}

func (r *result) perSecond() float64 { return float64(r.ops) / r.elapsed.Seconds() }

func (r *result) perOperation(cpu time.Duration) float64 {
	return float64(cpu.Microseconds()) / float64(r.ops)
}

// sleep waits for d. It reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
