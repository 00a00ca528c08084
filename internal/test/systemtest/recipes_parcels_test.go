package systemtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// parcelPrograms are the recipe in Go and in Python.
var parcelPrograms = [2]string{"parcels", "parcels.py"}

// TestParcelsRecipe runs the recipe parcels in both languages on the same keys, while its commands, its workers and the nodes are killed.
// Each event must be notified once, both languages must find the same parcels, and retention must leave no key of a delivered one.
func TestParcelsRecipe(t *testing.T) {
	tier.Search(t)
	fleet.InBothShapes(t, testParcels)
}

// startParcels starts a cluster with the indexes of the recipe.
func startParcels(t *testing.T) *recipes {
	python, err := exec.LookPath("python3")
	if err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	r := startRecipes(t, "./recipes/parcels")
	script := "#!/bin/sh\nPYTHONPATH=../../../api/python exec '" + python + "' -B ../../../recipes/parcels/parcels.py \"$@\"\n"
	if err := os.WriteFile(r.dir+"parcels.py", []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, program := range parcelPrograms {
		r.eventually(program+" creates the indexes", func() bool { return r.run(nil, program, "create-indexes").Wait() == nil })
	}
	return r
}

func testParcels(t *testing.T) {
	r := startParcels(t)
	commands := [][]string{{"parcels", "notify"}, {"parcels.py", "sweep", "0"}, {"parcels.py", "notify"}, {"parcels", "sweep", "0"}}
	var workers []*program
	for _, command := range commands {
		workers = append(workers, r.run(nil, command[0], command[1:]...))
	}
	var (
		handhelds sync.WaitGroup
		begun     atomic.Int64
		carried   sync.Map // the n of each parcel that has all its scans
		stop      atomic.Bool
	)
	defer handhelds.Wait()
	defer stop.Store(true)
	for range 3 {
		handhelds.Go(func() {
			for !stop.Load() {
				n := int(begun.Add(1))
				r.carryParcel(n)
				carried.Store(n, true)
			}
		})
	}
	for round, command := range commands {
		next := begun.Load() + 6
		r.eventually("more parcels", func() bool { return begun.Load() >= next })
		i := round % 3
		workers[round].kill()
		r.Nodes[i].Kill()
		workers[round] = r.run(nil, command[0], command[1:]...)
		r.Start(i)
		r.Ready(i)
		r.checkParcelSearches(parcelPrograms[round%2], &carried)
	}
	stop.Store(true)
	handhelds.Wait()
	r.auditParcels(int(begun.Load()))
	for _, program := range parcelPrograms {
		r.checkParcelSearches(program, &carried)
	}
}

// parcelNumber contains what would break the tag of a key, or hide a journal from its group.
func parcelNumber(n int) string { return fmt.Sprintf("DE/%03d {ö}", n) }

// carryParcel sends the scans of parcel n out of order, and each in both languages. A third of the parcels is delivered, a third is
// overdue, and the others are on time. Some commands are killed before they run again.
func (r *recipes) carryParcel(n int) {
	number, deadline := parcelNumber(n), "2999-01-01T00:00:00Z"
	if n%3 == 1 {
		deadline = "2001-01-01T00:00:00Z"
	}
	steps := [][]string{
		{"create", number, "c/{7}", "HAM", deadline},
		{"scan", number, "s2", "loaded", "Köln/Süd", time.Date(2027, 1, 1, 0, 0, -n, 0, time.UTC).Format(time.RFC3339)},
		{"scan", number, "s1", "sorted", "HAM", "2026-01-01T00:00:00Z"},
	}
	for i, args := range steps {
		killed := r.run(nil, parcelPrograms[(n+i)%2], args...)
		r.Pause(time.Duration(n*7%40) * 5 * time.Millisecond)
		killed.kill()
		r.finish(parcelPrograms[(n+i+1)%2], args...)
	}
	for delivered := n%3 != 0; !delivered && r.T.Context().Err() == nil; {
		p := r.run(nil, parcelPrograms[n%2], "scan", number, "s3", "delivered", "BRE", "2026-06-01T00:00:00Z")
		delivered = p.Wait() == nil || p.ProcessState.ExitCode() == 3 // an earlier attempt has succeeded, and the parcel is removed
	}
}

// checkParcelSearches requires, beside the writers, that both searches find each undelivered parcel that has all its scans exactly once.
func (r *recipes) checkParcelSearches(program string, carried *sync.Map) {
	var want []string
	for n := range carried.Range {
		if n := n.(int); n%3 != 0 {
			want = append(want, parcelNumber(n))
		}
	}
	for _, query := range [][]string{{"depot", "Köln/Süd", "loaded"}, {"customer", "c/{7}"}} {
		found := map[string]int{}
		for _, number := range r.parcelNumbers(program, query...) {
			found[number]++
		}
		for _, number := range want {
			if found[number] != 1 {
				r.T.Errorf("%s %s finds %q %d times", program, query[0], number, found[number])
			}
		}
	}
}

// checkParcelIndexes requires that each index has exactly the parcels that are left, and no misfit.
func (r *recipes) checkParcelIndexes(left []string) {
	want := slices.Sorted(slices.Values(left))
	for _, name := range []string{"parcels-by-depot", "parcels-by-customer", "parcels-by-deadline", "parcels-by-update", "parcels-by-offer"} {
		if got := r.indexedParcels(name, client.QueryOptions{}); !slices.Equal(got, want) {
			r.T.Errorf("%s has %q, want %q", name, got, want)
		}
		if got := r.indexedParcels(name, client.QueryOptions{Misfits: true}); len(got) > 0 {
			r.T.Errorf("%s has the misfits %q", name, got)
		}
	}
}

// indexedParcels returns the sorted numbers of the parcels that a query selects.
func (r *recipes) indexedParcels(index string, opts client.QueryOptions) (numbers []string) {
	for item, err := range r.c.Query(r.T.Context(), index, opts) {
		var p struct{ Number string }
		if err := cmp.Or(err, item.JSON(&p)); err != nil {
			r.T.Error(err)
		}
		numbers = append(numbers, p.Number)
	}
	slices.Sort(numbers)
	return numbers
}

func (r *recipes) auditParcels(parcels int) {
	var left []string // the longest waiting first
	notices := map[string]int64{}
	for n := parcels; n > 0; n-- {
		for _, kind := range []string{"created", "loaded", "sorted", [...]string{"delivered", "escalated", ""}[n%3]} {
			notices[kind]++
		}
		if n%3 != 0 {
			left = append(left, parcelNumber(n))
		}
	}
	delete(notices, "")
	r.T.Logf("%d parcels, with the events %v", parcels, notices)
	events := 3*len(left) + int(notices["escalated"])
	for prefix, want := range map[string]int{
		"parcels/": len(left), "parcel-notifier/{": len(left), "parcel-events/": len(left) + events, "index/": 0,
	} {
		r.eventually(fmt.Sprintf("%s has %d keys", prefix, want), func() bool { return len(r.values(prefix)) == want })
	}
	for kind, want := range notices {
		r.eventually(fmt.Sprintf("%d events %s are notified", want, kind), func() bool { return r.number("parcel-notices/{all}/"+kind) == want })
	}
	r.checkParcelIndexes(left)
	if got := r.indexedParcels("parcels-by-deadline", client.QueryOptions{Equal: []any{"loaded", true}}); len(got) != int(notices["escalated"]) {
		r.T.Errorf("%q are escalated, want %d parcels", got, notices["escalated"])
	}
	for _, program := range parcelPrograms {
		if got := r.parcelNumbers(program, "depot", "Köln/Süd", "loaded"); !slices.Equal(got, left) {
			r.T.Errorf("%s finds %q at the depot, want %q", program, got, left)
		}
		if got := r.parcelNumbers(program, "depot", "Köln", "Süd/loaded"); len(got) > 0 {
			r.T.Errorf("%s finds %q at another depot", program, got)
		}
	}
	inGo, inPython := r.parcelNumbers("parcels", "customer", "c/{7}"), r.parcelNumbers("parcels.py", "customer", "c/{7}")
	if len(inGo) != len(left) || !slices.Equal(inGo, inPython) {
		r.T.Errorf("the customer has %q in Go, and %q in Python", inGo, inPython)
	}
}

func (r *recipes) parcelNumbers(program string, query ...string) (numbers []string) {
	for line := range strings.Lines(r.finish(program, query...).out.String()) {
		var p struct{ Number string }
		if err := json.Unmarshal([]byte(line), &p); err != nil {
			r.T.Error(err)
		}
		numbers = append(numbers, p.Number)
	}
	return numbers
}
