package index_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/tier"
	"github.com/ringkv/ringkv/recipes/parcels/internal/index"
)

var (
	// names collide if a character is not escaped, or is escaped twice.
	names  = []string{"a", "a/", "a/b", "a%2Fb", "{a}", "}{", "a\x00", "a b", "a+b", "Köln", "東京📦"}
	scores = []int64{math.MinInt64, -10, -9, -1, 0, 9, 10, math.MaxInt64}
)

// TestQueriesEqualAScan adds an index to a table that has two, as docs/index-keys.md says.
func TestQueriesEqualAScan(t *testing.T) {
	for s := range seed.Series(t, 2) {
		t.Run(fmt.Sprint(s), func(t *testing.T) { addIndex(t, nodesInMemory(t), s) })
	}
}

// TestQueriesEqualAScanOnRealNodes adds what the nodes in memory lack: listings across partitions, and two-phase commit for unique keys.
func TestQueriesEqualAScanOnRealNodes(t *testing.T) {
	tier.Search(t)
	f, _ := fleet.StartCluster(t, 3)
	for s := range seed.Series(t, 4) {
		t.Run(fmt.Sprint(s), func(t *testing.T) { addIndex(t, f.Addrs(), s) })
	}
}

// service is a table with writers and deleters.
type service struct {
	t     *testing.T
	c     *client.Client
	rng   *rand.Rand
	table index.Table[record] // has all three indexes
	added string              // the new one

	writing sync.RWMutex // writers share it, and a comparison excludes them. Fill ignores it.
	writes  atomic.Int64
}

func addIndex(t *testing.T, nodes []string, s uint64) {
	prefix, indexes := fmt.Sprint(s, "/"), []string{"city", "label", "score"}
	v := &service{t: t, c: newClient(t, nodes, nil).WithPrefix(prefix), rng: seed.New(s, "index"), table: tableWith(indexes...)}
	v.added = indexes[1+s%2]
	old := tableWith(slices.DeleteFunc(slices.Clone(indexes), func(name string) bool { return name == v.added })...)
	for i := range 120 { // in the second half, old and new writers take turns, which leaves missing and stale keys
		if i < 60 || i%2 == 0 {
			v.write(old)
		} else {
			v.write(v.table)
		}
	}
	if err := v.table.Fill(t.Context(), v.c, v.added, true); !errors.Is(err, client.ErrConditionFailed) {
		t.Fatalf("the check before the fill got %v", err)
	}

	// Writes come between the calls of Fill: after its listings, and between the reads and the commit of its transactions.
	var calls atomic.Int64
	before := v.writes.Load()
	filler := newClient(t, nodes, func(ctx context.Context, _ *client.Call) (context.Context, func()) {
		return ctx, func() {
			if n := calls.Add(1); n == 40 {
				v.compareAll(false)
			} else if n%4 == 0 {
				v.write(v.table)
			}
		}
	}).WithPrefix(prefix)
	for {
		err := v.table.Fill(t.Context(), filler, v.added, false)
		if err == nil {
			break
		}
		if v.added != "label" || !errors.Is(err, client.ErrConditionFailed) || t.Failed() {
			t.Fatal(err)
		}
		v.deleteDuplicates()
	}
	if v.writes.Load() < before+10 {
		t.Errorf("only %d writes came during the fill", v.writes.Load()-before)
	}
	v.compareAll(true)
	for _, name := range indexes {
		must(t, v.table.Fill(t.Context(), filler, name, true)) // a check beside writers raises no false alarm
	}
	v.compareAll(true)
}

func pick[T any](rng *rand.Rand, values []T) T { return values[rng.IntN(len(values))] }

// someTime returns one of five times, in any zone.
func someTime(rng *rand.Rand) time.Time {
	return time.UnixMilli(int64(rng.IntN(5)-2) * 750).In(time.FixedZone("", 3600*(rng.IntN(5)-2)))
}

// write deletes or creates a random record, or changes some of its fields.
func (v *service) write(table index.Table[record]) {
	v.writing.RLock()
	defer v.writing.RUnlock()
	ctx, id, deletes := v.t.Context(), fmt.Sprint(v.rng.IntN(4), pick(v.rng, names)), v.rng.IntN(5) == 0
	err := v.c.Txn(ctx, func(tx *client.Tx) error {
		r, err := table.Get(ctx, tx, id)
		if err != nil || deletes {
			return cmp.Or(err, table.Save(ctx, tx, id, nil))
		}
		r = cmp.Or(r, &record{ID: id, City: "a"})
		for _, change := range []func(){
			func() { r.City = pick(v.rng, names) },
			func() { r.Score = pick(v.rng, scores) },
			func() { r.Seen = someTime(v.rng) },
			func() { r.Label = pick(v.rng, names) + pick(v.rng, []string{"", "/"}) },
		} {
			if v.rng.IntN(2) == 0 {
				change()
			}
		}
		return table.Save(ctx, tx, id, r)
	}, client.ExactlyOnce())
	if err != nil && !errors.Is(err, client.ErrConditionFailed) {
		v.t.Error(err)
	}
	v.writes.Add(1)
}

