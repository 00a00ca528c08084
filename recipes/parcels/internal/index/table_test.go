package index_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
	"github.com/ringkv/ringkv/recipes/parcels/internal/index"
)

func TestMain(m *testing.M) { os.Exit(fleet.Main(m)) }

type record struct {
	ID    string
	City  string
	Score int64
	Seen  time.Time
	Label string
}

// tableWith returns the table of a program that knows these indexes. Only "label" is unique.
func tableWith(indexes ...string) index.Table[record] {
	return index.Table[record]{Prefix: "records/", Indexes: indexes, Keys: func(r *record) (keys []string) {
		for _, name := range indexes {
			switch {
			case name == "city":
				keys = append(keys, index.Key(name, r.City, r.Seen)+index.Tag(r.ID))
			case name == "score":
				keys = append(keys, index.Key(name, r.City, r.Score)+index.Tag(r.ID))
			case r.Label != "":
				keys = append(keys, index.Key(name, r.Label))
			}
		}
		return keys
	}}
}

func newClient(t *testing.T, nodes []string, hook func(context.Context, *client.Call) (context.Context, func())) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Nodes: nodes, Hook: hook, ReadTimeout: time.Minute, WriteTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func nodesInMemory(t *testing.T) []string {
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	return cluster.Addrs()
}

func save(t *testing.T, c *client.Client, table index.Table[record], id string, r *record) error {
	return c.Txn(t.Context(), func(tx *client.Tx) error { return table.Save(t.Context(), tx, id, r) }, client.ExactlyOnce())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// dump returns the keys with a prefix and their values.
func dump(t *testing.T, c *client.Client, prefix string) string {
	t.Helper()
	var pairs []string
	for item, err := range c.List(t.Context(), client.ListOptions{Prefix: prefix}) {
		must(t, err)
		pairs = append(pairs, item.Key+"="+string(item.Value))
	}
	return strings.Join(pairs, " ")
}

func wantLabels(t *testing.T, c *client.Client, want string) {
	t.Helper()
	if got := strings.ReplaceAll(dump(t, c, index.Key("label")), index.Key("label"), ""); got != want {
		t.Errorf("the index is %q, want %q", got, want)
	}
}

func TestIgnoredDuplicateWritesNothing(t *testing.T) {
	c, table := newClient(t, nodesInMemory(t), nil), tableWith("city", "label", "score")
	must(t, save(t, c, table, "a", &record{ID: "a", Label: "x"}))
	must(t, save(t, c, table, "b", &record{ID: "b", Label: "y"}))
	before := dump(t, c, "")
	must(t, c.Txn(t.Context(), func(tx *client.Tx) error {
		err := table.Save(t.Context(), tx, "b", &record{ID: "b", City: "Oslo", Label: "x"})
		if !errors.Is(err, client.ErrConditionFailed) || !strings.Contains(err.Error(), "records/{a}") {
			t.Errorf("got %v, want an error that names the owner", err)
		}
		return nil
	}))
	if after := dump(t, c, ""); after != before {
		t.Errorf("%s\nbecame\n%s", before, after)
	}
}

func TestOneTransactionSavesSeveralRecords(t *testing.T) {
	c, table := newClient(t, nodesInMemory(t), nil), tableWith("label", "label") // a function may return a key twice
	saveAll := func(records ...record) error {
		return c.Txn(t.Context(), func(tx *client.Tx) error {
			for _, r := range records {
				if err := table.Save(t.Context(), tx, r.ID, &r); err != nil {
					return err
				}
			}
			return nil
		})
	}
	must(t, saveAll(record{ID: "a", Label: "x"}, record{ID: "b", Label: "y"}))
	must(t, saveAll(record{ID: "a"}, record{ID: "b", Label: "x"}, record{ID: "a", Label: "y"}))
	if err := saveAll(record{ID: "c", Label: "z"}, record{ID: "d", Label: "z"}); !errors.Is(err, client.ErrConditionFailed) {
		t.Errorf("two records have got one label: %v", err)
	}
	wantLabels(t, c, "x/=records/{b} y/=records/{a}")
}

// JSON replaces bytes that are not UTF-8. Keys of the original text would stay for ever.
func TestKeysComeFromTheStoredRecord(t *testing.T) {
	c, table := newClient(t, nodesInMemory(t), nil), tableWith("city", "label")
	must(t, save(t, c, table, "a", &record{ID: "a", City: "\xff", Label: "\xfe"}))
	must(t, save(t, c, table, "a", nil))
	if left := dump(t, c, ""); left != "" {
		t.Error(left)
	}
}

func TestDuplicatesFromBeforeTheIndexKeepTheOwnersKey(t *testing.T) {
	c, table := newClient(t, nodesInMemory(t), nil), tableWith("label")
	must(t, save(t, c, table, "a", &record{ID: "a", Label: "x"}))
	must(t, save(t, c, tableWith(), "b", &record{ID: "b", Label: "x"}))
	if err := table.Fill(t.Context(), c, "label", false); !errors.Is(err, client.ErrConditionFailed) {
		t.Errorf("the duplicate got %v", err)
	}
	must(t, save(t, c, table, "b", nil))
	wantLabels(t, c, "x/=records/{a}")
}

func TestFillCorrectsSwappedLabels(t *testing.T) {
	c, table := newClient(t, nodesInMemory(t), nil), tableWith("label")
	must(t, save(t, c, table, "a", &record{ID: "a", Label: "x"}))
	must(t, save(t, c, table, "b", &record{ID: "b", Label: "y"}))
	must(t, save(t, c, tableWith(), "a", &record{ID: "a", Label: "y"}))
	must(t, save(t, c, tableWith(), "b", &record{ID: "b", Label: "x"}))
	must(t, table.Fill(t.Context(), c, "label", false))
	wantLabels(t, c, "x/=records/{b} y/=records/{a}")
}

func TestCheckNamesAWrongKeyAndWritesNothing(t *testing.T) {
	for name, tables := range map[string][2]index.Table[record]{
		"missing": {tableWith(), tableWith()},
		"stale":   {tableWith("label"), tableWith()},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClient(t, nodesInMemory(t), nil)
			must(t, save(t, c, tables[0], "a", &record{ID: "a", Label: "x"}))
			if name == "stale" {
				must(t, save(t, c, tables[1], "a", nil))
			}
			before := dump(t, c, "")
			err := tableWith("label").Fill(t.Context(), c, "label", true)
			if !errors.Is(err, client.ErrConditionFailed) || !strings.Contains(err.Error(), "index/label/x/ is "+name) || dump(t, c, "") != before {
				t.Errorf("got %v, and %s", err, dump(t, c, ""))
			}
		})
	}
}

