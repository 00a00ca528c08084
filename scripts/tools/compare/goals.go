package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// The loads of the table goals. Each of them but putAtNode and idle is a name for -rows.
const (
	loadPut        = "put"
	loadGet        = "get"
	loadSwap       = "transfer"
	loadAdd        = "add"
	loadRead16     = "read16"
	loadWrite16    = "write16"
	loadEvent      = "event"
	putAtNode      = "put with watchers"
	loadLarge      = "large"
	loadTransfer   = "partitions"
	idle           = "idle"
	loadManyKeys   = "many"
	goalRows       = "put,get,transfer,add,read16,write16,event,large,partitions,many"
	txnKeys        = 16
	manyPartitions = 1024
)

// goal is a ratio of two figures, and the limit that it should keep.
type goal struct {
	what     string
	figure   column
	of, to   side // the ratio is of / to
	least    bool // limit is the least ratio, not the highest
	limit    float64
	besides  *column // shown after the figure
	toPrefix string  // says what to is, unless it is etcd
	optional bool    // it is left out unless to was measured
}

// side names a row of a table.
type side struct{ what, system string }

func goalsOf(manyKeys int) []goal {
	both := func(what, load string, figure column, least bool, limit float64, besides *column) goal {
		return goal{what: what, figure: figure, of: side{load, "ringkv"}, to: side{load, "etcd"}, least: least, limit: limit, besides: besides}
	}
	more := func(what, load string, figure column, limit float64) goal {
		of, to := side{withPartitions(load, manyPartitions), "ringkv"}, side{withPartitions(load, partitions), "ringkv"}
		return goal{what: what, figure: figure, of: of, to: to, limit: limit, toPrefix: "with 64: "}
	}
	asBefore := func(load string) goal {
		of, to := side{load, "ringkv"}, side{load, otherBuild{}.name()}
		return goal{what: load + ", beside --commit", figure: nodesCPU, of: of, to: to, limit: 1.08, toPrefix: "--commit: ", optional: true}
	}
	rate := column{value: perSecond.value, format: "%.0f/s"}
	single := func(what, load, ofEtcd string, limit float64) goal {
		of := side{load, withFewPartitions("", "ringkv", 1).name()}
		return goal{what: "1 partition: " + what, figure: rate, of: of, to: side{ofEtcd, "etcd"}, least: true, limit: limit, besides: &nodesCPU}
	}
	return []goal{
		both("put, each store's own Go client", loadPut, rate, true, 3, &nodesCPU),
		both("get, the same", loadGet, rate, true, 3, &nodesCPU),
		both("read two keys and write both, the same", loadSwap, rate, true, 2, &nodesCPU),
		{
			what: "a transfer by two adds, beside etcd's transfer", figure: rate,
			of: side{loadAdd, "ringkv"}, to: side{loadSwap, "etcd"}, least: true, limit: 5, besides: &nodesCPU,
		},
		both("16 random keys read in one transaction", loadRead16, nodesCPU, false, 1, &rate),
		both("16 random keys written in one transaction", loadWrite16, nodesCPU, false, 1.5, &rate),
		both("the same, p99", loadWrite16, p99, false, 2, nil),
		{
			what: "from sending a put to its event at any node, p90", figure: p90,
			of: side{loadEvent, "ringkv"}, to: side{putAtNode, "ringkv"}, limit: 2, toPrefix: "the put: ",
		},
		both(fmt.Sprintf("put with %d keys", manyKeys), loadManyKeys, rate, true, 1.3, &nodesCPU),
		both("the same, in the slowest second", loadManyKeys, column{value: slowestSecond.value, format: "%.0f/s"}, true, 1, nil),
		both("get of 1 MiB", loadLarge, column{value: throughput.value, format: "%.0f MB/s"}, true, 1, &nodesCPU),
		more("a transfer with 1,024 partitions", loadTransfer, nodesCPU, 1.15),
		more("idle with 1,024 partitions", idle, shareOfCore, 2),
		single("put", loadPut, loadPut, 3),
		single("get", loadGet, loadGet, 3),
		single("read two keys and write both", loadSwap, loadSwap, 2),
		single("a transfer by two adds", loadAdd, loadSwap, 5),
		single("16 random keys read in one transaction", loadRead16, loadRead16, 1),
		single("16 random keys written in one transaction", loadWrite16, loadWrite16, 1.5),
		single("get of 1 MiB", loadLarge, loadLarge, 1),
		asBefore(loadPut), asBefore(loadGet), asBefore(loadSwap), asBefore(loadAdd), asBefore(loadWrite16),
	}
}

