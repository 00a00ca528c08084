package liverestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/command"
)

// The consumer group "shop/at/" consumes "shop/ledger/". Its key group/journals has the version 1 in a backup, and in a cluster whose text
// begins with it. The other keys of a backup have the version 311.
const (
	claim     = "shop/at/group/journals=../ledger/ "
	reclaimed = "other=x " + claim // a worker has written it again after a delete
	ledger    = " shop/ledger/{7}=3 shop/ledger/{7}#2=b shop/ledger/{7}#3=c "
	atEnd     = " shop/at/{7}=3.311 "
	lagging   = " shop/at/{7}=2.311 "
)

type checkCase struct {
	backup, cluster string
	prefix, into    string
	overwrite       bool
	want            hazard
}

func (tc *checkCase) check(t *testing.T, c Cluster) error {
	backup := parse(tc.backup)
	for i := range backup {
		backup[i].Version = 311
		if strings.HasSuffix(backup[i].Key, keyformat.GroupJournals) {
			backup[i].Version = 1
		}
	}
	seed.Rand(t).Shuffle(len(backup), func(i, j int) { backup[i], backup[j] = backup[j], backup[i] })
	cfg := Config{Cluster: c, Workers: 4, TempDir: filepath.Join(t.TempDir(), "absent"), Prefix: tc.prefix, Into: cmp.Or(tc.into, tc.prefix)}
	if tc.overwrite {
		cfg.Overwrite = newFakeCluster("")
	}
	allowing := cfg
	allowing.AllowRepeats = true
	if err := Check(t.Context(), allowing, withoutErrors(backup)); err != nil {
		t.Errorf("although repeats are allowed: %v", err)
	}
	return Check(t.Context(), cfg, withoutErrors(backup))
}

func hazardIn(err error) hazard {
	if refusal, ok := errors.AsType[*repeatError](err); ok {
		return refusal.hazard
	}
	return harmless
}

