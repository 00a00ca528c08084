package liverestore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// restoreCase has its keys in the notation of parse.
type restoreCase struct {
	name, live, source string
	cfg                Config
	added              string // what the cluster gains
	replaced           string // what it gains too if keys are replaced
	missing            string // the journals that are named, and then each group with the number of its keys that are left out
}

func missingOf(res *Result) string {
	missing := slices.Sorted(slices.Values(res.Journals))
	if len(res.Groups) > 0 {
		missing = append(missing, strings.TrimPrefix(fmt.Sprint(res.Groups), "map"))
	}
	return strings.Join(missing, " ")
}

// check restores with and without replacing keys, and with the source in both directions. A second restore must add nothing.
func (tc restoreCase) check(t *testing.T) {
	for way := range 4 {
		c, source, want := newFakeCluster(tc.live), parse(tc.source), tc.live+" "+tc.added
		c.overwrite = way&1 != 0
		if c.overwrite {
			want += " " + tc.replaced
		}
		if way&2 != 0 {
			slices.Reverse(source)
		}
		for round := range 2 {
			res, err := c.restore(t, tc.cfg, source)
			if got := missingOf(&res); err != nil || got != tc.missing || (res.Err() == nil) != (got == "") {
				t.Errorf("way %d, round %d: %q is missing, want %q: %v, %v", way, round, got, tc.missing, res.Err(), err)
			}
			if added := len(parse(tc.added)) * (1 - round); !c.overwrite && res.Keys != uint64(added) {
				t.Errorf("way %d, round %d: %d keys were written, want %d", way, round, res.Keys, added)
			}
			c.want(t, want)
		}
	}
}

func TestJournals(t *testing.T) {
	const source, old = "{j}=3:x {j}#1=a {j}#2=b {j}#3=c", "{j}=3 {j}#2=b {j}#3=c"
	for _, tc := range []restoreCase{
		{name: "absent", source: source + " k=v", added: source + " k=v"},
		{name: "absent, and without entries", source: "{j}=3:x", added: "{j}=3:x"},
		{name: "equal", live: source, source: source},
		{name: "trimmed and longer", live: "{j}=4:x {j}#3=c {j}#4=d", source: source, added: "{j}#1=a {j}#2=b"},
		{name: "another id", live: "{j}=3:y {j}#3=c", source: source + " k=v", added: "k=v", missing: "{j}"},
		{name: "a lower counter", live: "{j}=2:x {j}#2=b", source: source, missing: "{j}"},
		{name: "a differing entry", live: "{j}=3:x {j}#3=z", source: source, missing: "{j}"},
		{name: "a document in its place", live: "{j}=text", source: source, missing: "{j}"},
		{name: "only its counter is lost", live: "{j}#3=c", source: source, added: "{j}=3:x {j}#1=a {j}#2=b"},
		{name: "a later entry without a counter", live: "{j}#4=d", source: source, missing: "{j}"},
		{name: "an export during appends", source: "{j}=1:x {j}#1=a {j}#2=b", added: "{j}=2:x {j}#1=a {j}#2=b"},
		{name: "renamed to a key without a tag", source: "old/=1:x old/#1=a", added: "old/=1 old/#1=a"},
		{name: "a marked value that is no number", source: "{j}=text:x", missing: "{j}"},
		{name: "a key with the form of an entry", source: "{j}#5=1:x {j}#5#1=a", added: "{j}#5=1:x {j}#5#1=a"},
		{name: "other keys below it", live: "{j}/1700000000000000000=t {j}/01=u", source: source, added: source},

		{name: "of 0.9.0, absent", source: old, added: "{j}=3:0 {j}#2=b {j}#3=c"},
		{name: "of 0.9.0, adopted since", live: "{j}=4:0 {j}#4=d", source: old, added: "{j}#2=b {j}#3=c"},
		{name: "of 0.9.0 on both sides", live: "{j}=4", source: old, added: "{j}#2=b {j}#3=c"},
		{name: "of 0.9.0, begun again", live: "{j}=4:y {j}#4=d", source: old, missing: "{j}"},
		{name: "of 0.9.0, with an expired last entry", source: "{j}=3 {j}#3=c!", added: "{j}=3:0"},
		{name: "of 0.9.0, with a differing expired entry", live: "{j}=3 {j}#3=z", source: "{j}=3 {j}#3=c!", missing: "{j}"},
		{name: "of 0.9.0, without entries", live: "{j}=4 {j}#4=d", source: "{j}=3"},
		{name: "a balance", live: "{j}=4", source: "{j}=3", replaced: "{j}=3"},
		{name: "a number without its last entry", source: "{j}=3 {j}#1=a {j}#2=b!", added: "{j}=3 {j}#1=a"},

		{name: "entries alone, of no journal", live: "{j}#1=z", source: "{j}#1=a {j}#2=b", added: "{j}#2=b", replaced: "{j}#1=a"},
		{name: "entries alone, of a journal", live: "{j}=2:x {j}#1=z", source: "{j}#1=a {j}#2=b", missing: "{j}"},
		{name: "entries alone, which the journal lacks", live: "{j}=2:x", source: "{j}#2=b", missing: "{j}"},
		{name: "entries alone, all equal", live: source, source: "{j}#2=b"},
	} {
		t.Run(tc.name, tc.check)
	}
}

