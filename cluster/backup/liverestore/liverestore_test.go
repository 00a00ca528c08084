package liverestore

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/seed"
)

const (
	abc = "{j}=3 {j}#1=a {j}#2=b {j}#3=c"
	// id has the form of an entry, but is a time in nanoseconds or the like.
	id = "#1700000000000000000"
)

// large is abc with a first entry that fills a chunk.
var large = strings.Replace(abc, "=a", "="+strings.Repeat("a", chunkBytes), 1)

// rule is one case of a restore.
type rule struct {
	source, cluster string
	want            string
	overwritten     string // with Overwrite; default: want
	restarted       string
}

var rules = map[string]rule{
	"a deleted journal": {source: abc + " other=x", want: abc + " other=x"},
	"several chunks":    {source: large, want: large},
	"a longer journal":  {source: abc, cluster: "{j}=4 {j}#3=c {j}#4=d", want: "{j}=4 {j}#1=a {j}#2=b {j}#3=c {j}#4=d"},
	"a shorter journal": {source: abc, cluster: "{j}=2 {j}#2=b", want: abc},
	"a counter of 0":    {source: abc, cluster: "{j}=0", want: abc},
	"trimmed since":     {source: abc, cluster: "{j}=9", want: "{j}=9 {j}#1=a {j}#2=b {j}#3=c"},
	"trimmed before":    {source: "{j}=3", cluster: "{j}=5 {j}#5=e", want: "{j}=5 {j}#5=e"},
	"a deleted counter": {source: abc, cluster: "{j}#4=d {j}#5=e {j}#7=g", want: "{j}=7 {j}#1=a {j}#2=b {j}#3=c {j}#4=d {j}#5=e {j}#7=g"},
	"a counter behind the cluster's entries": {
		source: "{j}=1 {j}#1=a", cluster: "{j}=1 {j}#1=a {j}#2=b {j}#3=c", want: abc,
	},
	"a counter behind the source's entries": {source: "{j}=1 {j}#1=a {j}#2=b {j}#3=c", want: abc},
	"a source without the counter":          {source: "{j}#1=a {j}#2=b {j}#3=c", cluster: "{j}=1 {j}#1=a", want: abc},
	"a document in the source":              {source: "{j}=text", cluster: abc, want: abc},

	"started again, and shorter": {
		source: abc + " other=x", cluster: "{j}=1 {j}#1=x", restarted: "{j}",
		want: "{j}=1 {j}#1=x other=x", overwritten: abc + " other=x",
	},
	"started again, and longer": {
		source: abc, cluster: "{j}=4 {j}#3=x {j}#4=y", restarted: "{j}",
		want: "{j}=4 {j}#3=x {j}#4=y", overwritten: "{j}=4 {j}#1=a {j}#2=b {j}#3=c {j}#4=y",
	},
	"started again below a trimmed source": {
		source: "{j}=31 {j}#31=a", cluster: "{j}=1 {j}#1=x", restarted: "{j}",
		want: "{j}=1 {j}#1=x", overwritten: "{j}=31 {j}#1=x {j}#31=a",
	},
	"started again below a source without entries": {
		source: "{j}=31", cluster: "{j}=1 {j}#1=x", restarted: "{j}", want: "{j}=1 {j}#1=x", overwritten: "{j}=31 {j}#1=x",
	},
	"started again, and trimmed": {source: abc, cluster: "{j}=2", restarted: "{j}", want: "{j}=2", overwritten: abc},
	"started again below its own entries": {
		source: "{j}=1 {j}#1=a", cluster: "{j}=2 {j}#2=x {j}#6=f", restarted: "{j}",
		want: "{j}=2 {j}#2=x {j}#6=f", overwritten: "{j}=6 {j}#1=a {j}#2=x {j}#6=f",
	},

	"no tag":    {source: "j=1 j#1=a", cluster: "j=2 j#1=x", want: "j=2 j#1=x", overwritten: "j=1 j#1=a"},
	"a balance": {source: "{b}=5", cluster: "{b}=9", want: "{b}=9", overwritten: "{b}=5"},
	"times below a number": {
		source: "{s}=5 {s}" + id + "=a", cluster: "{s}=9 {s}" + id + "=x",
		want: "{s}=9 {s}" + id + "=x", overwritten: "{s}=5 {s}" + id + "=a",
	},
	"higher numbers below a number": {
		source: "{s}=5 {s}#10=a {s}#11=7", cluster: "{s}=9 {s}#10=x", want: "{s}=9 {s}#10=x {s}#11=7", overwritten: "{s}=5 {s}#10=a {s}#11=7",
	},
	"numbers below a document": {source: "{s}=d {s}#1=a", cluster: "{s}#1=x", want: "{s}=d {s}#1=x", overwritten: "{s}=d {s}#1=a"},
	"other keys below a journal": {
		source: abc + " {j}" + id + "=t {j}#0=z {j}/1=o", cluster: "{j}" + id + "=u {j}#0=y",
		want: abc + " {j}" + id + "=u {j}#0=y {j}/1=o", overwritten: abc + " {j}" + id + "=t {j}#0=z {j}/1=o",
	},
	"the highest number": {
		source: "{j}=9223372036854775807 {j}#9223372036854775807=a", cluster: "{j}#9223372036854775807=a",
		want: "{j}=9223372036854775807 {j}#9223372036854775807=a",
	},

	"a journal within a restarted one": {
		source: abc + " {j}/01=1 {j}/01#1=n", cluster: "{j}=1 {j}#1=x", restarted: "{j}",
		want: "{j}=1 {j}#1=x {j}/01=1 {j}/01#1=n", overwritten: abc + " {j}/01=1 {j}/01#1=n",
	},
	"a restarted journal within another": {
		source: abc + " {j}/01=1 {j}/01#1=n", cluster: "{j}/01=2 {j}/01#1=x {j}/01#2=y", restarted: "{j}/01",
		want: abc + " {j}/01=2 {j}/01#1=x {j}/01#2=y", overwritten: abc + " {j}/01=2 {j}/01#1=n {j}/01#2=y",
	},
	"a journal whose key ends with 19 digits": {
		source: "{o}" + id + "=1 {o}" + id + "#1=a", cluster: "{o}" + id + "=2 {o}" + id + "#2=b",
		want: "{o}" + id + "=2 {o}" + id + "#1=a {o}" + id + "#2=b",
	},
	"such a journal, deleted": {source: abc + " {j}" + id + "=1 {j}" + id + "#1=a", want: abc + " {j}" + id + "=1 {j}" + id + "#1=a"},
}

