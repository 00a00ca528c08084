package badgerdb_test

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// BenchmarkExpire expires keys with values of 256 bytes. The cases differ in keys for each partition and partitions for each
// batch. An operation is one key.
//
// On two cores of an AMD EPYC, a key takes 0.36 µs in batches of 1,024.
func BenchmarkExpire(b *testing.B) {
	for _, c := range []struct{ keys, partitions int }{{16, 1}, {64, 16}, {1024, 1}} {
		b.Run(fmt.Sprintf("%dx%d", c.keys, c.partitions), func(b *testing.B) { benchExpire(b, c.keys, c.partitions, false) })
	}
}

// BenchmarkPurge purges expired keys.
func BenchmarkPurge(b *testing.B) {
	for _, c := range []struct{ keys, partitions int }{{16, 1}, {64, 1}, {256, 1}, {64, 4}} {
		b.Run(fmt.Sprintf("%dx%d", c.keys, c.partitions), func(b *testing.B) { benchExpire(b, c.keys, c.partitions, true) })
	}
}

func benchExpire(b *testing.B, keys, partitions int, purge bool) {
	p := newPutter(b, b.TempDir())
	p.fill() // keys that do not expire
	n := max(b.N, keys*partitions)
	p.fillTTL(n)
	step := command.Command{Kind: command.KindExpire, Clock: command.Millis(n), Limit: storage.MaxExpire}
	if purge {
		p.work(&step, n, len(p.partitions))
		step.Kind = command.KindPurge
	}
	step.Limit = uint32(keys)
	b.ReportAllocs()
	b.ResetTimer()
	cpu := process.OwnCPU()
	p.work(&step, n, partitions)
	b.StopTimer()
	b.ReportMetric(float64(process.OwnCPU()-cpu)/float64(n), "cpu-ns/op")
	if err := p.e.Close(); err != nil {
		b.Fatal(err)
	}
}

// work applies a command to several partitions in each batch, until it has processed n keys.
func (p *putter) work(c *command.Command, n, partitions int) {
	p.b.Helper()
	for found, at := 0, 0; found < n; {
		batch := p.e.Batch()
		for range partitions {
			found += p.step(batch, p.partitions[at%len(p.partitions)], c)
			at++
		}
		if err := batch.Commit(); err != nil {
			p.b.Fatal(err)
		}
	}
}

// fillTTL puts n keys that expire one after another.
func (p *putter) fillTTL(n int) {
	p.b.Helper()
	for i := 0; i < n; {
		batch := p.e.Batch()
		for range min(500, n-i) {
			part := p.partitions[i%len(p.partitions)]
			cmd := command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "ttl/%010d", i), Value: make([]byte, 256), TTL: command.Millis(i + 1)}
			if _, err := part.Apply(batch, part.Meta().Applied+1, 1, command.Append(nil, &cmd)); err != nil {
				p.b.Fatal(err)
			}
			i++
		}
		for _, part := range p.partitions {
			if err := part.Flush(batch); err != nil {
				p.b.Fatal(err)
			}
		}
		if err := batch.Commit(); err != nil {
			p.b.Fatal(err)
		}
	}
}

// step applies a command to a partition and returns the number of keys that it processed.
func (p *putter) step(batch engine.Batch, part *storage.Partition, c *command.Command) int {
	p.b.Helper()
	res, err := part.Apply(batch, part.Meta().Applied+1, 1, command.Append(nil, c))
	if err == nil {
		err = part.Flush(batch)
	}
	if err != nil {
		p.b.Fatal(err)
	}
	return int(res.Count)
}
