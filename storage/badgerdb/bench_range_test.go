package badgerdb_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// BenchmarkFirstRange counts the keys of a tag twice, and reports the CPU time of both counts. Run it with -benchtime 1x.
//
// On a busy machine the first count took 30 ms beside expired keys, 30 to 80 ms beside purged ones, and 7 to 11 ms with long values.
// The second one took at most 0.6 ms.
func BenchmarkFirstRange(b *testing.B) {
	for _, c := range []struct {
		name        string
		keys, bytes int
		steps       []command.Kind // that all keys go through
	}{
		{"expired", 100_000, 100, []command.Kind{command.KindExpire}},
		{"purged", 100_000, 100, []command.Kind{command.KindExpire, command.KindPurge}},
		{"long", 1000, 30_000, nil},
	} {
		b.Run(c.name, func(b *testing.B) {
			p := newPutter(b, b.TempDir())
			p.partitions = p.partitions[:1]
			for i := range c.keys {
				p.applyAlone(&command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "{t}%06d", i), Value: make([]byte, c.bytes), TTL: 1})
			}
			for _, kind := range c.steps {
				p.sync()
				p.work(&command.Command{Kind: kind, Clock: 1, Limit: storage.MaxExpire}, c.keys, 1)
			}
			p.sync()
			for i, unit := range []string{"first-cpu-ms", "second-cpu-ms"} {
				cpu := process.OwnCPU()
				p.applyAlone(countOfTag(uint64(i + 1)))
				b.ReportMetric(float64(process.OwnCPU()-cpu)/float64(time.Millisecond), unit)
			}
			if err := p.e.Close(); err != nil {
				b.Fatal(err)
			}
		})
	}
}

func countOfTag(seq uint64) *command.Command {
	return &command.Command{Kind: command.KindSingle, Level: feature.Ranges, Txn: &command.Txn{
		ID: command.TxnID{Node: 1, Incarnation: 1, Seq: seq}, Attempt: 1,
		Prepare: &command.Prepare{
			Protocol: command.OnePhase, Participants: []ring.PartitionID{0}, Partitions: 1,
			If: []command.TxnCondition{{Test: command.TestCount, Key: []byte("{t}"), Range: &command.Range{Max: 1000}}},
		},
	}}
}

// applyAlone applies a command to the first partition, in a batch of its own.
func (p *putter) applyAlone(c *command.Command) {
	p.b.Helper()
	batch := p.e.Batch()
	p.step(batch, p.partitions[0], c)
	if err := batch.Commit(); err != nil {
		p.b.Fatal(err)
	}
}

func (p *putter) sync() {
	p.b.Helper()
	if err := p.e.Sync(); err != nil {
		p.b.Fatal(err)
	}
}
