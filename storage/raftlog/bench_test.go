//go:build unix

package raftlog_test

import (
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// batches writes b.N entries of 256 bytes, 64 in a batch for 64 groups, and compacts as a node does.
func batches(b *testing.B, sync bool) {
	l := openOS(b, b.TempDir())
	const groups = 64
	entries := run(1, 1, 1, 256)
	var batch raftlog.Batch
	b.ReportAllocs()
	b.ResetTimer()
	before := process.OwnCPU()
	for n := 0; n < b.N; n += groups {
		batch.Clear()
		index := uint64(n/groups) + 1
		entries[0].Index = index
		for g := range raftlog.GroupID(groups) {
			batch.Append(g, entries)
			if index%1000 == 0 {
				batch.Compact(g, index-100)
			}
		}
		if err := l.Write(&batch, sync); err != nil {
			b.Fatal(err)
		}
		if index%100 == 0 {
			if _, err := l.Reclaim(1 << 20); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64(process.OwnCPU()-before)/float64(b.N), "cpu-ns/op")
	b.ReportMetric(float64(l.Stats().Segments), "segments")
}

// BenchmarkWriteEntry writes batches of 64 entries of 256 bytes without an fsync. On two cores of an AMD EPYC, an entry takes 0.7 µs.
func BenchmarkWriteEntry(b *testing.B)       { batches(b, false) }
func BenchmarkWriteEntrySynced(b *testing.B) { batches(b, true) }

// BenchmarkWriteSingleSynced writes one small entry with an fsync.
func BenchmarkWriteSingleSynced(b *testing.B) {
	l := openOS(b, b.TempDir())
	var batch raftlog.Batch
	for n := range b.N {
		batch.Clear()
		batch.Append(1, run(uint64(n)+1, 1, 1, 256))
		if err := l.Write(&batch, true); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkReadEntry reads single entries, from the cache or from the file.
func BenchmarkReadEntry(b *testing.B) {
	for name, back := range map[string]uint64{"tail": 100, "file": 20_000} {
		b.Run(name, func(b *testing.B) {
			l := openOS(b, b.TempDir())
			var batch raftlog.Batch
			batch.Append(1, run(1, 1, 30_000, 256))
			if err := l.Write(&batch, false); err != nil {
				b.Fatal(err)
			}
			index := l.LastIndex(1) - back
			b.ReportAllocs()
			for b.Loop() {
				if _, err := l.Entries(1, index, index+1, 1<<20); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
