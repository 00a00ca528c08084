package worker_test

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/worker"
)

// BenchmarkPut measures puts through one worker with disks in memory, 64 a turn: without locks, while a transaction holds
// another key, and while a transaction waits for a third key.
func BenchmarkPut(b *testing.B) {
	for name, prepare := range map[string]func(*testNode){
		"free": func(*testNode) {},
		"beside a lock": func(m *testNode) {
			m.askAndSettle(txnPart{p: 0, seq: 1, age: 1, puts: []string{"x"}}.op())
		},
		"beside a waiter": func(m *testNode) {
			m.askAndSettle(txnPart{p: 0, seq: 9, age: 9, puts: []string{"x"}}.op())
			m.askAndWait(txnPart{p: 0, seq: 1, age: 1, puts: []string{"x", "y"}}.op())
		},
	} {
		b.Run(name, func(b *testing.B) {
			m := newTestNode(b)
			m.bootstrap()
			m.open()
			m.settle()
			prepare(m)
			m.write(b, func() *worker.Op { return put(0, "k", "v") })
		})
	}
}

// write runs b.N operations.
func (m *testNode) write(b *testing.B, next func() *worker.Op) {
	b.ReportAllocs()
	waiting := 0
	for i := range b.N {
		op := next()
		waiting++
		op.Done = func(op *worker.Op) {
			if waiting--; op.Err != nil {
				b.Fatal(op.Err)
			}
		}
		m.worker.Submit(op)
		if i%64 == 63 {
			m.settle()
			m.sent = m.sent[:0]
		}
	}
	m.settle()
	if waiting != 0 {
		b.Fatalf("%d have no answer", waiting)
	}
}