const (
	group    = `at/group/journals={"id":"g","journals":"../l/","effects":["../sum/"],"state":"active"} at/group/ended={0} `
	oldGroup = "at/group/journals=../l/ "
	ledger   = "l/{7}=2:x l/{7}#1=a l/{7}#2=b "
	early    = "at/{7}=1@x sum/{7}=10 l/{7}=1:x l/{7}#1=a "
	late     = "at/{7}=2@x sum/{7}=30 " + ledger
)

func TestGroups(t *testing.T) {
	ignore, effects := Config{IgnoreGroups: true}, Config{Effects: []string{"x/", "su"}}
	for _, tc := range []restoreCase{
		{name: "nothing has changed", live: group + late, source: group + late + "at/live/workers/w=1 at/problems/{7}=p"},
		{name: "the group has gone on", live: group + late, source: group + early + "k=v", added: "k=v", missing: "[at/:2]"},
		{name: "deleted effects", live: group + "at/{7}=2@x " + ledger, source: group + late, missing: "[at/:1]"},
		{name: "a deleted journal", live: group + "sum/{7}=30", source: group + late, missing: "[at/:4]"},
		{name: "a source without the group", live: group, source: ledger + "l/{8}=5 l/{9}#1=a", missing: "[at/:5]"},
		{name: "deleted entries", live: group + "l/{7}=2:x", source: ledger, added: "l/{7}#1=a l/{7}#2=b"},
		{name: "a journal among the effects", live: group, source: "sum/{o}=1:x sum/{o}#1=a", missing: "[at/:2]"},
		{name: "a journal that no group consumes", live: group, source: "l/{7}/refunds=1:x at/more/k=v", added: "l/{7}/refunds=1:x at/more/k=v"},
		{name: "ignored", cfg: ignore, live: group, source: group + late, added: "sum/{7}=30 " + ledger, missing: "[at/:1]"},
		{name: "ignored, with unknown effects", cfg: ignore, live: oldGroup, source: "k=v", added: "k=v"},
		{name: "named effects", cfg: effects, live: oldGroup, source: "at/{7}=1.311 sum/{7}=10 k=v", added: "k=v", missing: "[at/:2]"},
		{name: "named effects beside declared ones", cfg: effects, live: group, source: "x/1=v sum/1=v", added: "x/1=v", missing: "[at/:1]"},
		{name: "an import beside unknown effects", cfg: Config{Import: true}, live: oldGroup, source: "k=v", added: "k=v"},

		{name: "only the source has it", source: group + late + "at/live/workers/w=1", added: "sum/{7}=30 " + ledger, missing: "[at/:3]"},
		{name: "only a source of 0.9.0 has it", source: oldGroup + "at/{7}=1.311 at/problems/{7}=p", missing: "[at/:2]"},
		{name: "a position without its definition", source: "at/{7}=1@x", missing: "[at/:1]"},
		{name: "a copy", cfg: Config{Prefix: "shop/"}, source: group + late, added: "sum/{7}=30 " + ledger},
		{name: "a copy onto the group", cfg: Config{Prefix: "shop/"}, live: group, source: "sum/{7}=30", missing: "[at/:1]"},
		{name: "a key with that name by chance", source: "my/group/journals=3 my/k=v", added: "my/group/journals=3 my/k=v"},
	} {
		t.Run(tc.name, tc.check)
	}
}

func TestUnknownEffects(t *testing.T) {
	const undeclared = `at/group/journals={"id":"g","journals":"../l/","state":"active"}`
	for _, tc := range []struct {
		name, live, source string
		cfg                Config
		refused            bool
	}{
		{"a group of 0.9.0", oldGroup, "k=v", Config{}, true},
		{"a group without Effects", undeclared, "k=v", Config{}, true},
		{"a group that writes nothing", strings.Replace(group, `"../sum/"`, "", 1), "k=v", Config{}, false},
		{"an empty prefix in its place", oldGroup, "sum/1=v", Config{Prefix: "sum/", Into: "sum/"}, true},
		{"into an empty prefix", oldGroup + "newer=1", "new/k=v", Config{Into: "new/"}, false},
		{"into a prefix with keys", oldGroup + "new/a=1", "new/k=v", Config{Into: "new/"}, true},
		{"an export of the group", oldGroup, oldGroup + "k=v", Config{Import: true}, true},
	} {
		c := newFakeCluster(tc.live)
		res, err := c.restore(t, tc.cfg, parse(tc.source))
		_, refused := errors.AsType[*UnknownEffectsError](err)
		if written := len(c.items) > len(parse(tc.live)); refused != tc.refused || written == refused {
			t.Errorf("%s: %+v, %v", tc.name, res, err)
		}
	}
}

