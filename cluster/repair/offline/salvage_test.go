package offline_test

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/txn"
)

var (
	seedFlag  = flag.Uint64("seed", 0, "run TestSalvageKeepsPromises with this seed only")
	seedsFlag = flag.Uint64("seeds", 200, "how many seeds TestSalvageKeepsPromises runs")
)

// TestSalvageKeepsPromises stops three nodes at a random moment, loses some of them, and salvages the others. What a client was told to
// be written is there if a node that is left had received it. A transaction is there completely, or not at all, or it is reported.
func TestSalvageKeepsPromises(t *testing.T) {
	var sum stats
	first, last := seed.Base(t)+1, seed.Base(t)+*seedsFlag
	if *seedFlag != 0 {
		first, last = *seedFlag, *seedFlag
	}
	for s := first; s <= last && !t.Failed(); s++ {
		w := newWorld(t, s)
		for range 50 + w.rng.IntN(300) {
			w.step()
		}
		w.check(&sum)
		if t.Failed() {
			t.Logf("to repeat: -seed %d", s)
		}
	}
	t.Logf("%+v", sum)
	if *seedFlag == 0 && (sum.acknowledged == 0 || sum.leftOut == 0 || sum.inPart == 0 || sum.revived == 0 || sum.ghosts == 0) {
		t.Error("not every case occurred")
	}
}

type stats struct{ acknowledged, aborted, revived, leftOut, inPart, ghosts int }

// check loses some nodes, and compares a backup from the others with what the clients know.
func (w *world) check(sum *stats) {
	w.t.Helper()
	var left []int
	var found []*offline.Node
	for _, i := range w.rng.Perm(nodes)[:1+w.rng.IntN(nodes)] {
		left = append(left, i)
		found = append(found, w.stopped(i))
	}
	var file bytes.Buffer
	report, err := offline.Salvage(w.t.Context(), found, &file)
	if err != nil {
		w.t.Fatal(err)
	}
	keys := keysOf(w.t, &file)
	received := func(g *group, at int) bool {
		return at >= 0 && slices.ContainsFunc(left, func(i int) bool { return at < g.has[i] })
	}
	for _, p := range w.puts {
		if p.at < p.g.committed() && received(p.g, p.at) && !keys[p.key] {
			w.t.Errorf("key %s of partition %d is missing, and a node had it", p.key, p.g.id)
		}
	}
	for _, g := range w.groups {
		for i := range g.ghosts {
			sum.ghosts++
			if keys[fmt.Sprint("ghost", g.id, i)] && received(g, g.cut) {
				w.t.Errorf("partition %d has an entry that a newer leader has replaced", g.id)
			}
		}
	}
	reported := make(map[string]*offline.Txn)
	for i := range report.Txns {
		reported[report.Txns[i].ID] = &report.Txns[i]
	}
	for _, t := range w.txns {
		w.checkTxn(t, keys, received, reported, len(left) > nodes/2, sum)
	}
}

func (w *world) checkTxn(
	t *transfer, keys map[string]bool, received func(*group, int) bool, reported map[string]*offline.Txn, whole bool, sum *stats,
) {
	w.t.Helper()
	there, had := 0, 0
	report := reported[txn.FormatID(t.id, t.groups[0].id, "c")]
	for i, key := range t.keys {
		if keys[key] {
			there++
		}
		if received(t.groups[i], t.prepared[i]) {
			had++
		}
	}
	n := len(t.groups)
	switch {
	case t.told == "aborted" && there == n && report != nil: // the replicas that know it are lost
		sum.revived++
	case t.told == "aborted":
		sum.aborted++
		if there > 0 {
			w.t.Errorf("transaction %v was aborted, and %d of its %d keys are there", t.id, there, n)
		}
	case t.told == "committed":
		sum.acknowledged++
		if there < n && (whole || had == n) {
			w.t.Errorf("transaction %v committed, and %d of its %d keys are there", t.id, there, n)
		}
		if there < n && had > 0 && report == nil && !w.short {
			w.t.Errorf("transaction %v committed, has %d of its %d keys, and is not reported", t.id, there, n)
		}
	case there > 0 && there < n && report == nil && !w.short:
		w.t.Errorf("transaction %v has %d of its %d keys, and is not reported", t.id, there, n)
	}
	switch {
	case report == nil:
	case len(report.Keys) == 0 && !w.short:
		w.t.Errorf("transaction %v is reported without its keys", t.id)
	case whole:
		w.t.Errorf("transaction %v is reported, and most replicas were found: %+v", t.id, report)
	case len(report.Written) > 0:
		sum.inPart++
	default:
		sum.leftOut++
	}
}

func keysOf(t *testing.T, file io.Reader) map[string]bool {
	t.Helper()
	values, _ := contentsOf(t, file)
	keys := make(map[string]bool)
	for key := range values {
		keys[key] = true
	}
	return keys
}
