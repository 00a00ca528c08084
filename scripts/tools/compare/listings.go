package main

import (
	"context"
	"fmt"
	"slices"
)

// The keys of the table of listings are groups of 100. The keys of every second group share a tag.
const (
	listedKeys = 50_000
	groupKeys  = 100
)

func groupPrefix(group int) string {
	if group%2 == 0 {
		return fmt.Sprintf("bench/{%03d}/", group)
	}
	return fmt.Sprintf("bench/%03d/", group)
}

func listedKey(i int) string { return fmt.Sprintf("%s%02d", groupPrefix(i/groupKeys), i%groupKeys) }

// listStep lists a prefix with 0, 10 or 100 keys in a random group.
func listStep(tagged bool, want int) step {
	suffix := map[int]string{0: "x", 10: "4", groupKeys: ""}[want]
	return func(ctx context.Context, w *worker) error {
		group := 2 * w.rand.IntN(listedKeys/groupKeys/2)
		if !tagged {
			group++
		}
		found, err := w.store.list(ctx, groupPrefix(group)+suffix)
		if err == nil && found != want {
			return fmt.Errorf("found %d keys, want %d", found, want)
		}
		return err
	}
}

// manyListed is ringkv with manyPartitions, in rows of its own.
type manyListed struct{ ringkvWith }

func (manyListed) name() string { return "ringkv, 1,024 partitions" }

// open lets batches have keys of one of its partitions.
func (r manyListed) open(addrs []string) (store, error) { return openHTTP(addrs, r.partitions) }

// listings shows what a listing costs: by the keys that it finds, and by the partitions that may have them.
func listings(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "64 clients, 50,000 keys, 256-byte values", columns: []column{nodesCPU, perSecond, p50, p99}}
	all := *cfg
	for _, s := range cfg.systems {
		if r, ok := s.(ringkv); ok {
			all.systems = append(slices.Clone(cfg.systems), manyListed{ringkvWith{r, manyPartitions}})
		}
	}
	l := load{
		clients: clients, keys: listedKeys, name: listedKey, valueBytes: valueBytes, warmup: warmup / 2, duration: cfg.duration * 2 / 5, noMemory: true,
	}
	return t, all.eachRound(ctx, localNodes, func(ctx context.Context, c *cluster) error {
		s, err := l.filled(ctx, c)
		if err != nil {
			return err
		}
		defer s.close()
		for i, where := range []string{"within a tag", "over all partitions"} {
			for _, want := range []int{0, 10, groupKeys} {
				l.step = listStep(i == 0, want)
				if err := l.into(ctx, t, fmt.Sprintf("%d keys %s", want, where), c, s); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