func TestValueInThePlaceOfACounter(t *testing.T) {
	for _, live := range []string{"{j}=4:x", "{j}=4 {j}#4=d"} {
		c := newFakeCluster(live)
		c.overwrite = true
		source := map[bool]string{true: "{j}=text", false: "{j}=9"}[strings.Contains(live, ":")]
		if res, err := c.restore(t, Config{}, parse(source)); err != nil || missingOf(&res) != "{j}" {
			t.Errorf("%s over %s: %+v, %v", source, live, res, err)
		}
		c.want(t, live)
	}
}

func TestCreatedCounterHasNoTTL(t *testing.T) {
	c, source := newFakeCluster(""), parse("{j}=1 {j}#1=a")
	source[0].TTL, source[1].TTL = time.Hour, time.Hour
	if _, err := c.restore(t, Config{}, source); err != nil || c.items["{j}"].TTL != 0 || c.items[entryKey("{j}", 1)].TTL != time.Hour {
		t.Errorf("%+v: %v", c.items, err)
	}
}

func longJournal(entries int) string {
	text := fmt.Sprintf("{j}=%d:x", entries)
	for n := 1; n <= entries; n++ {
		text += fmt.Sprintf(" {j}#%d=v%[1]d", n)
	}
	return text
}

func TestInterruptedRestoreCanBeRepeated(t *testing.T) {
	text := longJournal(2*chunkKeys+1) + " k=v {b}#1=a {old}=1 {old}#1=a"
	for cutAt := 1; ; cutAt++ {
		c, writes := newFakeCluster(""), 0
		c.beforeWrite = func() error {
			writes++
			if writes >= cutAt {
				return errCut
			}
			return nil
		}
		first, err := c.restore(t, Config{}, parse(text))
		if !errors.Is(err, errCut) {
			if err != nil || cutAt != 7 {
				t.Errorf("the restore has ended after %d writes: %v", writes, err)
			}
			return
		}
		c.beforeWrite = nil
		second, err := c.restore(t, Config{}, parse(text))
		if err != nil || second.Err() != nil || second.Skipped != first.Keys || int(first.Keys+second.Keys) != len(c.items) {
			t.Errorf("cut at write %d: %+v, and then %+v: %v", cutAt, first, second, err)
		}
		c.want(t, text+" {old}=1:0")
	}
}

// Whichever write comes next, the journal is deleted before it, and an append begins another one.
func TestJournalBeginsAgainDuringTheRestore(t *testing.T) {
	const other = "{j}=999:y {j}#999=z"
	for at := 1; at <= 2; at++ {
		c, writes := newFakeCluster(""), 0
		c.beforeWrite = func() error {
			writes++
			if writes == at {
				clear(c.items)
				c.set(parse(other)...)
			}
			return nil
		}
		if res, err := c.restore(t, Config{}, parse(longJournal(chunkKeys+1))); err != nil || missingOf(&res) != "{j}" {
			t.Errorf("before write %d: %+v, %v", at, res, err)
		}
		c.want(t, other)
	}
}

func TestImportReadsNoOrdinaryKey(t *testing.T) {
	c := newFakeCluster(group + "acct/{1}=4")
	c.overwrite = true
	if _, err := c.restore(t, Config{Import: true}, parse("acct/{1}=5 acct/{2}=6 doc/{1}=text k=v")); err != nil || c.reads > 0 {
		t.Errorf("%d reads: %v", c.reads, err)
	}
}

func TestUnreadableKeysAreNotRead(t *testing.T) {
	c := newFakeCluster(group + "sum/1=v")
	res, err := c.restore(t, Config{Unreadable: func(string) bool { return true }}, parse("sum/1=v {t}#1=a"))
	if err != nil || c.reads > 0 || res.Keys != 1 || missingOf(&res) != "[at/:1]" {
		t.Errorf("%d reads, %+v: %v", c.reads, res, err)
	}
}

// The rows fill several runs of the sorter.
func TestLastRowOfAKeyWins(t *testing.T) {
	var rows []Item
	for i := range 5 * runBytes / (64 << 10) {
		rows = append(rows, Item{Key: entryKey("{t}", int64(1+i%3)), Value: fmt.Appendf(nil, "%065536d", i)})
	}
	c := newFakeCluster("")
	c.overwrite = true
	if _, err := c.restore(t, Config{Import: true}, rows); err != nil {
		t.Fatal(err)
	}
	for _, row := range rows[len(rows)-3:] {
		if got := c.items[row.Key].Value; !slices.Equal(got, row.Value) {
			t.Errorf("%s has the value of row %s", row.Key, strings.TrimLeft(string(got), "0"))
		}
	}
}

func TestOmittedCounterIsNoted(t *testing.T) {
	for _, tc := range []struct {
		cfg  Config
		want bool
	}{
		{Config{Prefix: "{j}", Into: "{j}"}, false},
		{Config{Prefix: "{j}/", Into: "{j}/"}, true},
		{Config{BackupPrefix: "{j}/"}, true},
	} {
		if res, err := newFakeCluster("").restore(t, tc.cfg, parse("{j}#1=a")); err != nil || res.CounterOmitted != tc.want {
			t.Errorf("%+v: %+v, %v", tc.cfg, res, err)
		}
	}
}
