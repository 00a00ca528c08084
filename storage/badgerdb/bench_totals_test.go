package badgerdb_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/ringkv/ringkv/cluster/requests/totaling"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/totals"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// BenchmarkTotal computes a leader's part of a total from the tables, and reports the CPU time for each record. The records are half of
// the keys, and were written in four rounds, so that the scan merges several runs.
func BenchmarkTotal(b *testing.B) {
	const records, rounds = 200_000, 4
	p := newPutter(b, b.TempDir())
	p.partitions = p.partitions[:1]
	for round := range rounds {
		for i := round; i < records; i += rounds {
			for _, prefix := range []string{"bill/", "ship/"} {
				p.applyAlone(&command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "%s%07d", prefix, i), Value: shipment(i)})
			}
		}
		p.sync()
	}
	sum := totals.Spec{
		GroupBy: []fieldindex.Field{{Pointer: "/carrier", Type: fieldindex.Text}},
		Of:      []fieldindex.Field{{Pointer: "/price", Type: fieldindex.Number}},
	}
	for name, spec := range map[string]totals.Spec{"count": {}, "sum": sum} {
		b.Run(name, func(b *testing.B) {
			plan, err := totals.NewPlan(spec)
			if err != nil {
				b.Fatal(err)
			}
			v := p.e.View()
			defer v.Close()
			req := totaling.Request{Plan: plan, Start: []byte("ship/"), End: []byte("ship0")}
			cpu := process.OwnCPU()
			for b.Loop() {
				if _, err := totaling.Scan(req, totaling.Source{View: v, Partitions: []ring.PartitionID{0}}); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64((process.OwnCPU()-cpu).Nanoseconds())/float64(b.N*records), "cpu-ns/record")
		})
	}
	if err := p.e.Close(); err != nil {
		b.Fatal(err)
	}
}

func shipment(i int) []byte {
	const format = `{"id":%d,"customer":"c%05d","carrier":"carrier %d","state":"delivered","created":"2027-03-01T10:00:00Z",` +
		`"price":%d.%02d,"to":{"street":"%d Harbour Road","zip":"%05d"},"tracking":"%016x"}`
	r := rand.New(rand.NewPCG(uint64(i), 1))
	return fmt.Appendf(nil, format, i, r.IntN(10_000), r.IntN(8), 1+r.IntN(499), r.IntN(100), r.IntN(200), r.IntN(100_000), r.Uint64())
}
