package main

import (
	"strings"
	"testing"
	"time"
)

func TestPrintGoals(t *testing.T) {
	tab := &table{goals: goalsOf(1000)}
	add := func(what string, s system, ops int, cpu time.Duration) {
		tab.add(what, s, &result{elapsed: time.Second, ops: ops, serverCPU: cpu})
	}
	add(loadPut, ringkv(""), 3000, 300*time.Millisecond)
	add(loadPut, etcd(""), 1000, 200*time.Millisecond)
	add(loadGet, ringkv(""), 2000, time.Second)
	add(loadRead16, ringkv(""), 1000, 300*time.Millisecond)
	add(loadRead16, etcd(""), 1000, 200*time.Millisecond)
	var out strings.Builder
	if err := tab.print(&out); err != nil {
		t.Fatal(err)
	}
	const want = `---|
| put, each store's own Go client | 3000/s, 100 µs | 1000/s, 200 µs | 3.00 | at least 3 | yes |
| get, the same | 2000/s, 500 µs |  |  | at least 3 |  |
| 16 random keys read in one transaction | 300 µs, 1000/s | 200 µs, 1000/s | 1.50 | at most 1 | no |
`
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("printed %s\nwant the end %s", &out, want)
	}
}
