package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ringkv/ringkv/api/client"
)

// seller is a store that takes orders. Those of system.openOwn are.
type seller interface {
	// sell takes one from a stock and from a wallet, and writes the key of the order, in one transaction. An absent key counts as 0.
	sell(ctx context.Context, stock, wallet, order string) error
}

func (s sdkStore) sell(ctx context.Context, stock, wallet, order string) error {
	const soldOut = -1_000_000_000
	_, err := s.client.Transact(ctx, client.NewTxn().Add(stock, -1, client.AtLeast(soldOut)).Add(wallet, -1).Put(order, []byte("1")))
	return err
}

var errChanged = errors.New("another buyer has changed the key")

// sell is one attempt to compare and swap, since etcd cannot add. The worker repeats it without a pause, as etcd's own STM does.
func (s etcdStore) sell(ctx context.Context, stock, wallet, order string) error {
	read, err := s.client.Txn(ctx).Then(clientv3.OpGet(stock), clientv3.OpGet(wallet)).Commit()
	if err != nil {
		return err
	}
	var unchanged []clientv3.Cmp
	puts := []clientv3.Op{clientv3.OpPut(order, "1")}
	for i, key := range []string{stock, wallet} {
		revision, n := int64(0), 0
		if found := read.Responses[i].GetResponseRange().Kvs; len(found) > 0 {
			revision = found[0].ModRevision
			if n, err = strconv.Atoi(string(found[0].Value)); err != nil {
				return err
			}
		}
		unchanged = append(unchanged, clientv3.Compare(clientv3.ModRevision(key), "=", revision))
		puts = append(puts, clientv3.OpPut(key, strconv.Itoa(n-1)))
	}
	resp, err := s.client.Txn(ctx).If(unchanged...).Then(puts...).Commit()
	if err == nil && !resp.Succeeded {
		return errChanged
	}
	return err
}

// buyerPatience is longer than the timeout of a transaction in ringkv.
const buyerPatience = 7 * time.Second

// buy orders one of the load's keys.
func buy(ctx context.Context, w *worker) error {
	ctx, cancel := context.WithTimeout(ctx, buyerPatience)
	defer cancel()
	return w.store.(seller).sell(ctx, w.key(), fmt.Sprint("wallet/", w.rand.IntN(keys)), fmt.Sprint("order/", w.rand.Uint64()))
}

// orders shows how the rate of committed orders depends on the number of buyers, for one article and for many.
func orders(ctx context.Context, cfg *config) (*table, error) {
	const most = 2000
	t := &table{about: "orders", columns: []column{perSecond, nodesCPU}}
	if err := checkFileLimit(2 * most); err != nil {
		return t, err
	}
	points := map[string]string{} // by the name of a row: its articles and clients, as in the file of points
	err := cfg.eachRound(ctx, localNodes, func(ctx context.Context, c *cluster) error {
		s, err := c.system.openOwn(c.addrs())
		if err != nil {
			return err
		}
		defer s.close()
		for _, n := range []int{1, 16, 128, 600, most} {
			// A long queue may collapse only when its first requests expire.
			l := load{clients: n, warmup: max(warmup, buyerPatience*time.Duration(n)/most), duration: cfg.duration, step: buy, noMemory: true}
			for _, l.keys = range []int{keys, 1} {
				articles := map[int]string{keys: "100,000 articles", 1: "one article"}[l.keys]
				what := fmt.Sprintf("%s, %d clients", articles, n)
				points[what] = fmt.Sprintf("%q,%d", articles, n)
				r, err := l.run(ctx, c, []store{s})
				if err != nil && !errors.Is(err, errNoSuccess) { // a rate of 0 is a result
					return fmt.Errorf("%s: %w", what, err)
				}
				t.add(what, c.system, r)
			}
		}
		return nil
	})
	if err != nil || cfg.points == "" {
		return t, err
	}
	var csv []byte
	for _, row := range t.rows {
		csv = fmt.Appendf(csv, "%s,%s,%.0f\n", row.system, points[row.what], row.median(perSecond.value))
	}
	return t, os.WriteFile(cfg.points, csv, 0o600)
}
