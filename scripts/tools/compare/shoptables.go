package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
)

// The names for -rows of the tables with shops, besides those of their trades.
const (
	rowSDK    = "sdk"
	rowPython = "python"
	rowKill   = "kill"
	rowFreeze = "freeze"
	shopRows  = "spread,order,hot,few,cart,search,state,sdk-few,sdk-cart,python-few,python-cart,txn-hot,txn-few,kill,freeze," + hotkeyRows
)

// The ways in which the clients of the table shop reach ringkv.
const (
	plainHTTP = "plain HTTP"
	goSDK     = "Go SDK"
)

// largeCrowd is the highest number of callers by default.
const largeCrowd = 2000

// clientCounts returns the numbers of -clients, or else the defaults.
func (cfg *config) clientCounts(defaults ...int) []int {
	if cfg.clients == nil {
		return defaults
	}
	return cfg.clients
}

// turn returns a load of n clients. The warm-up of a large crowd outlasts the timeout of a transaction, since a queue may collapse only
// when its first requests expire.
func (cfg *config) turn(n int) load {
	share := (api.DefaultTxnTimeout + warmup) * time.Duration(min(n, largeCrowd)) / largeCrowd
	return load{clients: n, warmup: max(warmup, share), duration: cfg.duration, noMemory: true}
}

// shopTable compares the shapes of ringkv to PostgreSQL, which takes part only beside three nodes without a quota. The ratios are to the
// last system of a row: PostgreSQL, or else the build of --commit, or else the first shape.
func shopTable(ctx context.Context, cfg *config) (*table, error) {
	rate := column{"rate ÷ the last system's", func(r *result) float64 { return 1 / rateRatio.value(r) }, "%.2f"}
	cpu := column{"CPU ÷ the last system's", func(r *result) float64 { return 1 / cpuRatio.value(r) }, "%.2f"}
	t := &table{about: "transaction", columns: []column{perSecond, nodesCPU, busiestCPU, clientCPU, p99, refused, rate, cpu}}
	cfg = cfg.withShapes()
	slices.Reverse(cfg.systems)
	for _, sh := range cfg.shapesOr(shape{1, localNodes}) {
		if sh.clusters != 1 {
			return t, fmt.Errorf("-nodes has %s: want single clusters", sh)
		}
		if err := cfg.withBuilds(ctx, sh.nodes, func(shops []shop) error { return cfg.measureShop(ctx, t, shops, sh) }); err != nil {
			return t, err
		}
	}
	return t, nil
}

func (cfg *config) measureShop(ctx context.Context, t *table, shops []shop, sh shape) (err error) {
	counts := cfg.clientCounts(clients)
	if cfg.postgres != "" && sh.nodes == localNodes && cfg.quota == 0 {
		p := &postgres{bin: cfg.postgres}
		defer func() { err = errors.Join(err, p.stop()) }()
		if err := p.start(ctx, cfg.dir, slices.Max(counts)); err != nil {
			return fmt.Errorf("%s: %w", p.name(), err)
		}
		shops = append(shops, p)
	}
	var crowds []crowd
	for _, n := range counts {
		crowds = append(crowds,
			crowd{fmt.Sprintf("%s, %d clients, %s", sh, n, plainHTTP), cfg.turn(n), byHTTP},
			crowd{fmt.Sprintf("%s, %d clients, %s", sh, n, goSDK), cfg.turn(n), cfg.bySDK})
	}
	for _, tr := range cfg.wanted(&spreadTransfer, &spreadOrder, &hotOrder, &fewTransfer, &cart) {
		if err := cfg.measureTrade(ctx, t, shops, tr, crowds); err != nil {
			return err
		}
	}
	return cfg.measureSales(ctx, t, shops, sh)
}

// crowdsTable shows how the calls of a crowd end that shares one client of the Go SDK or of Python.
func crowdsTable(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "callers that share a client", columns: []column{perSecond, nodesCPU, p99, refused, unknown}}
	return t, cfg.withBuilds(ctx, localNodes, func(shops []shop) error {
		for _, tr := range []*trade{&fewTransfer, &cart} {
			var crowds []crowd
			for _, n := range cfg.clientCounts(largeCrowd) {
				if cfg.wants(rowSDK + "-" + tr.name) {
					crowds = append(crowds, crowd{fmt.Sprintf("%d callers in Go", n), cfg.turn(n), cfg.bySDK})
				}
				if cfg.wants(rowPython + "-" + tr.name) {
					crowds = append(crowds, crowd{fmt.Sprintf("%d callers in Python", n), cfg.turn(n), cfg.byPython})
				}
			}
			if err := cfg.measureTrade(ctx, t, shops, tr, crowds); err != nil {
				return err
			}
		}
		return nil
	})
}

// callersTable shows how the rate of Client.Txn depends on the number of callers, if each has a client of its own.
func callersTable(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "callers of Txn with a client each", columns: []column{perSecond, nodesCPU, clientCPU, p99}}
	var crowds []crowd
	for _, n := range cfg.clientCounts(4, 16, 128, largeCrowd) {
		crowds = append(crowds, crowd{fmt.Sprintf("%d callers", n), cfg.turn(n), cfg.byTxn})
	}
	err := cfg.withBuilds(ctx, localNodes, func(shops []shop) error {
		for _, tr := range cfg.wanted(&txnOneKey, &txnTwoKeys) {
			first := len(t.rows)
			if err := cfg.measureTrade(ctx, t, shops, tr, crowds); err != nil {
				return err
			}
			compareToBest(t.rows[first:])
		}
		return nil
	})
	if err == nil {
		t.columns = append(t.columns, column{"of the best rate", gain.value, gain.format})
	}
	return t, err
}

