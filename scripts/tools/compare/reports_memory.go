package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

const (
	readingPrefix = "r/"
	readingGroups = 10_000 // the most that a total may have
)

// reading is a small record with a group, and as many numbers as a total may sum. The sums of all groups just fit into one response.
func reading(i int) client.Item {
	value := fmt.Appendf(nil, `{"g":%d`, i%readingGroups)
	for field := range api.MaxOf {
		value = fmt.Appendf(value, `,"%d":%d`, field, (i+field)%97)
	}
	return client.Item{Key: readingPrefix + strconv.Itoa(i), Value: append(value, '}')}
}

// footprintTable shows how much memory a total takes on a node, with the highest number of -keys.
func footprintTable(ctx context.Context, cfg *config) (*table, error) {
	records := slices.Max(cfg.sizes)
	t := &table{about: fmt.Sprintf("%d small records", records), columns: []column{
		{"growth of a node's heap", heap.value, "%.1f MB"},
		{"growth of its resident memory", memory.value, "%.1f MB"},
		{"time", func(r *result) float64 { return r.elapsed.Seconds() }, "%.2f s"},
	}}
	once := *cfg
	once.rounds, once.systems = 1, nil
	for _, s := range cfg.systems {
		if _, isEtcd := s.(etcd); !isEtcd {
			once.systems = append(once.systems, withRedisPorts{s})
		}
	}
	return t, once.eachRound(ctx, localNodes, func(ctx context.Context, c *cluster) error {
		s := ringkvShop{c}
		if err := s.storeRecords(ctx, nil, records, reading); err != nil {
			return err
		}
		if err := c.collectEagerly(ctx); err != nil {
			return err
		}
		return s.withClient(func(sdk *client.Client) error { return cfg.measureFootprints(ctx, t, c, sdk, int64(records)) })
	})
}

// collectEagerly restarts the nodes so that they keep little garbage. By default that would hide the memory of a total.
func (c *cluster) collectEagerly(ctx context.Context) error {
	for _, n := range c.nodes {
		n.command = append([]string{"env", "GOGC=5"}, n.command...)
		if _, err := n.restart(ctx); err != nil {
			return err
		}
	}
	return c.system.settle(ctx, c.addrs())
}

func (cfg *config) measureFootprints(ctx context.Context, t *table, c *cluster, sdk *client.Client, records int64) error {
	port := redis.NewClient(&redis.Options{Addr: c.nodes[0].redis, ReadTimeout: api.MaxTimeout, MaxRetries: -1})
	defer port.Close()
	total := func(groupBy []string, fields int) func() (int64, error) {
		o := client.TotalsOptions{Prefix: readingPrefix, GroupBy: groupBy}
		for field := range fields {
			o.Of = append(o.Of, fmt.Sprint("/", field))
		}
		return func() (counted int64, _ error) {
			found, err := sdk.Totals(ctx, o)
			for _, g := range found.Groups {
				counted += g.Count
			}
			return counted, err
		}
	}
	for _, request := range []struct {
		what  string
		count func() (int64, error)
	}{
		{"sum of one field", total(nil, 1)},
		{"10,000 groups of 8 fields", total([]string{"/g:number"}, api.MaxOf)},
		{"DBSIZE", func() (int64, error) { return port.DBSize(ctx).Result() }},
	} {
		var worst result // the first total may leave buffers that later ones reuse, so a median would hide them
		for range cfg.rounds {
			counted, err := c.watchGrowth(ctx, &worst, request.count)
			if err != nil {
				return fmt.Errorf("%s: %w", request.what, err)
			}
			if counted != records {
				return fmt.Errorf("%s: counted %d records, want %d", request.what, counted, records)
			}
		}
		t.add(request.what, c.system, &worst)
	}
	return nil
}

// watchGrowth calls count. It raises the figures in worst to its time, and to the most that a node has grown meanwhile.
func (c *cluster) watchGrowth(ctx context.Context, worst *result, count func() (int64, error)) (counted int64, _ error) {
	const settling, interval = 2 * time.Second, 20 * time.Millisecond
	before := make([]result, len(c.nodes))
	sample := func(n *node) (r result, err error) {
		var memoryErr error
		r.heap, err = n.heap(ctx)
		r.memory, memoryErr = n.memory()
		return r, cmp.Or(err, memoryErr)
	}
	for began := time.Now(); time.Since(began) < settling; time.Sleep(interval) { // the garbage of sampling makes the nodes collect
		for i, n := range c.nodes {
			var err error
			if before[i], err = sample(n); err != nil {
				return 0, err
			}
		}
	}
	done := make(chan error, 1)
	go func() {
		began := time.Now()
		n, err := count()
		counted, worst.elapsed = n, max(worst.elapsed, time.Since(began))
		done <- err
	}()
	for {
		for i, n := range c.nodes {
			now, err := sample(n)
			if err != nil {
				return 0, errors.Join(err, <-done)
			}
			worst.heap, worst.memory = max(worst.heap, now.heap-before[i].heap), max(worst.memory, now.memory-before[i].memory)
		}
		select {
		case err := <-done:
			return counted, err
		case <-time.After(interval):
		}
	}
}
