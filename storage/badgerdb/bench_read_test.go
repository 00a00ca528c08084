package badgerdb_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
)

// BenchmarkReads reads a million keys with values of 256 bytes, on the last level and in three tables of level 0. It reports the
// processor time of the process, which other load on the machine hardly changes.
func BenchmarkReads(b *testing.B) {
	const keys, perCommit = 1_000_000, 20_000
	key := func(n int) []byte { return fmt.Appendf(nil, "\x00\x01\x10user/%012d", n) }
	e, err := badgerdb.Open(badgerdb.Config{Dir: b.TempDir()})
	check := func(b *testing.B, err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	check(b, err)
	defer e.Close()
	commit := func(first, step int) {
		writes, value := make([]engine.Write, perCommit), make([]byte, 256)
		for i := range writes {
			writes[i] = engine.Write{Key: key(2 * (first + i*step)), Value: value}
		}
		check(b, e.WriteAll(writes))
	}
	for first := 0; first < keys; first += perCommit {
		commit(first, 1)
	}
	check(b, e.Compact())
	for first := range 3 {
		commit(first, keys/perCommit)
	}
	v := e.View()
	defer v.Close()
	scan := func(limit int) func(n int) error {
		return func(n int) error {
			left := limit
			return v.Scan(key(2*n), nil, false, func(_, _ []byte) (bool, error) { left--; return left > 0, nil })
		}
	}
	for _, c := range []struct {
		name string
		read func(n int) error
	}{
		{"get", func(n int) error { _, err := v.Get(key(2 * n)); return err }},
		{"absent", func(n int) error { _, _ = v.Get(key(2*n + 1)); return nil }},
		{"scan 1", scan(1)},
		{"scan 1000", scan(1000)},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			runtime.GC()
			before := process.OwnCPU()
			for b.Loop() {
				check(b, c.read(rand.N(keys)))
			}
			b.ReportMetric(float64(process.OwnCPU()-before)/float64(b.N), "cpu-ns/op")
		})
	}
	b.Run("merge", func(b *testing.B) {
		before := process.OwnCPU()
		for b.Loop() {
			commit(0, keys/perCommit)
			check(b, e.Compact())
		}
		b.ReportMetric(float64(process.OwnCPU()-before)/float64(b.N)/keys, "cpu-ns/key")
	})
}
