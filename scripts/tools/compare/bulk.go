package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
)

// bulkRows are the names for -rows of the table bulk.
const bulkRows = "idle,beside-update,beside-import,beside-delete"

// serviceCallers is the default number of callers beside bulk work.
const serviceCallers = 16

// bulkTable shows how long bulk work takes on an idle cluster, and what it takes from a service. Each round has a new cluster.
func bulkTable(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "200,000 records", columns: bulkColumns()}
	for range cfg.rounds {
		err := cfg.withBuilds(ctx, localNodes, func(shops []shop) error {
			for _, s := range shops {
				if err := cfg.bulkRound(ctx, t, s.(ringkvShop)); err != nil {
					return fmt.Errorf("%s: %w", s.name(), err)
				}
			}
			return nil
		})
		if err != nil {
			return t, err
		}
	}
	return t, nil
}

// bulkColumns are for results of three kinds: bulk work alone has no operations, and the service alone has no bulk work.
func bulkColumns() []column {
	isIdle := func(r *result) bool { return r.ops == 0 }
	hasService := func(r *result) bool { return r.ops > 0 }
	hasBulk := func(r *result) bool { return r.bulk != nil }
	slowdown := func(r *result) float64 { return r.bulk.elapsed.Seconds() / r.baseline.elapsed.Seconds() }
	return []column{
		column{"time", func(r *result) float64 { return r.bulk.elapsed.Seconds() }, "%.1f s"}.only(isIdle),
		column{"nodes' CPU", func(r *result) float64 { return r.bulk.serverCPU.Seconds() }, "%.1f s"}.only(isIdle),
		column{"time ÷ the import's", slowdown, "%.2f"}.only(isIdle),
		column{"records/s", func(r *result) float64 { return r.bulk.perSecond() }, "%.0f"}.only(hasBulk),
		column{"calls/s", perSecond.value, "%.0f"}.only(hasService),
		keptRate.only(hasService),
		p99.only(hasService),
	}
}

func (cfg *config) bulkRound(ctx context.Context, t *table, s ringkvShop) error {
	if cfg.wants("idle") {
		if err := s.measureIdleBulk(ctx, t); err != nil {
			return err
		}
	}
	if !cfg.wants("beside-update", "beside-import", "beside-delete") {
		return nil
	}
	if _, err := s.runIdle(ctx, importShipments(shipmentPrefix)); err != nil {
		return err
	}
	for i, n := range cfg.clientCounts(serviceCallers) {
		old := fmt.Sprintf("old-%d/", i)
		if cfg.wants("beside-delete") {
			if _, err := s.runIdle(ctx, importShipments(old)); err != nil {
				return err
			}
		}
		for _, job := range []bulkJob{backfill(shipmentPrefix), importShipments(fmt.Sprintf("new-%d/", i)), deleteInParts(old)} {
			if err := cfg.measureBeside(ctx, t, s, n, job); err != nil {
				return fmt.Errorf("%s beside %d callers: %w", job.what, n, err)
			}
		}
	}
	return nil
}

func (s ringkvShop) measureIdleBulk(ctx context.Context, t *table) error {
	const prefix = "idle/"
	var imported *result
	for _, job := range []bulkJob{importShipments(prefix), backfill(prefix), deleteShipments(prefix)} {
		r, err := s.runIdle(ctx, job)
		if err != nil {
			return err
		}
		imported = cmp.Or(imported, r)
		t.add(job.what+" on an idle cluster", s, &result{bulk: r, baseline: imported})
	}
	return nil
}

// runIdle runs a job to its end, and checks it. No bystander runs meanwhile, since the job would yield to it.
func (s ringkvShop) runIdle(ctx context.Context, job bulkJob) (*result, error) {
	s.awaitIdle()
	r, err := s.runBulk(ctx, job)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", job.what, err)
	}
	if r.ops != bulkRecords {
		return nil, fmt.Errorf("%s: reports %d records, want %d", job.what, r.ops, bulkRecords)
	}
	return r, s.withClient(func(c *client.Client) error { return job.check(ctx, c) })
}

// awaitIdle waits for the end of compactions. That takes longer than the second for which a node remembers other clients.
func (s ringkvShop) awaitIdle() {
	for _, pid := range s.pids() {
		sizetest.AwaitQuiet(pid, time.Second/2)
	}
}

// runBulk runs a job with a client of its own. If the job fails, the result has the records until then.
func (s ringkvShop) runBulk(ctx context.Context, job bulkJob) (*result, error) {
	r := &result{}
	before, err := s.cpu()
	if err != nil {
		return r, err
	}
	began := time.Now()
	failure := s.withClient(func(c *client.Client) (err error) {
		r.ops, err = job.run(ctx, c)
		return err
	})
	r.elapsed = time.Since(began)
	after, err := s.cpu()
	if err != nil {
		return r, err
	}
	r.serverCPU, r.busiestCPU = after.since(before)
	return r, failure
}

// measureBeside measures n callers alone and then beside a job, if -rows has it. The job runs from the end of their warm-up to the end of
// the measurement.
func (cfg *config) measureBeside(ctx context.Context, t *table, s ringkvShop, n int, job bulkJob) error {
	if !cfg.wants(job.row) {
		return nil
	}
	s.awaitIdle()
	l := cfg.turn(n)
	alone, err := cfg.runSDK(ctx, s.cluster, l, 1, serveShipments)
	if err != nil || alone.ops == 0 {
		return cmp.Or(err, errNoSuccess)
	}
	alone.baseline = alone
	t.add(fmt.Sprintf("%d callers alone", n), s, alone)

	var (
		running sync.WaitGroup
		bulk    *result
		bulkErr error
	)
	wanted, stop := context.WithCancel(ctx)
	running.Go(func() {
		sleep(wanted, l.warmup)
		bulk, bulkErr = s.runBulk(wanted, job)
		if wanted.Err() != nil {
			bulkErr = nil
		} else if bulkErr == nil {
			bulkErr = errors.New("the job has ended before the measurement: lower --seconds")
		}
	})
	beside, err := cfg.runSDK(ctx, s.cluster, l, 1, serveShipments)
	stop()
	running.Wait()
	if err != nil || bulkErr != nil || beside.ops == 0 {
		return cmp.Or(err, bulkErr, errNoSuccess)
	}
	beside.baseline = alone
	beside.bulk = bulk
	t.add(fmt.Sprintf("%d callers beside the %s", n, job.what), s, beside)
	return nil
}

// serveShipments is one call of the service. Half of the calls read a shipment, and the others move a gram between two.
func serveShipments(ctx context.Context, w *worker) error {
	if w.rand.IntN(2) == 0 {
		return w.store.get(ctx, shipmentKey(shipmentPrefix, w.rand.IntN(bulkRecords)))
	}
	return transferAmong(ctx, w, bulkRecords)
}
