package health_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

type builds = map[string]fieldindex.Progress

var (
	refusing = fieldindex.Progress{Lacking: 1, Percent: 40, RefusingFor: time.Minute}
	stalled  = fieldindex.Progress{Lacking: 1, Percent: 40, StalledFor: 5 * time.Minute}
)

func newIndex(name string, building builds) fieldindex.Status {
	s := fieldindex.Status{Definition: fieldindex.Definition{Name: name}, Building: building}
	for _, p := range building {
		s.Refusals |= p.Refusals
	}
	return s
}

func readyIndex(name string, building builds) fieldindex.Status {
	s := newIndex(name, building)
	s.HasBeenReady = true
	return s
}

func TestWhenIndexesAreAProblem(t *testing.T) {
	afterAnOutage := readyIndex("a", builds{"n1": {Lacking: 1}})
	afterAnOutage.Refusals = 0xfffffff0
	for name, c := range map[string]struct {
		index fieldindex.Status
		want  string // the check, and the problems
	}{
		"ready":                      {readyIndex("a", nil), "ok: 1 of 1 ready"},
		"a first build refuses":      {newIndex("a", builds{"n1": refusing}), "ok: 0 of 1 ready"},
		"a first build pauses":       {newIndex("a", builds{"n1": {Lacking: 1, StalledFor: 299 * time.Second}}), "ok: 0 of 1 ready"},
		"a new index is not known":   {newIndex("a", builds{"n1": {Unknown: true}}), "ok: 0 of 1 ready"},
		"a follower pauses":          {readyIndex("a", builds{"n1": stalled}), "ok: 0 of 1 ready"},
		"a follower does not know":   {readyIndex("a", builds{"n4": {Unknown: true}}), "ok: 0 of 1 ready"},
		"a leader hands over":        {readyIndex("a", builds{"n1": {RefusingFor: 2 * time.Second, Refusals: 0b111}}), "ok: 0 of 1 ready"},
		"two leaders hand over":      {readyIndex("a", builds{"n1": {Refusals: 0b111}, "n2": {Refusals: 0b111}}), "ok: 0 of 1 ready"},
		"the refusals have ended":    {afterAnOutage, "ok: 0 of 1 ready"},
		"a first build stands still": {newIndex("a", builds{"n1": stalled, "n2": refusing}), "warning: 0 of 1 ready, 1 stalled; index_stalled n1"},
		"a leader refuses":           {readyIndex("a", builds{"n1": refusing, "n2": stalled}), "warning: 0 of 1 ready, 1 unavailable; index_unavailable n1"},
		"a leader does not know":     {readyIndex("a", builds{"n2": {Unknown: true}}), "warning: 0 of 1 ready, 1 unavailable; index_unavailable n2"},
		"the refusing leadership moves": {
			readyIndex("a", builds{"n1": {Refusals: 0b110000}, "n2": {Refusals: 0b1100}, "n3": {RefusingFor: time.Second, Refusals: 0b11}}),
			"warning: 0 of 1 ready, 1 unavailable; index_unavailable n3",
		},
	} {
		f := cluster(4)
		for i := range f.Partitions {
			f.Partitions[i] = health.Partition{Leader: i % 3, Voters: []int{0, 1, 2}, Target: []int{0, 1, 2}}
		}
		c.index.Misfits = 7
		f.Indexes = []fieldindex.Status{c.index}
		r := health.Judge(f)
		check := r.Checks[slices.IndexFunc(r.Checks, func(c health.Check) bool { return c.Code == "indexes" })]
		got := fmt.Sprintf("%s: %s", check.State, check.Summary)
		for _, p := range r.Problems {
			got += "; " + p.Code + " " + p.Subject
		}
		if got != c.want || (r.Summary == "All is well.") != (check.State == health.OK) {
			t.Errorf("%s: got %q and %q, want %q", name, got, r.Summary, c.want)
		}
	}
	if slices.ContainsFunc(health.Judge(cluster(3)).Checks, func(c health.Check) bool { return c.Code == "indexes" }) {
		t.Error("a cluster without indexes lists their check")
	}
}

func TestStepsForIndexesFitTheCause(t *testing.T) {
	stuck := refusing
	stuck.StalledFor = time.Minute
	for name, c := range map[string]struct {
		progress fieldindex.Progress
		change   func(f *health.Facts)
		want     string
	}{
		"it builds":               {refusing, func(*health.Facts) {}, "Wait until the entries are built on n1."},
		"it builds beside damage": {refusing, func(f *health.Facts) { f.Nodes[0].Figures.DamagedReplicas = 1 }, "Wait until the entries are built"},
		"a full disk":             {refusing, func(f *health.Facts) { f.Nodes[0].Figures.DiskLevel = 1 }, "Free space on the disk of n1,"},
		"damage":                  {stuck, func(f *health.Facts) { f.Nodes[0].Figures.DamagedReplicas = 1 }, "Follow the steps for the damaged"},
		"a copy":                  {stuck, func(f *health.Facts) { f.Copies = []health.Copy{{Node: 0}} }, "Wait until the copies to n1"},
		"a copy to another node":  {stuck, func(f *health.Facts) { f.Copies = []health.Copy{{Node: 1}} }, "Look at the log of n1,"},
		"old metadata":            {fieldindex.Progress{Unknown: true}, func(*health.Facts) {}, "Look at the network between n1 and"},
		"a node is down":          {refusing, func(f *health.Facts) { stop(f, 2) }, "Start n3."},
	} {
		f := cluster(3)
		c.change(f)
		f.Indexes = []fieldindex.Status{readyIndex("a", builds{"n1": c.progress})}
		if steps := stepsFor(t, f, "index_unavailable"); !strings.HasPrefix(steps[0].Text, c.want) {
			t.Errorf("%s: the first step of %+v does not begin with %q", name, steps, c.want)
		}
	}
}

func TestSentencesAboutIndexes(t *testing.T) {
	f := cluster(3)
	f.Indexes = []fieldindex.Status{
		readyIndex("a", builds{"n1": refusing}), readyIndex("b", builds{"n1": refusing, "n2": refusing}), readyIndex("c", nil),
		newIndex("d", builds{"n3": stalled}),
	}
	const want = `index_unavailable for 1m0s: The indexes a and b refuse queries.
Queries get 503 index_building, because n1 and n2 lead partitions without having their entries. No record is affected.
- Wait until the entries are built on n1 and n2. "ringkv index list" shows the progress.
- Don't drop an index to create it again: all nodes would have to build it.
index_stalled for 5m0s: The first build of the index d has stalled on n3.
"ringkv index create" keeps waiting, and queries get 503 index_building while such a node leads a partition. No record is affected.
- Look at the log of n3, where the build stands still. "ringkv doctor" collects a bug report.
- index drop d`
	if got := groupsText(health.Judge(f)); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
