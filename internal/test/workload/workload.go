// Package workload is the clients that load a cluster in tests, and check every answer. It knows the Go SDK and the Redis protocol, but no
// cluster: the same clients run in virtual time, against real processes, and across an upgrade. DESIGN.md lists the checks.
package workload

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/feature"
)

// part is one kind of requests with its checks. Its methods may be called from any goroutine.
type part interface {
	// setUp writes what step needs. It may be repeated after an error.
	setUp(ctx context.Context, c *worker) error
	// step sends some requests, and records or checks their results.
	step(ctx context.Context, c *worker)
	// readAll reads everything that the part has written, after the last step. It may be repeated after an error.
	readAll(ctx context.Context, c *worker) error
	// sawSnapshot takes all keys as they were at some time between began and end.
	sawSnapshot(values map[string][]byte, began, end time.Duration)
	// check judges the history.
	check()
}

// needs has the feature level that each part needs, and the counts that show its progress.
var needs = map[Parts]struct {
	level    feature.Level
	progress []string
}{
	Registers: {feature.Oldest, []string{succeeded("put"), succeeded("get")}},
	Lists:     {feature.Oldest, []string{succeeded("append")}},
	Bank:      {feature.Oldest, []string{succeeded("transfer"), succeeded("interactive transfer"), succeeded("audit")}},
	OldKeys:   {feature.Oldest, []string{succeeded("list")}},
	Receipts:  {feature.Oldest, []string{succeeded("put of a new key")}},
	Locks:     {feature.Oldest, []string{succeeded("fenced write")}},
	Watches:   {feature.Oldest, []string{countEvents}},
	Ranges:    {feature.Oldest, []string{succeeded("range transaction"), succeeded("tx.List"), succeeded("snapshot page")}},
	Copies:    {feature.Oldest, []string{countChanges}},
	Redis:     {feature.Oldest, []string{CountRedisWrites}},
	Sale:      {feature.Oldest, nil}, // callers of Rush check CountOrders
	Journals:  {feature.Oldest, []string{succeeded(journalTransfer), succeeded(entriesSnapshot)}},
	Archiver:  {feature.Oldest, nil},                            // ReadAll requires that it catches up
	Queries:   {feature.Totals, []string{succeeded(queryPage)}}, // querycheck knows only its order of misfits
	Totals:    {feature.Oldest, []string{succeeded(depotTransfer)}},
}

// Workload is the clients of one run. One goroutine calls its methods: Start, then Stop, ReadAll and Check in this order.
type Workload struct {
	run     *run
	end     context.CancelFunc // of run.ctx
	started Parts
	parts   map[Parts]part // those with steps

	clients   []*worker
	reader    *worker // sets the parts up, and watches
	stepping  context.Context
	stopSteps context.CancelFunc
	lanes     sync.WaitGroup

	watcher  *watcher // these three are nil unless they have started
	copies   *copies
	archiver *archiver
}

// Start sets up the keys, and starts the clients. The cluster must not have the keys of another workload.
func Start(ctx context.Context, cfg Config) *Workload {
	r := &run{Config: cfg.withDefaults()}
	l := &Workload{run: r}
	r.ctx, l.end = context.WithCancel(ctx)
	registers, bank := newRegisters(r), newBank(r)
	l.parts = map[Parts]part{
		Registers: registers, Lists: newLists(r), Bank: bank, OldKeys: &oldKeys{r}, Receipts: newReceipts(r), Locks: newLocks(r),
		Ranges: newRanges(r), Redis: &redisClients{r, registers, bank}, Sale: &sale{run: r, rng: r.stream(7000)},
		Journals: &journals{run: r}, Queries: newQueries(r), Totals: &totals{run: r},
	}
	l.reader = r.connect(r.Clients + 1)
	l.connect()
	l.Raise(cfg.Level)
	return l
}

func (l *Workload) connect() {
	l.stepping, l.stopSteps = context.WithCancel(l.run.ctx)
	l.clients = nil
	for id := 1; id <= l.run.Clients; id++ {
		l.clients = append(l.clients, l.run.connect(id))
	}
}

