package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/load/admission"
)

const (
	// Four clients of another token pay beside each flood.
	payers   = 4
	payPause = 20 * time.Millisecond

	fewClients   = 12 // whose rate the larger floods are compared with
	manyClients  = 256
	spreadTokens = 20
	// limitedFor is how long a flood with a limit is measured.
	limitedFor = 10 * time.Second

	workMetric = "ringkv_admission_work_total"
)

// shared is what was measured beside a flood.
type shared struct {
	payments *result
	work     float64 // of the flood's tokens, in units a second on all nodes; 0 for a build that does not count it
	limit    float64 // the same that its limit allows; 0 for none
}

// floodsTable measures how a flood of one token affects the payments of another.
func floodsTable(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "flood", columns: []column{
		perSecond,
		{"of 12 clients", func(r *result) float64 { return r.perSecond() / r.baseline.perSecond() }, "%.2f"},
		{"refused/s", func(r *result) float64 { return float64(r.failed) / r.elapsed.Seconds() }, "%.0f"},
		{"payments' median", func(r *result) float64 { return ms(r.shared.payments.p50) }, "%.1f ms"},
		{"failed payments", func(r *result) float64 { return float64(r.shared.payments.failed) }, "%.0f"},
		{"work/s", func(r *result) float64 { return r.shared.work }, "%.0f"},
		{"limit of all nodes", func(r *result) float64 { return r.shared.limit }, "%.0f"},
	}}
	for _, f := range floods() {
		if !slices.Contains(cfg.rows, f.row) {
			continue
		}
		err := cfg.eachSecured(ctx, func(ctx context.Context, c *sharedCluster) error { return c.measureFlood(ctx, t, f) })
		if err != nil {
			return t, fmt.Errorf("%s: %w", f.row, err)
		}
	}
	return t, nil
}

// workTable compares the estimate of work with the CPU time of the nodes.
func workTable(ctx context.Context, cfg *config) (*table, error) {
	estimate := func(r *result) float64 { return r.shared.work / r.perSecond() * float64(admission.Unit.Microseconds()) }
	t := &table{about: "request", columns: []column{
		perSecond, nodesCPU,
		{"estimate", estimate, "%.0f µs"},
		{"estimate / CPU", func(r *result) float64 { return estimate(r) / r.perOperation(r.serverCPU) }, "%.2f"},
	}}
	return t, cfg.eachSecured(ctx, func(ctx context.Context, c *sharedCluster) error {
		for _, f := range append(floods(), otherRequests()...) {
			if !slices.Contains(cfg.rows, f.row) {
				continue
			}
			r, err := c.run(ctx, f, floodShape{clients: 64, tokens: 1, alone: true})
			if err != nil {
				return fmt.Errorf("%s: %w", f.row, err)
			}
			t.add(f.what, c.system, r)
		}
		return nil
	})
}

// sharedCluster is a secured cluster of three nodes.
type sharedCluster struct {
	*cluster
	cfg     *config
	secured *secured
}

// eachSecured is eachRound for the builds of ringkv, with a secret.
func (cfg *config) eachSecured(ctx context.Context, fn func(context.Context, *sharedCluster) error) error {
	own := *cfg
	own.systems = nil
	for _, s := range cfg.systems {
		if strings.HasPrefix(s.name(), "ringkv") {
			own.systems = append(own.systems, &secured{system: s, cores: cfg.cores})
		}
	}
	return own.eachRound(ctx, 3, func(ctx context.Context, c *cluster) error {
		return fn(ctx, &sharedCluster{cluster: c, cfg: cfg, secured: c.nodes[0].secured})
	})
}

// floodShape says who sends a flood.
type floodShape struct {
	clients, tokens int
	limit           int64 // of each token
	alone           bool  // nobody pays
}