func (v *service) scan() (records []*record) {
	for item, err := range v.c.List(v.t.Context(), client.ListOptions{Prefix: v.table.Prefix}) {
		var r record
		if err := cmp.Or(err, json.Unmarshal(item.Value, &r)); err != nil {
			v.t.Error(err)
		}
		records = append(records, &r)
	}
	return records
}

func (v *service) deleteDuplicates() {
	taken := map[string]bool{}
	for _, r := range v.scan() {
		if taken[r.Label] {
			must(v.t, save(v.t, v.c, v.table, r.ID, nil))
		}
		taken[r.Label] = r.Label != ""
	}
}

// query is a range of an index, and the same as a filter and an order of records.
type query struct {
	index   string
	opts    client.ListOptions
	matches func(*record) bool
	compare func(a, b *record) int
}

// queriesFor returns the queries of each index for one name: all its records, and a random range of them.
func (v *service) queriesFor(name string) []query {
	low, high, from, to := pick(v.rng, scores), pick(v.rng, scores), someTime(v.rng), someTime(v.rng)
	low, high = min(low, high), max(low, high)
	if to.Before(from) {
		from, to = to, from
	}
	inCity := func(r *record) bool { return r.City == name }
	bySeen := func(a, b *record) int { return a.Seen.Compare(b.Seen) }
	byScore := func(a, b *record) int { return cmp.Compare(a.Score, b.Score) }
	all := func(in, text string) client.ListOptions { return client.ListOptions{Prefix: index.Key(in, text)} }
	between := func(in string, start, end any) client.ListOptions {
		return client.ListOptions{Prefix: index.Key(in, name), Start: index.Key(in, name, start), End: index.Key(in, name, end)}
	}
	return []query{
		{"city", all("city", name), inCity, bySeen},
		{"city", between("city", from, to), func(r *record) bool { return inCity(r) && !r.Seen.Before(from) && r.Seen.Before(to) }, bySeen},
		{"score", all("score", name), inCity, byScore},
		{"score", between("score", low, high), func(r *record) bool { return inCity(r) && r.Score >= low && r.Score < high }, byScore},
		{"label", all("label", name), func(r *record) bool { return r.Label == name }, byScore},
		{"label", all("label", name+"/"), func(r *record) bool { return r.Label == name+"/" }, byScore},
	}
}

// compareAll runs every query in both directions. Until the new index is filled it may omit records, but must return no wrong one.
func (v *service) compareAll(filled bool) {
	v.writing.Lock()
	defer v.writing.Unlock()
	records := v.scan()
	for _, name := range names {
		for _, q := range v.queriesFor(name) {
			want := slices.DeleteFunc(slices.Clone(records), func(r *record) bool { return !q.matches(r) })
			slices.SortStableFunc(want, q.compare) // the scan is in the order of the tags
			for _, reverse := range []bool{false, true} {
				got, expected := v.run(q.opts, reverse), idsOf(want)
				if !filled && q.index == v.added {
					expected = slices.DeleteFunc(expected, func(id string) bool { return !slices.Contains(got, id) })
				}
				if !slices.Equal(got, expected) {
					v.t.Errorf("%+v, reverse %v: got %q, want %q", q.opts, reverse, got, expected)
				}
			}
		}
	}
	if filled {
		v.compareCount(records)
	}
}

// compareCount finds stale keys, which no query shows.
func (v *service) compareCount(records []*record) {
	want := 0
	for _, r := range records {
		want += len(v.table.Keys(r))
	}
	if got, err := v.c.Count(v.t.Context(), "index/"); got != want || err != nil {
		v.t.Errorf("the indexes have %d keys, want %d: %v", got, want, err)
	}
}

// run reads a query in pages of a random size, and returns the ids in ascending order.
func (v *service) run(opts client.ListOptions, reverse bool) (ids []string) {
	opts.Reverse, opts.Limit = reverse, v.rng.IntN(5)
	for more := true; more; {
		page, next, err := v.table.Page(v.t.Context(), v.c, opts)
		if err != nil || opts.Limit > 0 && len(page) > opts.Limit {
			v.t.Errorf("%+v: %d records, %v", opts, len(page), err)
		}
		ids = append(ids, idsOf(page)...)
		more = next != ""
		if reverse {
			opts.End = next
		} else {
			opts.Start = next
		}
	}
	if reverse {
		slices.Reverse(ids)
	}
	return ids
}