func withPartitions(load string, n int) string { return fmt.Sprintf("%s, %d", load, n) }

// goals measures the loads for which ringkv has a goal.
func goals(ctx context.Context, cfg *config) (*table, error) {
	most := slices.Max(cfg.sizes)
	t := &table{columns: []column{perSecond, nodesCPU, busiestCPU, clientCPU, p50, p90, p99, shareOfCore}, goals: goalsOf(most)}
	if cfg.wants(loadPut, loadGet, loadSwap, loadAdd, loadRead16, loadWrite16, loadEvent, loadLarge) {
		err := cfg.withShapes().eachRound(ctx, localNodes, func(ctx context.Context, c *cluster) error {
			return errors.Join(cfg.smallValues(ctx, t, c), cfg.eventsAndLargeValues(ctx, t, c))
		})
		if err != nil {
			return t, err
		}
	}
	if err := cfg.transfers(ctx, t); err != nil || !cfg.wants(loadManyKeys) {
		return t, err
	}
	once := *cfg // to load the keys takes minutes
	once.rounds = 1
	l := load{clients: clients, keys: most, valueBytes: valueBytes, warmup: warmup, duration: 4 * cfg.duration, step: put}
	return t, once.eachRound(ctx, localNodes, func(ctx context.Context, c *cluster) error {
		s, err := l.filled(ctx, c)
		if err != nil {
			return err
		}
		defer s.close()
		return l.into(ctx, t, loadManyKeys, c, s)
	})
}

// wants reports whether -rows has one of the loads.
func (cfg *config) wants(loads ...string) bool {
	return slices.ContainsFunc(loads, func(l string) bool { return slices.Contains(cfg.rows, l) })
}

func (cfg *config) smallValues(ctx context.Context, t *table, c *cluster) error {
	if !cfg.wants(loadPut, loadGet, loadSwap, loadAdd, loadRead16, loadWrite16) {
		return nil
	}
	l := load{clients: clients, keys: keys, valueBytes: valueBytes, warmup: warmup, duration: cfg.duration}
	plain, err := l.filled(ctx, c)
	if err != nil {
		return err
	}
	defer plain.close()
	own, err := c.system.openOwn(c.addrs())
	if err != nil {
		return err
	}
	defer own.close()
	return cfg.eachStep(append(ownSteps(own), namedStep{loadRead16, readMany, plain}, namedStep{loadWrite16, writeMany, plain}), func(s namedStep) error {
		l.step = s.step
		return l.into(ctx, t, s.what, c, s.store)
	})
}

// namedStep is a step with its name in -rows, and the store that it uses.
type namedStep struct {
	what  string
	step  step
	store store
}

// ownSteps returns the steps for a store of system.openOwn.
func ownSteps(own store) []namedStep {
	steps := []namedStep{{loadPut, put, own}, {loadGet, get, own}, {loadSwap, swap, own}}
	if _, adds := own.(adder); adds {
		steps = append(steps, namedStep{loadAdd, transfer, own})
	}
	return steps
}

// eachStep calls fn for the steps that -rows has, up to the first error.
func (cfg *config) eachStep(steps []namedStep, fn func(namedStep) error) error {
	for _, s := range steps {
		if !cfg.wants(s.what) {
			continue
		}
		if err := fn(s); err != nil {
			return err
		}
	}
	return nil
}

func (cfg *config) eventsAndLargeValues(ctx context.Context, t *table, c *cluster) error {
	if cfg.wants(loadEvent) {
		const rate = 40 // puts a second: enough for a p90, and each is alone
		events, puts, err := watch(ctx, c, localNodes, rate, cfg.duration)
		if err != nil {
			return err
		}
		t.add(loadEvent, c.system, events)
		t.add(putAtNode, c.system, puts)
	}
	if !cfg.wants(loadLarge) {
		return nil
	}
	s, err := c.system.open(c.addrs())
	if err != nil {
		return err
	}
	defer s.close()
	l := load{clients: clients, keys: 125, valueBytes: 1 << 20, warmup: 2 * warmup, duration: cfg.duration, step: get}
	if err := l.fillSingly(ctx, s); err != nil {
		return err
	}
	return l.into(ctx, t, loadLarge, c, s)
}

