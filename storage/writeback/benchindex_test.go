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
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/writeback"
)

// openReplicas returns empty replicas on the engines of a node.
func openReplicas(b *testing.B, indexed bool) *replicas {
	b.Helper()
	tables, err := badgerdb.Open(badgerdb.Config{Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	e := writeback.New(tables)
	e.ScanOnly(layout.IndexEntries())
	r := newReplicas(b, e)
	b.Cleanup(func() { r.must(e.Close()) })
	if indexed {
		r.must(storage.CreateIndex(e))
	}
	return r
}

func (r *replicas) write(kind command.Kind, key []byte, bytes int) {
	r.apply(r.ring.Partition(key), &command.Command{Kind: kind, Key: key, Value: make([]byte, bytes)})
}

func (r *replicas) finishBatch() {
	if r.batch != nil {
		r.commit()
	}
}

// measure reports the processor time of a step, with that of flushes and merges.
func measure(b *testing.B, step func(i int)) {
	b.Helper()
	b.ReportAllocs()
	start, i := process.OwnCPU(), 0
	for ; b.Loop(); i++ {
		step(i)
	}
	b.ReportMetric(float64(process.OwnCPU()-start)/float64(i), "cpu-ns/op")
}

// BenchmarkIndexedWrites measures what the key index adds to puts.
func BenchmarkIndexedWrites(b *testing.B) {
	for _, kind := range []string{"create", "overwrite"} {
		for _, indexed := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/index=%t", kind, indexed), func(b *testing.B) {
				r, keys := openReplicas(b, indexed), 1<<30
				if kind == "overwrite" {
					for keys = 0; keys < benchKeys/2; keys++ {
						r.put(keys, 100)
					}
				}
				rng := rand.New(rand.NewPCG(1, 2))
				measure(b, func(int) { r.put(rng.IntN(keys), 100) })
				r.finishBatch()
			})
		}
	}
}

// BenchmarkListing measures one node's part of a listing among 50,000 keys, the newest of them in the memtable. The node leads a third
// of the partitions.
func BenchmarkListing(b *testing.B) {
	const keys = 50_000
	r := openReplicas(b, true)
	for _, n := range rand.New(rand.NewPCG(1, 2)).Perm(keys) {
		r.put(n, 100)
		if n < keys/10 {
			r.write(command.KindPut, fmt.Appendf(nil, "{tag}/%08d", n), 100)
		}
	}
	r.finishBatch()
	led := func(p ring.PartitionID) bool { return p%3 == 0 }
	for _, found := range []int{0, 10, 100} {
		b.Run(fmt.Sprintf("index/%d", found), func(b *testing.B) {
			measure(b, func(i int) {
				from := i * 997 % (keys - found)
				o := storage.ScanOptions{Start: append(benchKey(from), 0), End: benchKey(from + 1 + found), Limit: 1000}
				v := r.engine.View()
				_, _, err := storage.ScanIndex(v, storage.IndexScanOptions{ScanOptions: o, Partitions: led})
				v.Close()
				r.must(err)
			})
		})
		b.Run(fmt.Sprintf("tag/%d", found), func(b *testing.B) {
			measure(b, func(i int) {
				from := i * 997 % (keys/10 - found)
				o := storage.ScanOptions{Start: fmt.Appendf(nil, "{tag}/%08d!", from), End: fmt.Appendf(nil, "{tag}/%08d", from+1+found), Limit: 1000}
				v := r.engine.View()
				_, _, err := storage.Scan(v, r.ring.Partition(o.Start), o)
				v.Close()
				r.must(err)
			})
		})
	}
}

// BenchmarkQueue adds a job to a queue of 30,000, finds the first one and deletes it. Compare runs of several lengths.
func BenchmarkQueue(b *testing.B) {
	const waiting = 30_000
	job := func(n int) []byte { return fmt.Appendf(nil, "{jobs}/%09d", n) }
	for _, through := range []string{"partition", "index"} {
		b.Run(through, func(b *testing.B) {
			r := openReplicas(b, true)
			for n := range waiting {
				r.write(command.KindPut, job(n), 100)
			}
			first := storage.ScanOptions{Start: []byte("{jobs}/"), End: []byte("{jobs}0"), Limit: 1}
			measure(b, func(i int) {
				r.write(command.KindPut, job(waiting+i), 100)
				r.finishBatch()
				v := r.engine.View()
				var err error
				if through == "index" {
					_, _, err = storage.ScanIndex(v, storage.IndexScanOptions{ScanOptions: first, Partitions: func(ring.PartitionID) bool { return true }})
				} else {
					_, _, err = storage.Scan(v, r.ring.Partition(first.Start), first)
				}
				v.Close()
				r.must(err)
				r.write(command.KindDelete, job(i), 0)
			})
			r.finishBatch()
		})
	}
}

// BenchmarkFolders lists 1,000 journals with a delimiter. Their numbers of entries take turns.
func BenchmarkFolders(b *testing.B) {
	const journals = 1000
	for _, sizes := range [][]int{{1}, {10}, {50}, {100}, {300}, {1, 100}, {100, 1, 1, 1, 1, 1, 1, 1, 1, 1}} {
		b.Run(fmt.Sprint(sizes), func(b *testing.B) {
			r := openReplicas(b, true)
			for j := range journals {
				key := fmt.Appendf(nil, "ledger/{%04d}", j)
				r.write(command.KindPut, key, 3)
				for n := range sizes[j%len(sizes)] {
					r.write(command.KindPut, command.EntryKey(key, int64(n+1)), 100)
				}
			}
			r.finishBatch()
			o := storage.IndexScanOptions{
				ScanOptions: storage.ScanOptions{
					Start: []byte("ledger/"), End: []byte("ledger0"), Folders: storage.Folders{PrefixBytes: len("ledger/"), Delimiter: "/"},
				},
				Partitions: func(ring.PartitionID) bool { return true },
			}
			measure(b, func(int) {
				v := r.engine.View()
				items, _, err := storage.ScanIndex(v, o)
				v.Close()
				r.must(err)
				if len(items) != 2*journals {
					b.Fatalf("%d counters and folders", len(items))
				}
			})
		})
	}
}
