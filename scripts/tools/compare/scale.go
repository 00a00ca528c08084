package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
)

const scaleKeys = 20_000

// shape is a number of clusters that run at the same time, and the number of nodes in each.
//
// Three clusters of three nodes share nothing but the machine. So their gain over one such cluster shows how much of the loss of nine
// nodes is the machine's.
type shape struct{ clusters, nodes int }

func (s shape) String() string {
	if s.clusters == 1 {
		return fmt.Sprint(s.nodes, " nodes")
	}
	return fmt.Sprintf("%d clusters of %d", s.clusters, s.nodes)
}

func (cfg *config) setShapes(list string) error {
	cfg.shapes = nil
	for text := range strings.SplitSeq(list, ",") {
		clusters, nodes, several := strings.Cut(text, "x")
		if !several {
			clusters, nodes = "1", text
		}
		c, _ := strconv.Atoi(clusters)
		n, _ := strconv.Atoi(nodes)
		if c < 1 || n < localNodes {
			return fmt.Errorf("%q is no cluster: want at least 3 nodes, such as 9 or 3x3", text)
		}
		cfg.shapes = append(cfg.shapes, shape{c, n})
	}
	return nil
}

// shapesOr returns the shapes of -nodes, or else the defaults.
func (cfg *config) shapesOr(defaults ...shape) []shape {
	if cfg.shapes == nil {
		return defaults
	}
	return cfg.shapes
}

// scale shows what more machines bring. Each node has the same share of a core, and the same number of clients. etcd runs only in the
// first shape: each further node would hold all its data too. The build of -other runs in the first shape and in the largest cluster.
func scale(ctx context.Context, flags *config) (*table, error) {
	cfg := *flags
	cfg.shapes = cfg.shapesOr(shape{1, 3}, shape{1, 6}, shape{1, 9}, shape{3, 3})
	cfg.clients = cfg.clientCounts(32)
	if len(cfg.partitions) == 1 {
		cfg = *cfg.withShapes()
	}
	if len(cfg.clients) > 1 {
		return &table{}, errors.New("want one number of -clients")
	}
	t := &table{
		about:   fmt.Sprintf("%.0f %% of a core and %d clients for each node", 100*cfg.share, cfg.clients[0]),
		columns: []column{perSecond, gain, nodesCPU, clientCPU, shareOfCore, p99, messages, syscalls, fsyncs},
	}
	largest := slices.MaxFunc(cfg.shapes, func(a, b shape) int { return a.nodes - b.nodes })
	for range cfg.rounds {
		for _, sh := range cfg.shapes {
			for _, s := range cfg.systems {
				_, thisBuild := s.(ringkv)
				_, other := s.(otherBuild)
				if !thisBuild && sh != cfg.shapes[0] && (!other || sh != largest) {
					continue
				}
				if err := cfg.measureShape(ctx, t, s, sh); err != nil {
					return t, fmt.Errorf("%s, %s: %w", s.name(), sh, err)
				}
			}
		}
	}
	return t, cfg.writeScalePoints(t)
}

// gain is the rate, divided by that of the first shape in the same round.
var gain = column{"gain", func(r *result) float64 { return r.perSecond() / cmp.Or(r.baseline, r).perSecond() }, "%.2f"}

func (cfg *config) measureShape(ctx context.Context, t *table, s system, sh shape) (err error) {
	l := load{
		clients: cfg.clients[0] * sh.clusters * sh.nodes, keys: scaleKeys, valueBytes: valueBytes,
		warmup: 2 * warmup, duration: cfg.duration, noMemory: true, counted: true,
	}
	all := &cluster{system: s}
	if _, thisBuild := s.(ringkv); thisBuild {
		all.profiles = cfg.profiles
	}
	defer func() { err = errors.Join(err, all.stop()) }()
	stores := make([]store, sh.clusters)
	for i := range stores {
		c, err := startCluster(ctx, s, sh.nodes, filepath.Join(cfg.dir, strconv.Itoa(i)))
		if err != nil {
			return err
		}
		all.nodes = append(all.nodes, c.nodes...)
		if stores[i], err = s.openOwn(c.addrs()); err != nil {
			return err
		}
		defer stores[i].close()
		if err := l.fill(ctx, stores[i], 0); err != nil {
			return err
		}
	}
	if err := all.limitCPU(cfg.share); err != nil {
		return err
	}
	return cfg.eachStep(ownSteps(stores[0]), func(step namedStep) error {
		l.step = step.step
		r, err := l.run(ctx, all, stores)
		if err != nil {
			return fmt.Errorf("%s: %w", step.what, err)
		}
		if sh != cfg.shapes[0] {
			first := t.find(scaleRow(step.what, cfg.shapes[0], s))
			r.baseline = first.results[len(first.results)-1]
		}
		t.add(scaleRow(step.what, sh, s).what, s, r)
		return nil
	})
}

func scaleRow(load string, sh shape, s system) side {
	return side{fmt.Sprint(load, ", ", sh), s.name()}
}

// limitCPU allows each node a share of a core.
func (c *cluster) limitCPU(share float64) error {
	for _, n := range c.nodes {
		cgroup, err := sizetest.CreateCgroup("cpu")
		if err != nil {
			return err
		}
		n.cgroup = &cgroup
		if err := errors.Join(cgroup.Add(n.process.Process.Pid), cgroup.LimitCPU(share)); err != nil {
			return err
		}
	}
	return nil
}

func (cfg *config) writeScalePoints(t *table) error {
	if cfg.points == "" {
		return nil
	}
	var csv []byte
	for _, load := range []string{loadPut, loadGet, loadSwap, loadAdd} {
		for _, s := range cfg.systems {
			for _, sh := range cfg.shapes {
				_, other := s.(otherBuild)
				if row := t.find(scaleRow(load, sh, s)); row != nil && sh.clusters == 1 && !other {
					csv = fmt.Appendf(csv, "%s,%s,%d,%.0f\n", s.name(), load, sh.nodes, row.median(perSecond.value))
				}
			}
		}
	}
	return os.WriteFile(cfg.points, csv, 0o600)
}