func eachRule(t *testing.T, test func(t *testing.T, r rule, overwrite bool)) {
	for name, r := range rules {
		t.Run(name, func(t *testing.T) { test(t, r, false) })
		t.Run(name+", overwrite", func(t *testing.T) {
			r.want = cmp.Or(r.overwritten, r.want)
			test(t, r, true)
		})
	}
}

func TestRules(t *testing.T) {
	eachRule(t, func(t *testing.T, r rule, overwrite bool) {
		c, source := newFakeCluster(r.cluster), parse(r.source)
		before := maps.Clone(c.items)
		seed.Rand(t).Shuffle(len(source), func(i, j int) { source[i], source[j] = source[j], source[i] })
		res, names, err := c.restore(t, Config{}, overwrite, source)
		if err != nil || names != r.restarted || res.Keys != uint64(len(c.written)) || res.CounterOmitted {
			t.Errorf("%+v for %d writes, restarted %q, want %q: %v", res, len(c.written), names, r.restarted, err)
		}
		c.want(t, r.want)
		for i, key := range c.written {
			journal, number := splitEntry(key)
			if number == 0 || journal == "{s}" || key == parse("{j}" + id)[0].Key {
				continue
			}
			if slices.Contains(c.written[i:], journal) {
				t.Errorf("%s was written before its counter", key)
			}
			if old, existed := before[key]; existed && slices.Equal(old.Value, c.items[key].Value) {
				t.Errorf("the equal entry %s has a new version", key)
			}
		}
	})
}