func TestFillTouchesOnlyItsIndexAndTable(t *testing.T) {
	c, other := newClient(t, nodesInMemory(t), nil), tableWith("city")
	other.Prefix = "others/"
	must(t, save(t, c, other, "o", &record{ID: "o"}))
	must(t, save(t, c, tableWith("score", "label"), "a", &record{ID: "a", Label: "x"}))
	before := dump(t, c, "")
	for _, name := range []string{"", "label", "scroe", index.Key("score")} {
		if err := tableWith("score").Fill(t.Context(), c, name, false); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("the unknown index %q got %v", name, err)
		}
	}
	for _, prefix := range []string{"", "rec", "others/"} {
		keyless := index.Table[record]{Prefix: prefix, Indexes: []string{"label"}, Keys: func(*record) []string { return nil }}
		must(t, keyless.Fill(t.Context(), c, "label", false))
	}
	if page, _, err := tableWith("city").Page(t.Context(), c, client.ListOptions{Prefix: index.Key("city")}); len(page) > 0 || err != nil {
		t.Errorf("a page has %q of another table: %v", idsOf(page), err)
	}
	if after := dump(t, c, ""); after != before {
		t.Errorf("%s\nbecame\n%s", before, after)
	}
}

// Each request of a page, a save or a fill fails in turn. No call may then report success.
func TestFailedRequestIsAnError(t *testing.T) {
	nodes, table := nodesInMemory(t), tableWith("label")
	must(t, save(t, newClient(t, nodes, nil), table, "a", &record{ID: "a", Label: "x"}))
	page := func(c *client.Client) error {
		_, _, err := table.Page(t.Context(), c, client.ListOptions{Prefix: index.Key("label"), Limit: -1})
		return err
	}
	change := func(c *client.Client) error { return save(t, c, table, "a", &record{ID: "a", Label: "y"}) }
	fill := func(c *client.Client) error { return table.Fill(t.Context(), c, "label", false) }
	for op, calls := range map[string][]func(*client.Client) error{
		"list": {page, fill}, "get many": {page}, "txn get": {change, fill}, "txn get all": {change, fill},
	} {
		c := newClient(t, nodes, func(ctx context.Context, call *client.Call) (context.Context, func()) {
			ctx, cancel := context.WithCancel(ctx)
			if call.Op == op {
				cancel()
			}
			return ctx, cancel
		})
		for i, call := range calls {
			if err := call(c); !errors.Is(err, context.Canceled) {
				t.Errorf("call %d got %v after a failed %q", i, err, op)
			}
		}
		wantLabels(t, newClient(t, nodes, nil), "x/=records/{a}")
	}
}

