package writeback_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/writeback"
)

const (
	benchKeys       = 100_000
	benchPartitions = 64
	// benchBatch is about the number of commands that a node under load applies in one batch.
	benchBatch = 12
	// benchSync is the number of commands between syncs: about one second at full speed.
	benchSync = 12_000
	// benchLag is how many transactions the watermark lags behind.
	benchLag = 256
	// benchStub is the number of commands in storage.StubTTL. The clock runs fast, so that records expire in a short benchmark.
	benchStub = 4 * benchSync
)

// replicas are the state machines of all partitions of one node.
type replicas struct {
	b          *testing.B
	engine     engine.Engine
	ring       *ring.Ring
	partitions []*storage.Partition
	batch      engine.Batch
	touched    map[*storage.Partition]bool
	commands   int
	seq        uint64
	done       func() (bool, error)
}

func newReplicas(b *testing.B, engine engine.Engine) *replicas {
	b.Helper()
	r := &replicas{b: b, engine: engine, touched: make(map[*storage.Partition]bool)}
	var err error
	if r.ring, err = ring.New(benchPartitions); err != nil {
		b.Fatal(err)
	}
	v := engine.View()
	defer v.Close()
	for id := range ring.PartitionID(benchPartitions) {
		p, err := storage.OpenPartition(v, id)
		if err != nil {
			b.Fatal(err)
		}
		r.partitions = append(r.partitions, p)
	}
	return r
}

func (r *replicas) must(err error) {
	if err != nil {
		r.b.Helper()
		r.b.Fatal(err)
	}
}

// apply applies one command, and commits after every benchBatch commands.
func (r *replicas) apply(p ring.PartitionID, c *command.Command) {
	if r.batch == nil {
		r.batch = r.engine.Batch()
	}
	c.Clock = r.clock()
	part := r.partitions[p]
	_, err := part.Apply(r.batch, part.Meta().Applied+1, 1, command.Append(nil, c))
	r.must(err)
	r.touched[part] = true
	if r.commands++; r.commands%benchBatch == 0 {
		r.commit()
	}
}

func (r *replicas) clock() command.Millis {
	return command.Millis(r.commands) * storage.PastDecisionTTL / benchStub
}

// sweep removes records of finished transactions, one partition after the other.
func (r *replicas) sweep() {
	part := r.partitions[r.commands/benchBatch%benchPartitions]
	if at, ok := part.NextGC(); !ok || at > r.clock() {
		return
	}
	data := command.Append(nil, &command.Command{Kind: command.KindGC, Clock: r.clock(), Limit: storage.MaxGC})
	_, err := part.Apply(r.batch, part.Meta().Applied+1, 1, data)
	r.must(err)
	r.touched[part] = true
}

func (r *replicas) commit() {
	r.sweep()
	for part := range r.touched {
		r.must(part.Flush(r.batch))
	}
	clear(r.touched)
	r.must(r.batch.Commit())
	r.batch = nil
	if r.commands%benchSync == 0 {
		r.sync()
	}
	if r.done != nil {
		done, err := r.done()
		r.must(err)
		if done {
			r.done = nil
		}
	}
}

// sync syncs the engine, in the background if it can.
func (r *replicas) sync() {
	e, ok := r.engine.(*writeback.Engine)
	if !ok {
		r.must(r.engine.Sync())
		return
	}
	r.done = e.StartSync()
}

func benchKey(n int) []byte { return fmt.Appendf(nil, "benchn/k-%08d", n) }

func (r *replicas) put(n, bytes int) {
	key := benchKey(n)
	r.apply(r.ring.Partition(key), &command.Command{Kind: command.KindPut, Key: key, Value: make([]byte, bytes)})
}

func (r *replicas) number(n int) {
	key := benchKey(n)
	r.apply(r.ring.Partition(key), &command.Command{Kind: command.KindPut, Key: key, Value: []byte("1000000")})
}