// A restore that is cut before any of its writes must end as one that was not, and one of both runs must name the journals.
func TestInterruptedAndRepeated(t *testing.T) {
	eachRule(t, func(t *testing.T, r rule, overwrite bool) {
		for writes := 0; ; writes++ {
			c := newFakeCluster(r.cluster)
			c.beforeWrite = func(string) error {
				if len(c.commits) == writes {
					return errCut
				}
				return nil
			}
			_, first, cut := c.restore(t, Config{}, overwrite, parse(r.source))
			c.beforeWrite = nil
			_, second, err := c.restore(t, Config{}, overwrite, parse(r.source))
			if err != nil || cut != nil && !errors.Is(cut, errCut) || cmp.Or(second, first) != r.restarted {
				t.Errorf("after %d writes: restarted %q, then %q, want %q: %v, then %v", writes, first, second, r.restarted, cut, err)
			}
			if c.want(t, r.want); cut == nil {
				return
			}
		}
	})
}

func TestAppendsDuringTheRestore(t *testing.T) {
	second := entryKey("{j}", 2)
	for name, tc := range map[string]struct {
		rule
		before string // the key before whose write a client acts, once
		reset  bool   // it deletes the journal before it appends
	}{
		"before the counter": {before: "{j}", rule: rule{source: abc, restarted: "{j}", want: "{j}=1 {j}#1=x", overwritten: abc}},
		"before a lower counter": {before: "{j}", rule: rule{
			source: abc, cluster: "{j}=1 {j}#1=a", restarted: "{j}", want: "{j}=2 {j}#1=a {j}#2=x", overwritten: abc,
		}},
		"before a counter without entries": {before: "{j}", rule: rule{
			source: "{j}=3", restarted: "{j}", want: "{j}=1 {j}#1=x", overwritten: "{j}=3 {j}#1=x",
		}},
		"after the counter": {before: second, rule: rule{source: large, want: "{j}=4" + large[len("{j}=3"):] + " {j}#4=x"}},
		"after another delete": {before: second, reset: true, rule: rule{
			source: large, restarted: "{j}", want: "{j}=1 {j}#1=x {j}#2=b {j}#3=c",
		}},
		"after a delete, and before the first entries": {before: entryKey("{j}", 1), reset: true, rule: rule{
			source: abc, cluster: "{j}=3", restarted: "{j}", want: "{j}=1 {j}#1=x {j}#2=b {j}#3=c",
		}},
	} {
		for overwrite, want := range map[bool]string{false: tc.want, true: cmp.Or(tc.overwritten, tc.want)} {
			t.Run(fmt.Sprint(name, ", overwrite ", overwrite), func(t *testing.T) {
				c := newFakeCluster(tc.cluster)
				c.beforeWrite = func(key string) error {
					if key == tc.before {
						if c.beforeWrite = nil; tc.reset {
							clear(c.items)
						}
						c.appendTo("{j}", "x")
					}
					return nil
				}
				if _, names, err := c.restore(t, Config{}, overwrite, parse(tc.source)); err != nil || names != tc.restarted {
					t.Errorf("restarted %q, want %q: %v", names, tc.restarted, err)
				}
				c.want(t, want)
			})
		}
	}
}

// J7. The test lists how many keys each transaction writes.
func TestCounterCommitsWithItsFirstEntries(t *testing.T) {
	long := "{j}=300"
	for n := 11; n <= 300; n++ {
		long += fmt.Sprintf(" {j}#%d=a", n)
	}
	for name, tc := range map[string]struct {
		source, cluster string
		want            []int
	}{
		"a short journal":      {source: abc, want: []int{4}},
		"a lower counter":      {source: abc, cluster: "{j}=1 {j}#1=a", want: []int{3}},
		"a counter that stays": {source: abc, cluster: "{j}=3", want: []int{3}},
		"a large entry":        {source: large, want: []int{2, 2}},
		"a long journal":       {source: long, want: []int{1 + chunkKeys, chunkKeys, 290 - 2*chunkKeys}},
	} {
		c, source := newFakeCluster(tc.cluster), parse(tc.source)
		_, _, err := c.restore(t, Config{}, false, source)
		if err != nil || !slices.Equal(c.commits, tc.want) || !slices.IsSorted(c.written) {
			t.Errorf("%s: transactions of %v keys, want %v; written %q: %v", name, c.commits, tc.want, c.written, err)
		}
		c.want(t, tc.source)
	}
}