func TestCheck(t *testing.T) {
	const saved, wide, narrow = claim + ledger + atEnd, "shop/", "shop/ledger/"
	large, long := strings.Repeat("x", 2*spillBytes), "{7}"+strings.Repeat("x", command.MaxKeyBytes-50)
	withLarge := func(last string) string { return " shop/ledger/{7}=3 shop/ledger/{7}#3=" + large + last + " " }
	for name, tc := range map[string]checkCase{
		"all was deleted":                        {backup: saved, prefix: wide},
		"all was deleted, with a backlog":        {backup: claim + ledger + lagging, prefix: wide},
		"all was deleted, and a worker is back":  {backup: claim + ledger + lagging, cluster: reclaimed, prefix: wide},
		"all was deleted, and all keys return":   {backup: saved},
		"nothing was deleted":                    {backup: saved, cluster: saved, prefix: wide},
		"nothing was deleted, or handled":        {backup: claim + ledger, cluster: claim + ledger, prefix: wide},
		"entries were deleted before their turn": {backup: claim + ledger, cluster: claim + "shop/ledger/{7}=3", prefix: narrow},
		"the position is still there":            {backup: claim + ledger + lagging, cluster: claim + lagging, prefix: narrow},
		"the position has advanced":              {backup: claim + ledger + lagging, cluster: claim + atEnd, prefix: narrow},
		"the positions were restored first":      {backup: claim + ledger, cluster: reclaimed, prefix: narrow},
		"no group":                               {backup: ledger + atEnd, prefix: narrow},
		"a group of another folder":              {backup: "shop/at/group/journals=../orders/" + ledger + atEnd, prefix: narrow},
		"a value that is no path":                {backup: "shop/at/group/journals=../../../ledger" + ledger + atEnd, prefix: narrow},
		"a prefix without keys":                  {backup: saved, cluster: claim, prefix: "shop/carts/"},
		"another journal":                        {backup: saved, cluster: claim, prefix: "shop/ledger/{8}"},

		"retired, and the prefix has the position":        {backup: saved, cluster: claim, prefix: wide},
		"retired, and only the position returns":          {backup: saved, cluster: claim, prefix: "shop/at/"},
		"retired, and the prefix omits it":                {backup: saved, cluster: claim, prefix: narrow, want: positionOmitted},
		"retired, and named":                              {backup: saved, cluster: claim, prefix: "shop/ledger/{7}", want: positionOmitted},
		"retired, and overwritten":                        {backup: saved, cluster: claim, prefix: narrow, overwrite: true, want: positionOmitted},
		"retired after a backlog":                         {backup: claim + ledger + lagging, cluster: claim, prefix: wide, want: handledSince},
		"retired before the first position":               {backup: claim + ledger, cluster: claim, prefix: wide, want: handledSince},
		"retired after a backlog, positions first":        {backup: claim + ledger + lagging, cluster: claim, prefix: "shop/at/", want: handledSince},
		"retired, and only the cluster has a group":       {backup: ledger, cluster: claim, prefix: wide, want: positionsUnknown},
		"only the cluster has a group, with the position": {backup: ledger, cluster: claim + atEnd, prefix: narrow},
		"retired, and the backup has only positions":      {backup: ledger + atEnd, cluster: claim, prefix: wide},
		"retired, started again, and deleted": {
			backup: claim + ledger + lagging, cluster: claim + "shop/at/{7}=2.900", prefix: wide, want: handledSince,
		},
		"restored before, and resumed": {backup: claim + ledger + lagging, cluster: claim + ledger + "shop/at/{7}=2.900", prefix: wide},
		"retired, and started again": {
			backup: saved, cluster: claim + "shop/ledger/{7}=1 shop/ledger/{7}#1=x shop/at/{7}=1.900", prefix: wide,
		},

		"all was deleted, and the prefix omits the position": {backup: saved, prefix: narrow, want: positionDeleted},
		"a worker has written the position":                  {backup: saved, cluster: "shop/at/{7}=start", prefix: wide, want: positionBehind},
		"a worker has handled an entry again":                {backup: saved, cluster: lagging, prefix: narrow, want: positionBehind},
		"only positions were deleted":                        {backup: saved, cluster: ledger + lagging, prefix: "shop/at/", want: positionBehind},
		"a replay, to which nothing returns":                 {backup: saved, cluster: claim + ledger + lagging, prefix: narrow},
		"the position is overwritten":                        {backup: saved, cluster: lagging, prefix: wide, overwrite: true},

		"overwritten, and retired after a backlog": {
			backup: claim + ledger + lagging, cluster: claim, prefix: wide, overwrite: true, want: handledSince,
		},
		"overwritten, and retired before the first position": {
			backup: claim + ledger, cluster: claim, prefix: wide, overwrite: true, want: handledSince,
		},
		"overwritten after a rollback": {backup: claim + ledger + lagging, prefix: wide, overwrite: true},
		"started again, deleted, and the position is lower": {
			backup: saved, cluster: claim + "shop/at/{7}=1.900", prefix: narrow, want: handledSince,
		},
		"an equal large entry needs no temporary file": {
			backup: claim + withLarge("a") + atEnd, cluster: withLarge("a") + lagging, prefix: "shop/at/", want: positionBehind,
		},
		"a large entry differs at its end": {backup: claim + withLarge("a") + atEnd, cluster: withLarge("b") + lagging, prefix: "shop/at/"},
		"a name that is too long for a position": {
			backup: strings.Repeat("a", 60) + "/group/journals=../j/ j/" + long + "=1 j/" + long + "#1=a", prefix: "j/",
		},

		"a copy of the journals":   {backup: saved, cluster: claim, prefix: narrow, into: "check/"},
		"a copy of all":            {backup: claim + ledger + lagging, cluster: claim, prefix: wide, into: "check/"},
		"a copy that has a worker": {backup: saved, cluster: "check/at/{7}=start", prefix: wide, into: "check/", want: positionBehind},
		"into a consumed folder": {
			backup: saved, cluster: "new/at/group/journals=../../log/", prefix: narrow, into: "log/", want: positionsUnknown,
		},
		"the highest hazard of two groups": {
			backup: saved + "miles/group/journals=../shop/ledger/ miles/{7}=3.311", cluster: claim + "miles/{7}=start", prefix: narrow,
			want: positionBehind,
		},
		"a tag in the folder, and a name of 19 digits": {
			backup: "{s}/at/group/journals=../log/ {s}/log" + id + "=1 {s}/log" + id + "#1=a {s}/at" + id + "=1.311", prefix: "{s}/log/",
			want: positionDeleted,
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(tc.cluster)
			if err := tc.check(t, c); hazardIn(err) != tc.want || IsRefusal(err) != (err != nil) || len(c.written) > 0 {
				t.Errorf("the hazard is %d, want %d; written %q: %v", hazardIn(err), tc.want, c.written, err)
			}
		})
	}
}

