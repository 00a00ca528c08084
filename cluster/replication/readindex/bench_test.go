package readindex_test

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/ring"
)

// BenchmarkRead measures the reads of a leader of 64 groups with three voters, including the responses: one at a time, and one
// of each group together.
func BenchmarkRead(b *testing.B) {
	const groups = 64
	for _, c := range []struct {
		name  string
		reads int
	}{{"one", 1}, {"one of each group", groups}} {
		b.Run(c.name, func(b *testing.B) {
			r := readindex.NewTracker()
			witnesses := map[ring.NodeID]*readindex.TermTable{1: readindex.NewTermTable(1), 3: readindex.NewTermTable(3)}
			for p := range ring.PartitionID(groups) {
				st := leading(p, 1, 2, 3)
				r.Update(&st)
				for n, w := range witnesses {
					w.Set(p, idOf(n), term)
				}
			}
			tag := new(int)
			b.ReportAllocs()
			next := ring.PartitionID(0)
			for b.Loop() {
				for range c.reads {
					next = (next + 1) % groups
					r.Read(next, tag)
				}
				for r.Pending() > 0 {
					r.SendRequests()
					asks := r.Take().Requests
					for i := range asks {
						a := witnesses[asks[i].To].Check(&asks[i].Request)
						r.HandleResponse(asks[i].To, &a)
					}
				}
				r.Take()
			}
		})
	}
}
