package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// pacingRows are the names for -rows of the table pacing.
const pacingRows = "one-total,four-totals,small-totals"

// defaultWriters is the number of clients that transfer.
const defaultWriters = 8

// keptRate compares a load beside other work to its baseline, which is the same load alone.
var keptRate = column{"of the rate alone", func(r *result) float64 { return 100 / rateRatio.value(r) }, "%.0f %%"}

// reportLoad is callers that repeat a total without a pause.
type reportLoad struct {
	row, what string
	callers   int
	ask       func(ctx context.Context, c *client.Client) error
}

// pacingTable shows what continuous totals take from writers that transfer between the same records.
func pacingTable(ctx context.Context, cfg *config) (*table, error) {
	reportRate := column{"totals/s", func(r *result) float64 { return r.reports.perSecond() }, "%.1f"}
	reportTime := column{"p50 of a total", func(r *result) float64 { return ms(r.reports.p50) }, "%.1f ms"}
	share := func(r *result) float64 { return 100 * r.busiestCPU.Seconds() / r.elapsed.Seconds() }
	busiest := column{"busiest node", share, "%.0f %% of a core"}
	t := &table{about: "transfers among a million records", columns: []column{perSecond, keptRate, p99, reportRate, reportTime, busiest}}
	return t, cfg.withBuilds(ctx, localNodes, func(shops []shop) error {
		for _, s := range shops {
			err := s.(ringkvShop).withClient(func(c *client.Client) error { return cfg.measurePacing(ctx, t, s.(ringkvShop), c) })
			if err != nil {
				return fmt.Errorf("%s: %w", s.name(), err)
			}
		}
		return nil
	})
}

func (cfg *config) measurePacing(ctx context.Context, t *table, s ringkvShop, c *client.Client) error {
	if err := s.storeShipments(ctx, shipmentPrefix, "customer"); err != nil {
		return err
	}
	weight, err := sumWeights(ctx, c)
	if err != nil {
		return err
	}
	sumAll := func(ctx context.Context, c *client.Client) error {
		got, err := sumWeights(ctx, c)
		if err == nil && got != weight {
			return fmt.Errorf("the weights add up to %d, want %d", got, weight)
		}
		return err
	}
	loads := []reportLoad{
		{"one-total", "totals of all records", 1, sumAll},
		{"four-totals", "four totals of all records at once", 4, sumAll},
		{"small-totals", "totals of one customer, by an index", 1, sumCustomer},
	}
	for range cfg.rounds {
		for _, n := range cfg.clientCounts(defaultWriters) {
			if err := cfg.pacingRound(ctx, t, s, c, n, loads); err != nil {
				return err
			}
		}
	}
	return nil
}

// pacingRound measures n writers beside each load. Their rate alone is measured directly before, because compactions change it.
func (cfg *config) pacingRound(ctx context.Context, t *table, s ringkvShop, c *client.Client, n int, loads []reportLoad) error {
	transfer := func() (*result, error) { return cfg.runSDK(ctx, s.cluster, cfg.turn(n), 1, transferWeight) }
	for _, l := range loads {
		if !cfg.wants(l.row) {
			continue
		}
		alone, err := transfer()
		if err != nil {
			return err
		}
		alone.baseline, alone.reports = alone, &result{elapsed: alone.elapsed}
		t.add(fmt.Sprintf("%d writers alone", n), s, alone)
		stop := l.start(ctx, c)
		beside, err := transfer()
		reports, reportsErr := stop()
		if err := errors.Join(err, reportsErr); err != nil {
			return err
		}
		beside.baseline, beside.reports = alone, reports
		t.add(fmt.Sprintf("%d writers beside %s", n, l.what), s, beside)
	}
	return nil
}

// start starts the callers. stop lets them finish their last totals, and returns the figures of all.
func (l *reportLoad) start(ctx context.Context, c *client.Client) (stop func() (*result, error)) {
	var (
		running sync.WaitGroup
		mu      sync.Mutex // guards what follows
		took    []uint32
		failure error
	)
	began := time.Now()
	wanted, end := context.WithCancel(ctx)
	for range l.callers {
		running.Go(func() {
			for wanted.Err() == nil {
				start := time.Now()
				err := l.ask(ctx, c)
				mu.Lock()
				if wanted.Err() == nil || len(took) == 0 { // a later one has partly run without writers
					took = append(took, uint32(time.Since(start).Microseconds()))
				}
				if err != nil {
					failure = err
					end()
				}
				mu.Unlock()
			}
		})
	}
	return func() (*result, error) {
		elapsed := time.Since(began)
		end()
		running.Wait()
		return &result{elapsed: elapsed, ops: len(took), p50: quantile(took, 0.5)}, failure
	}
}

// transferWeight moves a gram from one shipment to another.
func transferWeight(ctx context.Context, w *worker) error { return transferAmong(ctx, w, shipments) }

// transferAmong moves a gram between two of the first n shipments.
func transferAmong(ctx context.Context, w *worker, n int) error {
	from := w.rand.IntN(n)
	to := (from + 1 + w.rand.IntN(n-1)) % n
	txn := client.NewTxn().AddField(shipmentKey(shipmentPrefix, from), "/weight", -1).AddField(shipmentKey(shipmentPrefix, to), "/weight", 1)
	_, err := w.store.(sdkStore).client.Transact(ctx, txn)
	return err
}

func sumWeights(ctx context.Context, c *client.Client) (sum int64, _ error) {
	found, err := c.Totals(ctx, groupedSum(client.TotalsOptions{Prefix: shipmentPrefix}, "/weight"))
	for _, g := range found.Groups {
		n, err := g.Of[0].Sum.Int64()
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, err
}

// sumCustomer totals about five shipments.
func sumCustomer(ctx context.Context, c *client.Client) error {
	selected := client.TotalsOptions{Index: "by-customer", Equal: []any{customerName(rand.IntN(customers))}}
	_, err := c.Totals(ctx, groupedSum(selected, "/weight"))
	return err
}