// Raise says that all nodes have reached a feature level, and starts the parts that have waited for it. The others do not pause.
func (l *Workload) Raise(level feature.Level) {
	r := l.run
	var fresh Parts
	for p, need := range needs {
		if need.level <= level {
			fresh |= p & r.Parts &^ l.started
		}
	}
	l.started |= fresh
	l.parts[Totals].(*totals).supported.Store(level >= feature.Totals)
	for _, p := range l.partsOf(fresh) {
		r.must(fmt.Sprintf("set up %T", p), func(ctx context.Context) error { return p.setUp(ctx, l.reader) })
	}
	if fresh&Watches != 0 {
		l.watcher = startWatcher(r.ctx, r, l.reader.fork())
	}
	if fresh&Copies != 0 {
		l.copies = startCopies(r.ctx, r, l.reader.fork())
	}
	if fresh&Archiver != 0 {
		l.archiver = startArchiver(r, r.connect(r.Clients+2))
	}
	l.startLanes(fresh)
}

// partsOf returns the parts with steps of a set, always in the same order.
func (l *Workload) partsOf(set Parts) (parts []part) {
	for p := Registers; p <= Totals; p <<= 1 {
		if set&p != 0 && l.parts[p] != nil {
			parts = append(parts, l.parts[p])
		}
	}
	return parts
}

// startLanes starts the goroutines that take steps. Ranges and the lock have their own, so that a request which waits for one of them does
// not keep its client from the other parts.
func (l *Workload) startLanes(set Parts) {
	lane := func(c *worker, pause time.Duration, mix ...Parts) {
		mix = slices.DeleteFunc(mix, func(p Parts) bool { return set&p == 0 })
		if len(mix) > 0 {
			l.lanes.Go(func() { l.work(l.stepping, c, pause, mix) })
		}
	}
	pause := l.run.Pause
	for i, c := range l.clients {
		lane(c.fork(), pause, Registers, Registers, Registers, Registers, Lists, Lists, Lists, Bank, Bank, OldKeys, Receipts)
		if i < DefaultClients {
			lane(c.fork(), pause, Ranges)
			lane(c.fork(), 12*pause, Locks)
		}
		if i < journalWorkers {
			lane(&worker{Client: c.Client, id: c.id, direct: c.direct, rng: l.run.stream(8000 + c.id)}, 2*pause, Journals)
		}
		if i < queryWorkers {
			lane(&worker{Client: c.Client, id: c.id, direct: c.direct, rng: l.run.stream(9000 + c.id)}, pause, Queries)
		}
		if i < totalWorkers {
			lane(&worker{Client: c.Client, id: c.id, direct: c.direct, rng: l.run.stream(9500 + c.id)}, pause, Totals)
		}
	}
	for id := 1; id <= redisWorkers; id++ {
		lane(&worker{id: 200 + id, rng: l.run.stream(3000 + id)}, pause, Redis)
	}
}

// work takes steps of parts that it draws from mix, until stepping ends. All workers are busy in the same short bursts, so that few requests
// still meet.
func (l *Workload) work(stepping context.Context, c *worker, mean time.Duration, mix []Parts) {
	r := l.run
	for {
		pause := between(c.rng, 0, 2*mean)
		if mean > 0 && c.rng.IntN(3) > 0 {
			pause = mean - r.Now()%mean + between(c.rng, 0, 4*r.Latency+r.Fsync)
		}
		if !sleep(stepping, pause) {
			return
		}
		limit := pick(c.rng, r.shortLimit(c.rng), time.Second, 3*time.Second, 3*time.Second, 3*time.Second, 20*time.Second)
		step, cancel := context.WithTimeout(r.ctx, r.limit(limit))
		l.parts[pick(c.rng, mix...)].step(step, c)
		cancel()
	}
}

// Rush sends a crowd of buyers to a few hot keys, if the part Sale has started. It returns in the midst of the crowd, after at most a second,
// so that the caller's next fault meets long queues.
func (l *Workload) Rush() {
	if l.started&Sale != 0 {
		l.parts[Sale].(*sale).rush(l.clients, &l.lanes)
	}
}

// StartVolleys starts a client that sends a volley of transactions whenever it can.
func (l *Workload) StartVolleys() {
	c := l.run.connect(1)
	c.onlyVolleys, c.rng = true, l.reader.fork().rng
	mix := slices.DeleteFunc([]Parts{Bank, Bank, Lists, Receipts}, func(p Parts) bool { return l.started&p == 0 })
	l.lanes.Go(func() { l.work(l.stepping, c, 2*l.run.Pause, mix) })
}

