package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"

	"github.com/ringkv/ringkv/api"
)

// The names for -rows that only the table hotkeys has.
const (
	rowPipeline = "pipeline"
	hotkeyRows  = "idempotent-hot,idempotent-order,lua,multi," + rowPipeline
)

// hotkeysTable compares the ways in which clients write one key: plain HTTP with and without idempotency keys, the Redis port, and
// Client.Txn on a shared client.
func hotkeysTable(ctx context.Context, flags *config) (*table, error) {
	cfg := *flags
	cfg.systems = nil
	for _, s := range flags.systems {
		if _, isEtcd := s.(etcd); !isEtcd {
			cfg.systems = append(cfg.systems, withRedisPorts{s})
		}
	}
	idempotent := func(tr trade) trade {
		tr.name = "idempotent-" + tr.name
		tr.what += ", with idempotency keys"
		return tr
	}
	loads := []struct {
		trade  trade
		buyers buyers
	}{
		{hotOrder, byHTTP},
		{idempotent(hotOrder), byIdempotentHTTP},
		{spreadOrder, byHTTP},
		{idempotent(spreadOrder), byIdempotentHTTP},
		{redisSale("lua", "a Lua script"), byRedis(sellByScript)},
		{redisSale("multi", "MULTI"), byRedis(sellByMulti)},
		{txnOneKey, cfg.bySharedTxn},
		{txnTwoKeys, cfg.bySharedTxn},
	}
	failed := column{"failed", func(r *result) float64 { return 100 * float64(r.failed) / float64(r.ops+r.failed) }, "%.1f %%"}
	t := &table{about: "ways to write hot keys", columns: []column{perSecond, nodesCPU, p99, failed}}
	return t, cfg.withBuilds(ctx, localNodes, func(shops []shop) error {
		for _, l := range loads {
			if !cfg.wants(l.trade.name) {
				continue
			}
			var crowds []crowd
			for _, n := range cfg.clientCounts(600, largeCrowd) {
				crowds = append(crowds, crowd{fmt.Sprintf("%d clients", n), cfg.turn(n), l.buyers})
			}
			if err := cfg.measureTrade(ctx, t, shops, &l.trade, crowds); err != nil {
				return err
			}
		}
		if !cfg.wants(rowPipeline) {
			return nil
		}
		return cfg.measurePipelines(ctx, t, shops)
	})
}

// byIdempotentHTTP is byHTTP with a new idempotency key in each request.
func byIdempotentHTTP(ctx context.Context, c *cluster, tr *trade, l load) (*result, error) {
	return postThrough(ctx, c, func() transport { return idempotentTransport{directTransport{}} }, tr.draw, l)
}

type idempotentTransport struct{ directTransport }

// RoundTrip implements http.RoundTripper. It changes req, which httpStore does not use again.
func (t idempotentTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	req.Header.Set(api.HeaderIdempotencyKey, strconv.FormatUint(rand.Uint64(), 16))
	return t.directTransport.RoundTrip(req)
}
