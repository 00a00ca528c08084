package main

import (
	"context"
	"fmt"
	"slices"
	"syscall"
)

const (
	clients    = 64
	keys       = 100_000
	manyKeys   = 1_000_000
	valueBytes = 256
	localNodes = 3
)

// operations compares the basic operations.
func operations(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "64 clients, 256-byte values", columns: []column{perSecond, nodesCPU, clientCPU, p50, p99, longest, slowestSecond, worstP99, memory}}
	return t, cfg.eachRound(ctx, localNodes, func(ctx context.Context, c *cluster) error {
		s, err := c.system.open(c.addrs())
		if err != nil {
			return err
		}
		defer s.close()
		l := load{clients: clients, keys: keys, valueBytes: valueBytes, warmup: warmup, duration: cfg.duration}
		if err := l.fill(ctx, s, 0); err != nil {
			return err
		}
		for _, w := range []struct {
			what string
			step step
		}{{"put", put}, {"linearizable get", get}, {"read two keys, write both if unchanged", swap}} {
			l.step = w.step
			if err := l.into(ctx, t, w.what, c, s); err != nil {
				return err
			}
		}
		l.keys, l.step, l.duration = manyKeys, put, 4*cfg.duration
		if err := l.fill(ctx, s, keys); err != nil {
			return err
		}
		return l.into(ctx, t, "put, 1 million keys", c, s)
	})
}

// into runs the load and adds its result to t.
func (l *load) into(ctx context.Context, t *table, what string, c *cluster, stores ...store) error {
	r, err := l.run(ctx, c, stores)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	t.add(what, c.system, r)
	return nil
}

// sizes shows what grows with the number of keys.
func sizes(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "64 clients, 256-byte values", columns: []column{perSecond, nodesCPU, p99, longest, slowestSecond, worstP99, heap, disk, withoutLogs, restart}}
	for _, n := range cfg.sizes {
		l := load{clients: clients, keys: n, valueBytes: valueBytes, warmup: warmup, duration: 4 * cfg.duration}
		err := cfg.eachRound(ctx, localNodes, func(ctx context.Context, c *cluster) error { return l.measureSize(ctx, t, c) })
		if err != nil {
			return t, err
		}
	}
	return t, nil
}

// measureSize writes all keys, measures puts and a mix, and restarts a node.
func (l *load) measureSize(ctx context.Context, t *table, c *cluster) error {
	s, err := l.filled(ctx, c)
	if err != nil {
		return err
	}
	defer s.close()
	var results [2]*result
	for i, step := range []step{put, getOrPut} {
		l.step = step
		if results[i], err = l.run(ctx, c, []store{s}); err != nil {
			return err
		}
		if results[i].disk, results[i].engine, err = c.disk(); err != nil {
			return err
		}
	}
	restart, err := c.nodes[0].restart(ctx)
	for i, what := range []string{"put", "half gets, half puts"} {
		results[i].restart = restart
		t.add(fmt.Sprintf("%d keys: %s", l.keys, what), c.system, results[i])
	}
	return err
}

// filled writes all keys, and returns the store that has written them. The caller must close it.
func (l *load) filled(ctx context.Context, c *cluster) (store, error) {
	s, err := c.system.open(c.addrs())
	if err != nil {
		return nil, err
	}
	if err := l.fill(ctx, s, 0); err != nil {
		s.close()
		return nil, err
	}
	say(fmt.Sprintf("%s has %d keys", c.system.name(), l.keys))
	return s, nil
}

// nodes shows what a put costs in larger clusters: with the same clients, and with as many for each node as three nodes have.
func nodes(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "put, 100,000 keys", columns: []column{nodesCPU, perSecond, p50, p99, longest}}
	for _, n := range []int{3, 5, 7, 9} {
		l := load{keys: keys, valueBytes: valueBytes, warmup: warmup, duration: cfg.duration, step: put}
		err := cfg.eachRound(ctx, n, func(ctx context.Context, c *cluster) error {
			s, err := l.filled(ctx, c)
			if err != nil {
				return err
			}
			defer s.close()
			for _, l.clients = range slices.Compact([]int{clients, clients * n / localNodes}) {
				if err := l.into(ctx, t, fmt.Sprintf("%d nodes, %d clients", n, l.clients), c, s); err != nil {
					return err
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

// values compares large values.
func values(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "large values, 64 clients", columns: []column{throughput, nodesCPU, p50, p99, longest, memory}}
	for _, size := range []struct {
		name        string
		bytes, keys int
	}{{"64 KiB", 64 << 10, 2000}, {"1 MiB", 1 << 20, 125}} {
		l := load{clients: clients, keys: size.keys, valueBytes: size.bytes, warmup: warmup, duration: cfg.duration}
		err := cfg.eachRound(ctx, localNodes, func(ctx context.Context, c *cluster) error {
			s, err := c.system.open(c.addrs())
			if err != nil {
				return err
			}
			defer s.close()
			if err := l.fillSingly(ctx, s); err != nil {
				return err
			}
			l.step = put
			if err := l.into(ctx, t, "put "+size.name, c, s); err != nil {
				return err
			}
			l.step = get
			return l.into(ctx, t, "get "+size.name, c, s)
		})
		if err != nil {
			return t, err
		}
	}
	return t, nil
}

// fillSingly writes the keys one by one: batches of large values would be too large.
func (l *load) fillSingly(ctx context.Context, s store) error {
	text := newText(l.valueBytes)
	for i := range l.keys {
		if err := persist(ctx, func() error { return s.put(ctx, keyName(i), text[i:i+l.valueBytes]) }); err != nil {
			return err
		}
	}
	return nil
}

// checkFileLimit fails if this process cannot have so many connections. Go has raised the limit as far as it may.
func checkFileLimit(connections uint64) error {
	const others = 100 // files
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	if limit.Cur < connections+others {
		return fmt.Errorf("a process may open %d files, want %d: raise the hard limit (ulimit -Hn)", limit.Cur, connections+others)
	}
	return nil
}

// connections shows what many clients cost, each of which has a connection to one node.
func connections(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "half gets, half puts", columns: []column{perSecond, nodesCPU, p50, p99, longest, slowestSecond, memory}}
	const most = 5000
	if err := checkFileLimit(most); err != nil {
		return t, err
	}
	for _, n := range []int{50, 500, most} {
		l := load{clients: n, keys: keys, valueBytes: valueBytes, warmup: 2 * warmup, duration: cfg.duration, step: getOrPut}
		err := cfg.eachRound(ctx, localNodes, func(ctx context.Context, c *cluster) error {
			stores := make([]store, n)
			for i := range stores {
				s, err := c.system.open(c.addrs()[i%localNodes : i%localNodes+1])
				if err != nil {
					return err
				}
				defer s.close()
				stores[i] = s
			}
			if err := l.fill(ctx, stores[0], 0); err != nil {
				return err
			}
			return l.into(ctx, t, fmt.Sprintf("%d connections", n), c, stores...)
		})
		if err != nil {
			return t, err
		}
	}
	return t, nil
}
