package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
)

// The workload expire measures the same load twice: first as a baseline, and then while many other keys expire.
const (
	// expireBatch is how many keys one transaction writes. All of them are in one partition.
	expireBatch = 250
	// loadPerKey and loadRest estimate the time for writing a key, and for the steps after that. The keys' deadlines
	// are fixed before they are written.
	loadPerKey = 50 * time.Microsecond
	loadRest   = 10 * time.Second
	// lateSamples is how many keys are polled around their deadlines, and latePoll the interval.
	lateSamples = 1000
	latePoll    = 20 * time.Millisecond
	// earlyBy is how long before its deadline a polled key must still exist.
	earlyBy = 50 * time.Millisecond
	// reclaimedWithin is how long after the last deadline all expired keys must be deleted from disk.
	reclaimedWithin = 2 * time.Minute
)

// expiry is a run of the workload expire.
type expiry struct {
	load *load

	keys  int           // that expire
	over  time.Duration // from the first deadline to the last
	first time.Time     // first deadline

	mu    sync.Mutex // guards what follows
	late  opStats
	early int
}

// errSlowLoad is returned if the keys could not be written in time before the first deadline.
var errSlowLoad = errors.New("writing the keys took too long: they would expire too early")

// due returns the deadline of key i.
func (e *expiry) due(i int) time.Time {
	return e.first.Add(time.Duration(float64(e.over) * float64(i) / float64(e.keys)))
}

func (e *expiry) batches() int { return max(1, e.keys/expireBatch) }

// key returns the name of key i. The keys of a batch share a partition, and their deadlines are spread over the whole
// time.
func (e *expiry) key(i int) string {
	return "bench-ttl/{" + strconv.Itoa(i%e.batches()) + "}/" + eightDigits(i)
}

// runExpiry writes the keys, and measures the load without and with expiring keys.
func (l *load) runExpiry(ctx context.Context) (*Result, error) {
	keys := l.cfg.Expiring
	e := &expiry{load: l, keys: keys, over: l.cfg.Duration, late: newOpStats()}
	r := &ExpiryResult{Keys: keys}
	if err := r.addStorageSample(ctx, e, "before"); err != nil {
		return nil, err
	}
	began := time.Now()
	baseline := began.Add(time.Duration(keys)*loadPerKey + loadRest)
	e.first = baseline.Add(2*l.cfg.Warmup + l.cfg.Duration + time.Second)
	if err := l.fill(ctx, "loading keys that will expire", fillers, e.batches(), newText, e.fillBatch); err != nil {
		return nil, err
	}
	r.LoadSeconds = time.Since(began).Seconds()
	if time.Until(baseline) < 0 {
		return nil, fmt.Errorf("%d keys in %.0f s: %w", keys, r.LoadSeconds, errSlowLoad)
	}
	if !routine.Sleep(ctx, time.Until(baseline)) {
		return nil, context.Cause(ctx)
	}
	if err := r.addStorageSample(ctx, e, "loaded"); err != nil {
		return nil, err
	}
	return e.measure(ctx, r)
}

// measure runs the load without expiring keys, then while keys expire, and waits until all have expired.
func (e *expiry) measure(ctx context.Context, r *ExpiryResult) (*Result, error) {
	baseline, err := e.load.run(ctx)
	if err != nil {
		return nil, err
	}
	r.CalmOpsPerSec, r.CalmGet, r.CalmPut = baseline.OpsPerSec, baseline.Get, baseline.Put
	var sampling sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer sampling.Wait()
	defer cancel()
	for n := range min(lateSamples, e.keys) {
		i := (e.keys - 1) * n / max(1, min(lateSamples, e.keys)-1)
		sampling.Go(func() { e.sample(ctx, i) })
	}
	e.load.cfg.Warmup = time.Until(e.first)
	result, err := e.load.run(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.addStorageSample(ctx, e, "measured"); err != nil {
		return nil, err
	}
	if err := e.awaitExpiry(ctx, r); err != nil {
		return nil, err
	}
	sampling.Wait()
	result.Expiry, result.printMore = r, r.print
	r.Samples, r.Early, r.Late = int(e.late.latency.TotalCount()), e.early, e.late.result()
	r.compare(result, baseline)
	return result, nil
}

func (e *expiry) fillBatch(ctx context.Context, c *client.Client, b int, value []byte) error {
	txn := client.NewTxn()
	for i := b; i < e.keys; i += e.batches() {
		left := time.Until(e.due(i)).Truncate(time.Millisecond)
		if left <= 0 {
			return errSlowLoad
		}
		txn.Put(e.key(i), value, client.TTL(left))
		e.load.finished.Add(1)
	}
	_, err := c.Transact(ctx, txn)
	return err
}

// sample polls key i around its deadline.
func (e *expiry) sample(ctx context.Context, i int) {
	c := e.load.clients[i%len(e.load.clients)]
	key, due := e.key(i), e.due(i).Add(-time.Millisecond) // -1 ms, because the TTL was truncated to milliseconds
	if !routine.Sleep(ctx, time.Until(due)-earlyBy) {
		return
	}
	if _, err := c.Get(ctx, key); errors.Is(err, client.ErrNotFound) && time.Now().Before(due) {
		e.mu.Lock()
		e.early++
		e.mu.Unlock()
		return
	}
	for routine.Sleep(ctx, max(latePoll, time.Until(due))) {
		if _, err := c.Get(ctx, key); errors.Is(err, client.ErrNotFound) {
			e.mu.Lock()
			e.late.record(time.Since(due), nil)
			e.mu.Unlock()
			return
		}
	}
}

// awaitExpiry waits until all keys have expired and are deleted from disk.
func (e *expiry) awaitExpiry(ctx context.Context, r *ExpiryResult) error {
	for began := time.Now(); ; {
		now, err := readStorage(ctx, &e.load.cfg)
		if err != nil {
			return err
		}
		if now.Expired-r.Space[0].Expired >= int64(e.keys) && now.Unpurged == 0 {
			r.GoneSeconds = max(0, time.Since(e.due(e.keys-1)).Seconds())
			now.When = "gone"
			r.Space = append(r.Space, now)
			return nil
		}
		if time.Since(began) > reclaimedWithin {
			return fmt.Errorf("%d of %d keys have expired, and %d are still on disk",
				now.Expired-r.Space[0].Expired, e.keys, now.Unpurged)
		}
		if !routine.Sleep(ctx, latePoll) {
			return context.Cause(ctx)
		}
	}
}

// addStorageSample records the state of the cluster's storage.
func (r *ExpiryResult) addStorageSample(ctx context.Context, e *expiry, when string) error {
	s, err := readStorage(ctx, &e.load.cfg)
	s.When = when
	r.Space = append(r.Space, s)
	return err
}

// checkExpiring validates the flags for the workload expire.
func (c *Config) checkExpiring() error {
	const most = 10_000_000
	if c.Expiring < 1 || c.Expiring > most {
		return fmt.Errorf("--expiring %d: want 1 to %d", c.Expiring, most)
	}
	if c.Count > 0 {
		return errors.New("--count does not apply to the workload expire: give --duration")
	}
	if c.Duration > api.MaxTTL/2 {
		return errors.New("--duration is longer than half of the highest TTL")
	}
	return nil
}
