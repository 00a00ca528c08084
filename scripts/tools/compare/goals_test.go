package main

import (
	"strings"
	"testing"
	"time"
)

func TestPrintGoals(t *testing.T) {
	tab := &table{goals: goalsOf(1000)}
	add := func(what string, s system, ops int, cpu time.Duration) {
		tab.add(what, s, &result{elapsed: time.Second, ops: ops, serverCPU: cpu, busiestCPU: cpu / 2})
	}
	add(loadPut, ringkv(""), 3000, 300*time.Millisecond)
	add(loadPut, etcd(""), 1000, 200*time.Millisecond)
	add(loadPut, withFewPartitions("", "ringkv", 1), 2000, 100*time.Millisecond)
	add(loadGet, ringkv(""), 2000, time.Second)
	add(loadRead16, ringkv(""), 1000, 300*time.Millisecond)
	add(loadRead16, etcd(""), 1000, 200*time.Millisecond)
	var out strings.Builder
	if err := tab.print(&out); err != nil {
		t.Fatal(err)
	}
	const want = `---|
| put, each store's own Go client | 3000/s, 100 µs, busiest node 50 µs | 1000/s, 200 µs, busiest node 100 µs | 3.00 | at least 3 | yes |
| get, the same | 2000/s, 500 µs, busiest node 250 µs |  |  | at least 3 |  |
| 16 random keys read in one transaction | 300 µs, 1000/s, busiest node 150 µs | 200 µs, 1000/s, busiest node 100 µs | 1.50 | at most 1 | no |
| 1 partition: put | 2000/s, 50 µs, busiest node 25 µs | 1000/s, 200 µs, busiest node 100 µs | 2.00 | at least 3 | no |
`
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("printed %s\nwant the end %s", &out, want)
	}
}