func (r *replicas) command(k command.Kind, home ring.PartitionID, p *command.Prepare) *command.Command {
	mark := uint64(1)
	if r.seq > benchLag {
		mark = r.seq - benchLag
	}
	c := &command.Txn{
		ID: command.TxnID{Node: 1, Incarnation: 1, Seq: r.seq}, Attempt: 1, Primary: home, Watermark: mark, Prepare: p,
	}
	if k == command.KindCommit {
		c.Decision = command.DecideThen
	}
	return &command.Command{Kind: k, Txn: c}
}

func add(n int, by int64) command.TxnOp {
	return command.TxnOp{Kind: command.OpAdd, Key: benchKey(n), By: by}
}

// single adds to one key, in one log entry.
func (r *replicas) single(n int) {
	r.seq++
	p := r.ring.Partition(benchKey(n))
	r.apply(p, r.command(command.KindSingle, p, &command.Prepare{
		Protocol: command.OnePhase, Participants: []ring.PartitionID{p}, Partitions: benchPartitions,
		Then: []command.TxnOp{add(n, 1), add(n, -1)},
	}))
}

// transfer adds to two keys of two partitions: two prepares, two commits.
func (r *replicas) transfer(n, m int) {
	from, to := r.ring.Partition(benchKey(n)), r.ring.Partition(benchKey(m))
	if from > to {
		n, m, from, to = m, n, to, from
	}
	if from == to {
		return
	}
	r.seq++
	in := []ring.PartitionID{from, to}
	prepare := func(n int, by int64) *command.Prepare {
		return &command.Prepare{
			Protocol: command.Auto, Participants: in, Partitions: benchPartitions, Then: []command.TxnOp{add(n, by)},
		}
	}
	r.apply(from, r.command(command.KindPrepare, from, prepare(n, -1)))
	r.apply(to, r.command(command.KindPrepare, from, prepare(m, 1)))
	r.apply(from, r.command(command.KindCommit, from, nil))
	r.apply(to, r.command(command.KindCommit, from, nil))
}

// BenchmarkReplica measures the state machines and the engine of one node for each operation of "ringkv bench". Flushes and
// compactions count as well.
//
// On two cores of an AMD EPYC, a put takes 5.0 µs, and a transaction over two partitions 14.9 µs.
func BenchmarkReplica(b *testing.B) {
	for _, engine := range []string{"badgerdb", "writeback"} {
		for _, w := range []struct {
			name string
			step func(r *replicas)
		}{
			{"put", func(r *replicas) { r.put(rand.IntN(benchKeys), 256) }},
			{"txn1", func(r *replicas) { r.single(rand.IntN(benchKeys)) }},
			{"txn-add", func(r *replicas) { r.transfer(rand.IntN(benchKeys), rand.IntN(benchKeys)) }},
		} {
			b.Run(w.name+"/"+engine, func(b *testing.B) { benchReplica(b, engine, w.step) })
		}
	}
}

func benchReplica(b *testing.B, kind string, step func(r *replicas)) {
	tables, err := badgerdb.Open(badgerdb.Config{Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	count := &counted{Engine: tables}
	var e engine.Engine = count
	if kind == "writeback" {
		e = writeback.New(count)
	}
	r := newReplicas(b, e)
	for n := range benchKeys {
		r.number(n)
	}
	r.must(e.Sync())
	b.ReportAllocs()
	cpu, before := process.OwnCPU(), *count
	b.ResetTimer()
	for range b.N {
		step(r)
	}
	if r.batch != nil {
		r.commit()
	}
	r.must(e.Sync())
	b.StopTimer()
	b.ReportMetric(float64(process.OwnCPU()-cpu)/float64(b.N), "cpu-ns/op")
	b.ReportMetric(float64(count.writes-before.writes)/float64(b.N), "cells/op")
	b.ReportMetric(float64(count.bytes-before.bytes)/float64(b.N), "written-B/op")
	r.must(e.Close())
}