func TestDamagedRecordIsAnError(t *testing.T) {
	c, table := newClient(t, nodesInMemory(t), nil), tableWith("label")
	must(t, save(t, c, table, "a", &record{ID: "a", Label: "x"}))
	_, err := c.Put(t.Context(), "records/{a}", []byte("{"))
	must(t, err)
	_, _, pageErr := table.Page(t.Context(), c, client.ListOptions{Prefix: index.Key("label")})
	for _, err := range []error{pageErr, table.Fill(t.Context(), c, "label", false)} {
		if err == nil || !strings.Contains(err.Error(), "records/{a}") {
			t.Errorf("got %v, want an error that names the record", err)
		}
	}
	if save(t, c, table, "a", nil) == nil {
		t.Error("the record was deleted, although its index keys are unknown")
	}
	wantLabels(t, c, "x/=records/{a}")
}

// Two of three listed records change before Page reads them. The page is short, and the query goes on.
func TestPageOmitsRecordsThatHaveChangedSinceTheListing(t *testing.T) {
	nodes, table := nodesInMemory(t), tableWith("city")
	c := newClient(t, nodes, nil)
	for _, id := range []string{"a", "b", "c", "d"} {
		must(t, save(t, c, table, id, &record{ID: id, City: "Oslo"}))
	}
	reader := newClient(t, nodes, func(ctx context.Context, call *client.Call) (context.Context, func()) {
		if call.Op == "get many" {
			must(t, save(t, c, table, "a", &record{ID: "a", City: "Rome"}))
			must(t, save(t, c, table, "c", nil))
		}
		return ctx, func() {}
	})
	opts := client.ListOptions{Prefix: index.Key("city", "Oslo"), Limit: 3}
	for _, want := range []string{"b", "d"} {
		page, next, err := table.Page(t.Context(), reader, opts)
		if err != nil || !slices.Equal(idsOf(page), []string{want}) || (next == "") != (want == "d") {
			t.Fatalf("got %q, next %q and %v, want %s", idsOf(page), next, err, want)
		}
		opts.Start = next
	}
}

// The records of the page exceed what one batch may read.
func TestRecordsOfAMebibyte(t *testing.T) {
	tier.Search(t)
	const records = 40
	_, c := fleet.StartCluster(t, 2, "--replicas", "2")
	for i := range records {
		id := fmt.Sprint(i)
		must(t, save(t, c, tableWith(), id, &record{ID: id, City: "Oslo", Label: strings.Repeat("x", 1<<20-200)}))
	}
	table := tableWith("city")
	must(t, table.Fill(t.Context(), c, "city", false))
	page, next, err := table.Page(t.Context(), c, client.ListOptions{Prefix: index.Key("city", "Oslo"), Limit: 50})
	if len(page) != records || next != "" || err != nil {
		t.Errorf("got %d records, next %q and %v", len(page), next, err)
	}
}

func idsOf(records []*record) (ids []string) {
	for _, r := range records {
		ids = append(ids, r.ID)
	}
	return ids
}
