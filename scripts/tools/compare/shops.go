package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api/client"
)

// shop is a running cluster that serves trades. The shops of a table run side by side and get their load in short turns, so that a
// machine whose speed changes affects all alike.
type shop interface {
	name() string
	// open writes the stocks and wallets of a trade.
	open(ctx context.Context, tr *trade) error
	serve(ctx context.Context, tr *trade, c crowd) (*result, error)
	totals(ctx context.Context, tr *trade) (totals, error)
}

// crowd is the clients of one row.
type crowd struct {
	what   string
	load   load   // without a step
	buyers buyers // at ringkv; PostgreSQL always gets pgbench
}

// ringkvShop is a cluster of some build of ringkv.
type ringkvShop struct{ *cluster }

func (s ringkvShop) name() string { return s.system.name() }

func (s ringkvShop) open(ctx context.Context, tr *trade) error {
	store, err := s.system.open(s.addrs())
	if err != nil {
		return err
	}
	defer store.close()
	l := load{keys: tr.stocks + tr.wallets(), filler: []byte(strconv.Itoa(plenty)), name: func(i int) string {
		if i < tr.stocks {
			return tr.key(kindStock, i)
		}
		return tr.key(kindWallet, i-tr.stocks)
	}}
	return l.fill(ctx, store, 0)
}

func (s ringkvShop) serve(ctx context.Context, tr *trade, c crowd) (*result, error) {
	return c.buyers(ctx, s.cluster, tr, c.load)
}

func (s ringkvShop) totals(ctx context.Context, tr *trade) (totals, error) {
	c, err := client.New(client.Config{Nodes: s.addrs()})
	if err != nil {
		return totals{}, err
	}
	defer c.Close()
	var found totals
	for kind, sum := range map[string]*int64{kindStock: &found.stocks, kindWallet: &found.wallets, kindOrder: &found.orders} {
		for item, err := range c.List(ctx, client.ListOptions{Prefix: tr.prefix(kind), PageSize: 1000}) {
			n, notNumber := strconv.ParseInt(string(item.Value), 10, 64)
			if err := cmp.Or(err, notNumber); err != nil {
				return totals{}, err
			}
			*sum += n
		}
	}
	return found, nil
}

// withBuilds starts a cluster of n nodes for each build of ringkv, and calls fn while they run, in the order of cfg.systems.
func (cfg *config) withBuilds(ctx context.Context, n int, fn func(shops []shop) error) (err error) {
	var shops []shop
	var all cluster
	defer func() { err = errors.Join(err, all.stop()) }()
	for i, s := range cfg.systems {
		if _, isEtcd := s.(etcd); isEtcd {
			continue
		}
		c, err := startCluster(ctx, s, n, filepath.Join(cfg.dir, strconv.Itoa(i)))
		if err != nil {
			return fmt.Errorf("%s: %w", s.name(), err)
		}
		c.profiles = cfg.profiles
		all.nodes = append(all.nodes, c.nodes...)
		shops = append(shops, ringkvShop{c})
		if cfg.quota == 0 {
			continue
		}
		if err := c.limitCPU(cfg.quota); err != nil {
			return err
		}
	}
	if len(shops) == 0 {
		return errors.New("etcd takes no part in this table: want -ringkv")
	}
	return fn(shops)
}

// alternate measures each shop once, in reverse order in every second round. The last shop is the baseline of all results.
func alternate(t *table, what string, round int, shops []shop, measure func(i int) (*result, error)) error {
	results := make([]*result, len(shops))
	for i := range shops {
		if round%2 == 1 {
			i = len(shops) - 1 - i
		}
		r, err := measure(i)
		if err != nil {
			return fmt.Errorf("%s, %s: %w", shops[i].name(), what, err)
		}
		results[i] = r
	}
	for i, r := range results {
		r.baseline = results[len(results)-1]
		t.add(what, shops[i], r)
	}
	return nil
}

// measureTrade adds a row for each crowd and shop, and checks the totals after the last round of each row.
func (cfg *config) measureTrade(ctx context.Context, t *table, shops []shop, tr *trade, crowds []crowd) error {
	if len(crowds) == 0 {
		return nil
	}
	for _, s := range shops {
		if err := s.open(ctx, tr); err != nil {
			return fmt.Errorf("%s, %s: %w", s.name(), tr.what, err)
		}
	}
	books := make([]outcomes, len(shops))
	for round := range cfg.rounds {
		for _, c := range crowds {
			err := alternate(t, tr.what+", "+c.what, round, shops, func(i int) (*result, error) {
				r, err := shops[i].serve(ctx, tr, c)
				if err != nil {
					return nil, err
				}
				books[i].add(r.outcomes)
				return r, nil
			})
			if err != nil {
				return err
			}
			for i := 0; i < len(shops) && round == cfg.rounds-1; i++ {
				if err := tr.audit(ctx, shops[i], books[i]); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// wanted returns those of trades that -rows has.
func (cfg *config) wanted(trades ...*trade) []*trade {
	return slices.DeleteFunc(trades, func(tr *trade) bool { return !cfg.wants(tr.name) })
}

// Columns of the tables with shops. The baseline is this build in the same round.
var (
	rateRatio = column{"ringkv's rate ÷ this", func(r *result) float64 { return r.baseline.perSecond() / r.perSecond() }, "%.2f"}
	cpuRatio  = column{"ringkv's CPU ÷ this", func(r *result) float64 { return nodesCPU.value(r.baseline) / nodesCPU.value(r) }, "%.2f"}
	refused   = column{"refused", func(r *result) float64 { return r.outcomes.percent(r.outcomes.refused) }, "%.1f %%"}
	unknown   = column{"unknown", func(r *result) float64 { return r.outcomes.percent(r.outcomes.unknown) }, "%.2f %%"}
)