func TestRefusalNamesTheGroupAndTheFirstJournal(t *testing.T) {
	tc := checkCase{backup: claim, prefix: "shop/ledger/"}
	for _, name := range []string{"{5}", "{6}", "{7}", "{8}"} {
		tc.backup += strings.ReplaceAll(ledger+atEnd, "{7}", name)
	}
	err := tc.check(t, newFakeCluster(claim+"shop/at/{5}=3.311"))
	for _, want := range []string{`group "shop/at/"`, `3 journals, such as "shop/ledger/{6}"`, `Restore the prefix "shop/at/"`, "--allow-repeats"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the refusal does not say %s: %v", want, err)
		}
	}
}

func TestRefusalNamesTheHarmlessStepAndTheLossBeforeARollback(t *testing.T) {
	for _, h := range []hazard{handledSince, positionDeleted, positionBehind} {
		text := (&repeatError{consumer: &consumer{}, hazard: h}).Error()
		before, _, advised := strings.Cut(text, "roll the group back")
		if !advised || !strings.Contains(before, "each with its key") || !strings.Contains(before, "can lose the effects") {
			t.Errorf("hazard %d: %s", h, text)
		}
	}
}

// secretPositions is a cluster whose positions the token may not read.
type secretPositions struct{ *fakeCluster }

func (c secretPositions) Get(ctx context.Context, key string) (Item, error) {
	if strings.HasPrefix(key, "shop/at/") {
		return Item{}, errCut
	}
	return c.fakeCluster.Get(ctx, key)
}

func TestUnreadablePositionsMatterOnlyIfEntriesReturn(t *testing.T) {
	tc := checkCase{backup: claim + ledger + atEnd, prefix: "shop/ledger/"}
	for cluster, want := range map[string]error{ledger: nil, "": errCut} {
		if err := tc.check(t, secretPositions{newFakeCluster(cluster)}); !errors.Is(err, want) {
			t.Errorf("into %q: %v, want %v", cluster, err, want)
		}
	}
}

func TestTooManyGroups(t *testing.T) {
	var backup strings.Builder
	for i := range maxConsumers + 1 {
		fmt.Fprintf(&backup, "tenants/%d/at/group/journals=../ledger/ ", i)
	}
	for prefix, want := range map[string]error{"tenants/": errTooManyGroups, "tenants/1": nil} {
		tc := checkCase{backup: backup.String(), prefix: prefix}
		if err := tc.check(t, newFakeCluster("")); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", prefix, err, want)
		}
	}
}

// The search finds groups beside the journals and elsewhere. It enters neither journals nor a folder for each user.
func TestSearchForConsumers(t *testing.T) {
	var keys strings.Builder
	keys.WriteString("points/v2/at/group/journals=../../../tenants/77/ledger/ tenants/77/at/group/journals=../ledger/ ")
	for i := range 2 * searchedNames {
		fmt.Fprintf(&keys, "tenants/%[1]d/name=x tenants/77/at/a{%[1]d}=1.311 tenants/77/ledger/{%[2]d}#1=a ", i, i%10)
	}
	c := newFakeCluster(keys.String())
	found, err := searchConsumers(t.Context(), c, "tenants/77/ledger/{7}")
	var got []string
	for _, g := range found {
		got = append(got, g.positions+" consumes "+g.journals)
	}
	want := []string{"tenants/77/at/ consumes tenants/77/ledger/", "points/v2/at/ consumes tenants/77/ledger/"}
	if err != nil || !slices.Equal(got, want) || c.listings != 8 {
		t.Errorf("%q in %d folders, want %q: %v", got, c.listings, want, err)
	}
}

func TestSearchIsBounded(t *testing.T) {
	var keys strings.Builder
	for i := range 2 * searchedFolders {
		fmt.Fprintf(&keys, "%d/%d/name=x ", i/maxSubfolders, i)
	}
	c := newFakeCluster(keys.String())
	if _, err := searchConsumers(t.Context(), c, "{7}"); err != nil || c.listings != searchedFolders {
		t.Errorf("%d folders, want %d: %v", c.listings, searchedFolders, err)
	}
}