// transfers measures ringkv with few and with many partitions in turn: idle, and then with transfers.
func (cfg *config) transfers(ctx context.Context, t *table) error {
	both := *cfg
	both.systems = nil
	for _, s := range cfg.systems {
		if r, ok := s.(ringkv); ok && cfg.wants(loadTransfer) {
			both.systems = []system{r, ringkvWith{r, manyPartitions}}
		}
	}
	return both.eachRound(ctx, localNodes, func(ctx context.Context, c *cluster) error {
		c.unscraped = true
		n := partitions
		if r, ok := c.system.(ringkvWith); ok {
			n = r.partitions
		}
		r, err := (&load{warmup: 12 * warmup, duration: 2 * cfg.duration}).idle(ctx, c) // after the merges that follow the start
		if err != nil {
			return err
		}
		t.add(withPartitions(idle, n), c.system, r)
		s, err := c.system.open(c.addrs())
		if err != nil {
			return err
		}
		defer s.close()
		l := load{clients: clients, keys: keys, warmup: warmup, duration: cfg.duration, step: transfer}
		return l.into(ctx, t, withPartitions(loadTransfer, n), c, s)
	})
}

// idle measures the nodes without any request. The measured time counts as one operation.
func (l *load) idle(ctx context.Context, c *cluster) (*result, error) {
	sleep(ctx, l.warmup)
	before, err := c.cpu()
	if err != nil {
		return nil, err
	}
	began := time.Now()
	defer c.profile(ctx, l.duration)()
	if !sleep(ctx, l.duration) {
		return nil, context.Cause(ctx)
	}
	after, err := c.cpu()
	used, _ := after.since(before)
	return &result{elapsed: time.Since(began), serverCPU: used, ops: 1}, err
}

func readMany(ctx context.Context, w *worker) error { return w.store.getAll(ctx, w.someKeys(txnKeys)) }

func writeMany(ctx context.Context, w *worker) error {
	return w.store.putAll(ctx, w.someKeys(txnKeys), w.value)
}

// adder is a store that can add. Those of etcd are not.
type adder interface {
	// transfer moves 1 from one counter to another.
	transfer(ctx context.Context, from, to string) error
}

func transfer(ctx context.Context, w *worker) error {
	accounts := w.someKeys(2)
	return w.store.(adder).transfer(ctx, "count/"+accounts[0], "count/"+accounts[1]) // the keys themselves hold no numbers
}

// someKeys returns n different random keys.
func (w *worker) someKeys(n int) []string {
	keys := make([]string, 0, n)
	for len(keys) < n {
		if key := w.key(); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// printGoals prints the goals of which ringkv's side was measured.
func (t *table) printGoals(w io.Writer) error {
	var out strings.Builder
	out.WriteString("\n| workload | ringkv | etcd, or as named | ratio | wanted | met |\n|---|---|---|---|---|---|\n")
	for _, g := range t.goals {
		of, to := t.find(g.of), t.find(g.to)
		if of == nil || to == nil && g.optional {
			continue
		}
		other, ratio, met := "", "", ""
		if to != nil {
			r := of.median(g.figure.value) / to.median(g.figure.value)
			other, ratio, met = g.toPrefix+g.cell(to), fmt.Sprintf("%.2f", r), "no"
			if g.least && r >= g.limit || !g.least && r <= g.limit {
				met = "yes"
			}
		}
		wanted := "at most"
		if g.least {
			wanted = "at least"
		}
		fmt.Fprintf(&out, "| %s | %s | %s | %s | %s %g | %s |\n", g.what, g.cell(of), other, ratio, wanted, g.limit, met)
	}
	_, err := io.WriteString(w, out.String())
	return err
}

func (g *goal) cell(r *row) string {
	text := fmt.Sprintf(g.figure.format, r.median(g.figure.value))
	if g.besides != nil {
		text += ", " + fmt.Sprintf(g.besides.format, r.median(g.besides.value))
	}
	if g.figure.title == nodesCPU.title || g.besides == &nodesCPU {
		text += fmt.Sprintf(", busiest node "+busiestCPU.format, r.median(busiestCPU.value))
	}
	return text
}

// find returns nil if the row was not measured.
func (t *table) find(s side) *row {
	if at := slices.IndexFunc(t.rows, func(r *row) bool { return r.what == s.what && r.system == s.system }); at >= 0 {
		return t.rows[at]
	}
	return nil
}
