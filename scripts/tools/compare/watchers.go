package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// watchRate is how many puts a second the watchers see.
const watchRate = 10

// watchers shows what many watchers of one prefix cost. An operation is a change that reached one watcher; its latency counts from the start
// of the put.
func watchers(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "10 puts a second", columns: []column{perSecond, nodesCPU, p50, p99, longest, memory}}
	for _, n := range []int{20, 200, 2000} {
		err := cfg.eachRound(ctx, localNodes, func(ctx context.Context, c *cluster) error {
			r, _, err := watch(ctx, c, n, watchRate, cfg.duration)
			if err == nil {
				t.add(fmt.Sprintf("%d watchers", n), c.system, r)
			}
			return err
		})
		if err != nil {
			return t, err
		}
	}
	return t, nil
}

// watch runs n watchers, each with a connection to one node, beside rate puts a second. It measures the events and the puts.
func watch(ctx context.Context, c *cluster, n, rate int, duration time.Duration) (events, puts *result, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var (
		wg, ready sync.WaitGroup
		began     atomic.Pointer[time.Time]
		workers   = make([]*worker, n)
	)
	defer wg.Wait()
	defer cancel(nil)
	for i := range workers {
		s, err := c.system.open(c.addrs()[i%len(c.nodes) : i%len(c.nodes)+1])
		if err != nil {
			return nil, nil, err
		}
		defer s.close()
		w := &worker{store: s}
		workers[i] = w
		ready.Add(1)
		wg.Go(func() {
			if err := s.watch(ctx, "bench/", ready.Done, func(value []byte) { w.seen(value, began.Load()) }); err != nil {
				cancel(err)
			}
		})
	}
	if err := waitFor(ctx, &ready); err != nil {
		return nil, nil, err
	}
	say(fmt.Sprintf("%d watchers are ready", n))
	writer := &worker{store: workers[0].store}
	wg.Go(func() { writer.putRegularly(ctx, cancel, rate, &began) })
	l := load{warmup: warmup, duration: duration}
	events, err = l.measure(ctx, c, &began)
	if err != nil {
		return nil, nil, err
	}
	cancel(nil)
	wg.Wait()
	puts = new(*events)
	return events, puts, errors.Join(events.gather(workers), puts.gather([]*worker{writer}))
}

// waitFor waits for wg or the end of ctx.
func waitFor(ctx context.Context, wg *sync.WaitGroup) error {
	done := make(chan struct{})
	go func() {
		wg.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// putRegularly writes keys whose values are the present time.
func (w *worker) putRegularly(ctx context.Context, cancel context.CancelCauseFunc, rate int, began *atomic.Pointer[time.Time]) {
	ticker := time.NewTicker(time.Second / time.Duration(rate))
	defer ticker.Stop()
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		now := strconv.AppendInt(nil, time.Now().UnixMicro(), 10)
		if err := w.store.put(ctx, keyName(i), now); err != nil {
			cancel(err) // without effect if ctx has ended
			return
		}
		w.seen(now, began.Load())
	}
}

// seen records a change whose value is the time of its put.
func (w *worker) seen(value []byte, began *time.Time) {
	if began == nil {
		return
	}
	sent, _ := strconv.ParseInt(string(value), 10, 64)
	now := time.Now()
	w.done = append(w.done, operation{uint32(now.Sub(*began).Microseconds()), uint32(now.UnixMicro() - sent)})
}