// Reconnect replaces the clients by new ones of Config.Connect, after their current steps. Watches and the archiver keep theirs.
func (l *Workload) Reconnect() {
	l.stopSteps()
	l.lanes.Wait()
	l.connect()
	l.startLanes(l.started)
}

// Progress returns a check that passes once each started part of a set has had n more successes of each of its main kinds.
func (l *Workload) Progress(set Parts, n int) func() error {
	before := l.run.Counts()
	return func() error {
		now := l.run.Counts()
		for p, need := range needs {
			for _, name := range need.progress {
				if got := now[name] - before[name]; p&set&l.started != 0 && got < n {
					return fmt.Errorf("%q has grown by %d, want %d", name, got, n)
				}
			}
		}
		return nil
	}
}

// UseBank commits a transfer and passes an audit through c, or returns why not. Unlike Progress it does not wait for slow clients to draw them.
func (l *Workload) UseBank(c *client.Client) error {
	teller := &worker{Client: c, id: 100, rng: l.reader.fork().rng}
	return l.run.try(func(ctx context.Context) error { return l.parts[Bank].(*bank).transferAndAudit(ctx, teller) })
}

// Stop ends the writes, and waits for the last ones. The watches and the archiver go on.
func (l *Workload) Stop() {
	l.stopSteps()
	l.lanes.Wait()
	if l.copies != nil {
		l.copies.endWrites()
	}
	if l.watcher != nil {
		l.watcher.endWrites()
	}
}

// ReadAll reads all data through each of the clients, and then ends the watches and the archiver. If the cluster is healthy, the reads
// must succeed, and the watches and the archive must catch up. Otherwise only wrong answers count.
func (l *Workload) ReadAll(healthy bool, through ...*client.Client) {
	defer l.Close()
	r := l.run
	for i, c := range through {
		reader := &worker{Client: c, id: 100 + i, rng: r.stream(4000 + i)}
		for _, p := range l.partsOf(l.started) {
			read := func(ctx context.Context) error { return p.readAll(ctx, reader) }
			if healthy {
				r.must(fmt.Sprintf("%T cannot be read by c%d", p, reader.id), read)
			} else {
				_ = r.try(read)
			}
		}
	}
	if healthy && l.watcher != nil {
		r.must("the watch does not catch up", func(context.Context) error { return l.watcher.caughtUp() })
	}
	if healthy && l.copies != nil {
		r.must("a copy does not catch up", func(ctx context.Context) error { return l.copies.caughtUp(ctx, through[0]) })
	}
	if healthy && l.archiver != nil {
		l.archiver.compareWithBackups(through[0])
	}
	if l.archiver != nil && !r.Failed() {
		l.archiver.finish(healthy, l.SawSnapshot)
	}
}

// SawSnapshot adds to all histories one read of all keys, at some time between began and end: a backup, for example.
func (l *Workload) SawSnapshot(values map[string][]byte, began, end time.Duration) {
	l.SawRestored(values, began, end, 0)
}

// SawRestored is SawSnapshot for the keys of a restored cluster, in which TTLs have run on for at most aged.
func (l *Workload) SawRestored(values map[string][]byte, began, end, aged time.Duration) {
	for _, p := range l.partsOf(l.started) {
		if j, ok := p.(*journals); ok { // no other part checks the expiry of keys in a snapshot
			j.sawRestored(values, began, end, aged)
			continue
		}
		p.sawSnapshot(values, began, end)
	}
}

// Close cancels all requests but the writes of watched keys, and waits for all goroutines. It may be called at any time, and again.
func (l *Workload) Close() {
	l.end()
	l.Stop()
	if l.watcher != nil {
		l.watcher.reading.Wait()
	}
	if l.copies != nil {
		l.copies.readers.Wait()
	}
	if l.archiver != nil {
		l.archiver.stop()
	}
}

// Check closes the workload, and judges the histories.
func (l *Workload) Check() {
	l.Close()
	if l.watcher != nil {
		l.watcher.check()
	}
	if l.copies != nil {
		l.copies.check()
	}
	for _, p := range l.partsOf(l.started) {
		l.run.Beats.Add(1)
		p.check()
	}
}