// compareToBest sets the baseline of each result to that of the same system and round in the row with the highest rate.
func compareToBest(rows []*row) {
	for _, r := range rows {
		own := slices.DeleteFunc(slices.Clone(rows), func(other *row) bool { return other.system != r.system })
		best := slices.MaxFunc(own, func(a, b *row) int { return cmp.Compare(a.median(perSecond.value), b.median(perSecond.value)) })
		for round, result := range r.results {
			result.baseline = best.results[round]
		}
	}
}

// neighborsTable shows whether two shops with separate keys slow each other down on one cluster.
func neighborsTable(ctx context.Context, cfg *config) (*table, error) {
	busy := column{"busy cores", func(r *result) float64 { return (r.serverCPU + r.clientCPU).Seconds() / r.elapsed.Seconds() }, "%.2f"}
	t := &table{about: "carts of two shops", columns: []column{perSecond, nodesCPU, clientCPU, busy, p99}}
	return t, cfg.withBuilds(ctx, localNodes, func(shops []shop) error {
		var all []*neighbors
		for _, s := range shops {
			n, err := openNeighbors(ctx, s)
			if err != nil {
				return err
			}
			all = append(all, n)
		}
		for range cfg.rounds {
			for _, count := range cfg.clientCounts(clients / 2) {
				for _, n := range all {
					if err := n.measure(ctx, t, crowd{fmt.Sprintf("%d clients each", count), cfg.turn(count), byHTTP}); err != nil {
						return err
					}
				}
			}
		}
		var errs []error
		for _, n := range all {
			errs = append(errs, n.trades[0].audit(ctx, n.shop, n.books[0]), n.trades[1].audit(ctx, n.shop, n.books[1]))
		}
		return errors.Join(errs...)
	})
}

// neighbors are two trades on one cluster.
type neighbors struct {
	shop   shop
	trades [2]trade
	books  [2]outcomes
}

func openNeighbors(ctx context.Context, s shop) (*neighbors, error) {
	n := &neighbors{shop: s, trades: [2]trade{cart, cart}}
	for i, name := range []string{"A", "B"} {
		n.trades[i].name = name
		n.trades[i].what = "shop " + name
		if err := s.open(ctx, &n.trades[i]); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// measure serves each trade alone, and then both together. Then they share the CPU time in proportion to their commits.
func (n *neighbors) measure(ctx context.Context, t *table, c crowd) error {
	var together [2]*result
	var errs [2]error
	for i := range n.trades {
		alone, err := n.shop.serve(ctx, &n.trades[i], c)
		if err != nil {
			return err
		}
		n.books[i].add(alone.outcomes)
		t.add(n.trades[i].what+" alone, "+c.what, n.shop, alone)
	}
	var wg sync.WaitGroup
	for i := range n.trades {
		wg.Go(func() { together[i], errs[i] = n.shop.serve(ctx, &n.trades[i], c) })
	}
	wg.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	for i, r := range together {
		share := float64(r.ops) / float64(together[0].ops+together[1].ops)
		r.serverCPU = time.Duration(share * float64(r.serverCPU))
		r.clientCPU = time.Duration(share * float64(r.clientCPU))
		n.books[i].add(r.outcomes)
		t.add(n.trades[i].what+" beside the other, "+c.what, n.shop, r)
	}
	return nil
}

// uncontendedTable compares the CPU time of two builds for a transfer over plain HTTP that reads two keys and writes both.
func uncontendedTable(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "64 clients, 100,000 keys, 256-byte values", columns: []column{perSecond, nodesCPU, p99, rateRatio, cpuRatio}}
	return t, cfg.alternateBuilds(ctx, t, swap, []int{clients}, func(int) string { return "read two keys, write both if unchanged" })
}

// putsTable compares the puts of two builds. One client shows the latency of the write path, and many show its cost.
func putsTable(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "100,000 keys, 256-byte values", columns: []column{perSecond, nodesCPU, p99, rateRatio, cpuRatio}}
	return t, cfg.alternateBuilds(ctx, t, put, cfg.clientCounts(1, clients), func(n int) string { return fmt.Sprintf("put, clients: %d", n) })
}

// alternateBuilds measures a step with each number of clients, on the builds in turn. row names the row of a number.
func (cfg *config) alternateBuilds(ctx context.Context, t *table, measured step, counts []int, row func(clients int) string) error {
	l := load{clients: clients, keys: keys, valueBytes: valueBytes, warmup: warmup / 2, duration: cfg.duration, step: measured, noMemory: true}
	return cfg.withBuilds(ctx, localNodes, func(shops []shop) error {
		var stores []store
		defer func() { closeAll(stores) }()
		for _, s := range shops {
			store, err := l.filled(ctx, s.(ringkvShop).cluster)
			if err != nil {
				return err
			}
			stores = append(stores, store)
		}
		for _, l.clients = range counts {
			for round := range cfg.rounds {
				err := alternate(t, row(l.clients), round, shops, func(i int) (*result, error) {
					return l.run(ctx, shops[i].(ringkvShop).cluster, stores[i:i+1])
				})
				if err != nil {
					return err
				}
			}
		}
		return nil
	})
}