// An append comes before the write of every key, so no condition on the version of the counter ever holds.
func TestOverwriteRaisesABusyCounter(t *testing.T) {
	c := newFakeCluster("{j}=1 {j}#1=x")
	c.beforeWrite = func(string) error {
		c.appendTo("{j}", "x")
		return nil
	}
	if _, names, err := c.restore(t, Config{}, true, parse("{j}=100 {j}#100=a")); err != nil || names != "{j}" {
		t.Errorf("restarted %q: %v", names, err)
	}
	c.want(t, "{j}=101 {j}#1=x {j}#2=x {j}#3=x {j}#4=x {j}#100=a {j}#101=x")
}

func TestValueThatIsNoCounter(t *testing.T) {
	c := newFakeCluster("{j}=text")
	if _, names, err := c.restore(t, Config{}, false, parse(abc)); err != nil || names != "{j}" {
		t.Errorf("restarted %q: %v", names, err)
	}
	c.want(t, "{j}=text")
	if _, names, err := c.restore(t, Config{}, true, parse(abc)); err != nil || names != "" {
		t.Errorf("with Overwrite: restarted %q: %v", names, err)
	}
	c.want(t, abc)
}

func TestPrefixOmitsTheCounter(t *testing.T) {
	const entries = "{j}#1=a {j}#2=b"
	for _, tc := range []struct {
		cfg                   Config
		source, cluster, want string
		noted                 bool
	}{
		{Config{Prefix: "{j}/", Into: "{j}/"}, entries, "{j}=1 {j}#1=x", "{j}=1 {j}#1=x {j}#2=b", true},
		{Config{Prefix: "old/{j}/000", Into: "{j}/000"}, entries, "", entries, true},
		{Config{BackupPrefix: "{j}/"}, entries, "", entries, true},
		{Config{Prefix: "old/{j}", Into: "{j}"}, abc, "", abc, false},
		{Config{Prefix: "{j}/", Into: "{j}/"}, "{j}" + id + "=t", "", "{j}" + id + "=t", false},
	} {
		c := newFakeCluster(tc.cluster)
		if res, names, err := c.restore(t, tc.cfg, false, parse(tc.source)); err != nil || names != "" || res.CounterOmitted != tc.noted {
			t.Errorf("%+v: %+v, restarted %q: %v", tc.cfg, res, names, err)
		}
		c.want(t, tc.want)
	}
}

func TestTTLsAndContentTypes(t *testing.T) {
	source := parse(abc + " {new}=1 {new}#1=a")
	for i := range source {
		source[i].TTL, source[i].ContentType = time.Hour, "text/plain"
	}
	c := newFakeCluster("{j}=1 {j}#1=a")
	res, _, err := c.restore(t, Config{}, true, source)
	if err != nil || res.Entries != 3 || res.Keys != 5 || res.Skipped != 1 {
		t.Errorf("%+v: %v", res, err)
	}
	for key, it := range c.items {
		existed := key == "{j}" || key == entryKey("{j}", 1)
		if (it.TTL == 0) != existed || (it.ContentType == "") != existed {
			t.Errorf("%s has the TTL %v and the type %q", key, it.TTL, it.ContentType)
		}
	}
}

func TestExpiredEntriesShowAJournal(t *testing.T) {
	source := parse(abc + " {other}#1=x {other}#2=7")
	for i := range source[1:] {
		source[1+i].TTL = time.Millisecond
	}
	c := newFakeCluster("{j}=9")
	if res, names, err := c.restore(t, Config{}, true, source); err != nil || names != "" || res.Keys != 0 {
		t.Errorf("%+v, restarted %q: %v", res, names, err)
	}
	c.want(t, "{j}=9")
}