func (c *sharedCluster) measureFlood(ctx context.Context, t *table, f *flood) error {
	idle, err := c.run(ctx, f, floodShape{})
	if err != nil {
		return err
	}
	few, err := c.run(ctx, f, floodShape{clients: fewClients, tokens: 1})
	if err != nil {
		return err
	}
	add := func(label string, r *result) {
		r.baseline = few
		t.add(f.what+", "+label, c.system, r)
	}
	add("none", idle)
	add("12 clients", few)
	type variant struct {
		label string
		floodShape
	}
	var variants []variant
	hasAdmission := few.shared.work > 0
	for _, n := range c.cfg.clientCounts(manyClients, 2000) {
		if hasAdmission || n <= manyClients { // otherwise the nodes may need minutes to recover
			variants = append(variants, variant{fmt.Sprint(n, " clients"), floodShape{clients: n, tokens: 1}})
		}
	}
	if hasAdmission {
		tenth := int64(few.shared.work/10) / int64(len(c.nodes))
		variants = append(variants,
			variant{"256 clients of 20 tokens", floodShape{clients: manyClients, tokens: spreadTokens}},
			variant{"256 clients with a limit", floodShape{clients: manyClients, tokens: 1, limit: tenth}})
	}
	for _, v := range variants {
		r, err := c.run(ctx, f, v.floodShape)
		if err != nil {
			return err
		}
		add(v.label, r)
	}
	return nil
}

// tenants creates tokens for a prefix. The caller closes the stores, also after an error.
func (c *sharedCluster) tenants(ctx context.Context, prefix string, shape floodShape) (stores []store, _ error) {
	for range shape.tokens {
		r := api.TokenRequest{Name: strings.TrimSuffix(prefix, "/"), Read: []string{prefix}, Write: []string{prefix}, MaxWork: shape.limit}
		token, err := c.secured.createToken(ctx, c.addrs(), r)
		if err != nil {
			return stores, err
		}
		t, err := newTenant(c.secured, c.addrs(), token, shape.clients)
		if err != nil {
			return stores, err
		}
		stores = append(stores, t)
	}
	return stores, nil
}

// run measures a flood and the payments beside it. A load without any success has a rate of 0.
func (c *sharedCluster) run(ctx context.Context, f *flood, shape floodShape) (*result, error) {
	flooders, err := c.tenants(ctx, floodPrefix, shape)
	defer closeAll(flooders)
	if err != nil {
		return nil, err
	}
	if f.prepare != nil && shape.tokens > 0 && shape.limit == 0 { // an earlier run has prepared for one with a limit
		t, _ := flooders[0].(*tenant)
		if err := f.prepare(ctx, t); err != nil {
			return nil, err
		}
	}
	l := load{
		clients: shape.clients, valueBytes: f.valueBytes, step: f.step, noMemory: true, countsWork: true,
		warmup:   warmup * time.Duration(1+shape.clients/500), // TLS handshakes take long
		duration: c.cfg.duration,
	}
	if c.cfg.cores > runtime.NumCPU() { // the nodes' threads then leave this process little CPU time for its handshakes
		l.warmup *= time.Duration(1 + shape.clients/1000)
	}
	switch {
	case shape.limit > 0:
		l.duration = limitedFor
	case shape.clients == 0:
		l.duration = min(l.duration, 2*time.Second)
	}
	awaitPayments := func() (*result, error) { return nil, nil } //nolint:nilnil // nobody pays
	if !shape.alone {
		awaitPayments = c.startPayments(ctx, l.warmup, l.duration)
	}
	r, err := l.run(ctx, c.cluster, flooders)
	payments, payErr := awaitPayments()
	for _, err := range []error{err, payErr} {
		if err != nil && !errors.Is(err, errNoSuccess) {
			return nil, err
		}
	}
	r.shared.payments = payments
	r.shared.limit = float64(shape.limit) * float64(len(c.nodes))
	return r, nil
}

func (c *sharedCluster) startPayments(ctx context.Context, warmup, duration time.Duration) (await func() (*result, error)) {
	const prefix = "shop/"
	stores, err := c.tenants(ctx, prefix, floodShape{clients: payers, tokens: 1})
	var r *result
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer closeAll(stores)
		if err == nil {
			transfers := flood{send: pay(prefix)}
			l := load{clients: payers, step: transfers.step, pause: payPause, warmup: warmup, duration: duration, noMemory: true}
			r, err = l.run(ctx, c.cluster, stores)
		}
	}()
	return func() (*result, error) {
		<-done
		return r, err
	}
}

// floodWork returns the work that all nodes have counted for the tokens of floods.
func (l *load) floodWork(ctx context.Context, c *cluster) (sum float64, _ error) {
	if !l.countsWork {
		return 0, nil
	}
	for _, n := range c.nodes {
		work, err := n.metric(ctx, workMetric+`{token="flood"}`)
		if err != nil && !errors.Is(err, errNoMetric) {
			return 0, err
		}
		sum += float64(work)
	}
	return sum, nil
}
