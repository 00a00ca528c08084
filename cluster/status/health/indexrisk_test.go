package health_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
)

// builtOnly is a node that has indexed only these partitions.
func builtOnly(partitions ...int) fieldindex.Progress {
	return fieldindex.Progress{Lacking: 8 - len(partitions), Built: fieldindex.PartitionsOf(partitions...)}
}

func TestWhenQueriesDependOnOneNode(t *testing.T) {
	r, _ := ring.New(8)
	tag, none := int(r.Partition([]byte("{t}/"))), builtOnly()
	tagged := func(b builds) fieldindex.Status {
		x := readyIndex("a", b)
		x.Prefix = []byte("{t}/")
		return x
	}
	unconfirmed := readyIndex("a", builds{"n2": none})
	unconfirmed.Unconfirmed = []string{"n3"}
	type indexes = []fieldindex.Status
	for name, c := range map[string]struct {
		zones   string // of the nodes, which all vote in all partitions
		indexes indexes
		want    string // the beginning of the summary
	}{
		"two of three have it":     {"---", indexes{readyIndex("a", builds{"n2": none})}, "All is well."},
		"one of three has it":      {"---", indexes{readyIndex("a", builds{"n2": none, "n3": builtOnly(0, 7)})}, "6 of 8 partitions have too few"},
		"their gaps differ":        {"---", indexes{readyIndex("a", builds{"n2": builtOnly(0, 1, 2, 3), "n3": builtOnly(4, 5, 6, 7)})}, "All is well."},
		"each lacks another index": {"---", indexes{readyIndex("a", builds{"n2": none}), readyIndex("b", builds{"n3": none})}, "8 of 8"},
		"one has not confirmed it": {"---", indexes{unconfirmed}, "8 of 8"},
		"a first build":            {"---", indexes{newIndex("a", builds{"n2": none, "n3": none})}, "All is well."},
		"a follower has not heard": {"---", indexes{readyIndex("a", builds{"n2": none, "n3": {Unknown: true}})}, "8 of 8"},
		"two replicas":             {"--", indexes{readyIndex("a", builds{"n2": none})}, "All is well."},
		"two of five have it":      {"-----", indexes{readyIndex("a", builds{"n3": none, "n4": none, "n5": none})}, "All is well."},
		"one of five has it":       {"-----", indexes{readyIndex("a", builds{"n2": none, "n3": none, "n4": none, "n5": none})}, "8 of 8"},
		"two in one zone have it":  {"aabbc", indexes{readyIndex("a", builds{"n3": none, "n4": none, "n5": none})}, "8 of 8"},
		"two zones have it":        {"ababc", indexes{readyIndex("a", builds{"n3": none, "n4": none, "n5": none})}, "All is well."},
		"the tag's partition":      {"---", indexes{tagged(builds{"n2": none, "n3": none})}, "1 of 8 partitions has too few"},
		"other partitions":         {"---", indexes{tagged(builds{"n2": none, "n3": builtOnly(tag)})}, "All is well."},
	} {
		f := inZones(c.zones, []int{0, 1, 2, 3, 4}[:len(c.zones)]...)
		f.Indexes = c.indexes
		if got := health.Judge(f).Summary; !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}

	f := inZones("---", 0, 1, 2)
	f.Partitions[(tag+1)%8].Leader = 2
	f.Indexes = indexes{tagged(builds{"n3": {Unknown: true}})}
	if r := health.Judge(f); r.State != health.OK {
		t.Errorf("the leader of another partition has not heard of a tagged index: %s", r.Summary)
	}
}

func TestSentencesAboutAnIndexAtRisk(t *testing.T) {
	f := cluster(3)
	f.Indexes = []fieldindex.Status{readyIndex("a", builds{"n2": builtOnly(0), "n3": builtOnly()}), readyIndex("b", nil)}
	p := health.Judge(f).Problems[0]
	got := []string{p.Code, p.Summary, p.Effect}
	for _, s := range p.Steps {
		got = append(got, s.Text)
	}
	if want := []string{
		"index_at_risk", "7 of 8 partitions have too few replicas with the index a.",
		"n2 and n3 have not reported complete entries. Without n1, queries would get 503 index_building. No record is affected.",
		"Don't stop a node until this problem clears.", `Wait until the entries are built on n2 and n3. "ringkv index list" shows the progress.`,
	}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAdviceKeepsTheIndexedReplicas(t *testing.T) {
	f := inZones("----", 0, 1, 2)
	f.Indexes = []fieldindex.Status{readyIndex("a", builds{"n3": builtOnly()})}
	f.Nodes[1].Sick = &health.Sickness{Deposed: 3}
	drains := func() bool {
		return slices.ContainsFunc(stepsFor(t, f, "sick_node"), func(s health.Step) bool { return s.Action == "drain n2" })
	}
	if drains() {
		t.Error("it advises a drain that leaves the index only on n1")
	}
	if f.Indexes[0].Building = nil; !drains() {
		t.Error("it advises no drain, although all replicas have the index")
	}

	f.Indexes[0].Building = builds{"n2": builtOnly(), "n3": builtOnly()}
	f.Nodes[2].Version = "1.3.9"
	if first := stepsFor(t, f, "mixed_versions")[0].Text; !strings.HasPrefix(first, "Don't restart") {
		t.Errorf("only n1 has the index, but the first step of the upgrade is %q", first)
	}
}
