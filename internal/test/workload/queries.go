package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/querycheck"
)

const (
	queryWorkers = 3
	firstShelves = 4
	maxPages     = 6 // of one query
	// indexPrefix begins the names of the indexes of this part. It leaves others alone.
	indexPrefix = "rec-"
	steadyName  = indexPrefix + "steady"
	// createsOfAName is how many definitions a name gets. Only a name that was never dropped must be found, so the clients use new ones.
	createsOfAName = 3
	queryPage      = "page of a query"
)

func shelfField() api.IndexField { return api.IndexField{Field: "/shelf", Type: "number"} }

// queries checks that indexes have exactly their records, in order, while clients create and drop them. Its writes are in records.go.
type queries struct {
	*run
	history *querycheck.History
	steady  api.Index     // is never dropped
	lastID  atomic.Uint64 // of a value

	mu    sync.Mutex // guards what follows, and the counts of the shelves
	shelf *shelf
	slots [2]indexSlot
}

// indexSlot is an index that comes and goes. Index has the name of its last create, and its definition.
type indexSlot struct {
	api.Index
	creates int
}

func newQueries(r *run) *queries {
	q := &queries{run: r, history: querycheck.New(r.Now, 0), shelf: newShelf(firstShelves - 1)}
	fields := append([]api.IndexField{shelfField()}, drawIndexFields(r.stream(9000))...)
	q.steady = api.Index{Name: steadyName, Prefix: recordPrefix, Fields: fields}
	return q
}

// drawIndexFields draws 1 to 3 fields. A few have another type than their values, which makes most records misfits.
func drawIndexFields(rng *rand.Rand) (fields []api.IndexField) {
	for _, i := range rng.Perm(len(recordFields))[:1+rng.IntN(3)] {
		f := recordFields[i]
		if rng.IntN(10) == 0 {
			f.Type = pick(rng, recordFields...).Type
		}
		fields = append(fields, f)
	}
	return fields
}

// setUp fills the first shelves, so that each build and each page has records to lose.
func (q *queries) setUp(ctx context.Context, c *worker) error {
	rng, txn := q.stream(9100), client.NewTxn()
	var changes []querycheck.Change
	for number := range firstShelves {
		s := newShelf(number)
		for _, key := range s.keys {
			value, _ := json.Marshal(q.drawFields(rng, s, false))
			txn.Put(key, value)
			changes = append(changes, changeTo(key, value))
		}
	}
	end := q.history.Write(changes...)
	_, err := c.Transact(ctx, txn)
	if end(outcomeOf(err)); err != nil {
		return err
	}
	return q.create(ctx, c, q.steady)
}

func (q *queries) step(ctx context.Context, c *worker) {
	if c.rng.IntN(20) == 0 {
		q.changeIndexes(ctx, c)
		return
	}
	s := q.nextShelf()
	if c.rng.IntN(4) > 0 {
		pick(c.rng, q.put, q.put, q.put, q.patch, q.delete, q.transact, q.transact, q.transact, q.transact)(ctx, c, s)
	}
	if x := q.drawIndex(c.rng); c.rng.IntN(3) > 0 { // at once, while a commit is on its way to the participants
		q.walk(ctx, c, x.Name, drawQuery(c.rng, x, s))
	}
}

// changeIndexes drops the index of a slot, creates it with a new definition, or does both. It also drops the indexes with former names,
// which a create of unknown outcome can leave behind.
func (q *queries) changeIndexes(ctx context.Context, c *worker) {
	listed, err := c.Indexes(ctx)
	slot, exists := c.rng.IntN(len(q.slots)), false
	q.mu.Lock()
	slots := q.slots
	q.mu.Unlock()
	for _, x := range listed {
		at := slices.IndexFunc(slots[:], func(s indexSlot) bool { return s.Name == x.Name })
		if err == nil && strings.HasPrefix(x.Name, indexPrefix) && x.Name != steadyName && (at < 0 || at == slot) {
			exists = exists || at == slot
			err = q.drop(ctx, c, x.Name)
		}
	}
	if err == nil && (!exists || c.rng.IntN(2) == 0) {
		_ = q.create(ctx, c, q.redefine(c.rng, slot))
	}
}

// redefine draws the next definition of a slot. An empty prefix also covers the keys of all other parts.
func (q *queries) redefine(rng *rand.Rand, slot int) api.Index {
	prefix := pick(rng, recordPrefix, recordPrefix, recordPrefix, onePartition, recordPrefix+"1", "")
	x := api.Index{Prefix: prefix, AllKeys: prefix == "", Fields: drawIndexFields(rng)}
	if rng.IntN(2) == 0 {
		x.Fields = slices.Insert(x.Fields, 0, shelfField())
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	s := &q.slots[slot]
	if s.creates%createsOfAName != 0 && (x.Prefix == "" || s.Prefix == "") { // no query may meet an index with keys outside its history
		s.creates += createsOfAName - s.creates%createsOfAName
	}
	x.Name = fmt.Sprintf("%s%d-%d", indexPrefix, slot, s.creates/createsOfAName)
	s.Index = x
	s.creates++
	return x
}

func (q *queries) create(ctx context.Context, c *worker, x api.Index) error {
	began, acknowledged := q.Now(), q.history.Create(x)
	x.Fields = slices.Clone(x.Fields)
	for i := range x.Fields {
		x.Fields[i].Optional = x.AllKeys // a sample of all keys may miss the records
	}
	err := c.CreateIndex(ctx, x)
	if err == nil {
		acknowledged()
	}
	q.request(c, "create of an index", began, err, "%+v", x)
	return err
}

func (q *queries) drop(ctx context.Context, c *worker, name string) error {
	began := q.Now()
	q.history.Drop(name)
	err := c.DropIndex(ctx, name)
	q.request(c, "drop of an index", began, err, "%s", name)
	return err
}

// drawIndex draws an index of records. It may be dropped by now, or have another definition.
func (q *queries) drawIndex(rng *rand.Rand) api.Index {
	q.mu.Lock()
	defer q.mu.Unlock()
	if x := pick(rng, q.steady, q.slots[0].Index, q.slots[1].Index); x.Prefix != "" {
		return x
	}
	return q.steady
}

// drawQuery draws a query that fits an index. If that begins with the shelf, it mostly selects the one that the clients are writing.
func drawQuery(rng *rand.Rand, x api.Index, s *shelf) api.IndexQuery {
	query := api.IndexQuery{Reverse: rng.IntN(2) == 0, KeysOnly: rng.IntN(6) == 0, Misfits: rng.IntN(10) == 0}
	if query.Misfits {
		return query
	}
	fields := x.Fields
	if fields[0] == shelfField() && rng.IntN(4) > 0 {
		query.Equal, fields = append(query.Equal, fmt.Append(nil, s.number)), fields[1:]
	}
	value := func() json.RawMessage { return json.RawMessage(pick(rng, valuesOfType[fields[0].Type]...)) }
	for len(fields) > 0 && rng.IntN(4) == 0 {
		query.Equal, fields = append(query.Equal, pick(rng, value(), value(), value(), json.RawMessage("null"))), fields[1:]
	}
	if len(fields) > 0 {
		query.Start, query.End = pick(rng, nil, nil, value()), pick(rng, nil, nil, value())
	}
	return query
}

func optionsOf(query api.IndexQuery) client.QueryOptions {
	o := client.QueryOptions{Misfits: query.Misfits, Reverse: query.Reverse, KeysOnly: query.KeysOnly}
	for _, value := range query.Equal {
		o.Equal = append(o.Equal, value)
	}
	if query.Start != nil {
		o.Start = query.Start
	}
	if query.End != nil {
		o.End = query.End
	}
	return o
}

// walk reads the first pages of a query. Each page may go to another node.
func (q *queries) walk(ctx context.Context, c *worker, index string, query api.IndexQuery) {
	walk, options := q.history.Walk(index, query), optionsOf(query)
	options.Limit = pick(c.rng, 1, 2, 5, 20, 100)
	text, _ := json.Marshal(query)
	for page := 1; page <= maxPages; page++ {
		began, end := q.Now(), walk.Page()
		items, cursor, err := c.QueryPage(ctx, index, options)
		answer := querycheck.Answer{Items: checkedItems(items), Last: cursor == ""}
		if errors.Is(err, api.ErrIndexNotFound) || errors.Is(err, client.ErrInvalid) { // the history decides whether that is right
			answer.Refused = true
			end(answer)
			q.request(c, "query that is refused", began, nil, "%s %s, page %d: %v", index, text, page, err)
			return
		}
		if err == nil {
			end(answer)
		}
		q.request(c, queryPage, began, err, "%s %s, page %d: %d items", index, text, page, len(items))
		if len(items) > options.Limit {
			q.Fail("a page of %s has %d items, with a limit of %d", index, len(items), options.Limit)
		}
		if err != nil || answer.Last {
			return
		}
		options.Cursor = cursor
	}
}

func checkedItems(items []client.Item) (records []querycheck.Item) {
	for _, it := range items {
		records = append(records, RecordOf(it.Key, it.Value))
	}
	return records
}

func (q *queries) readAll(ctx context.Context, c *worker) error {
	return CompareIndexes(ctx, c.Client, q.Trace, c.rng.IntN(2) == 0)
}

// CompareIndexes fails the run unless each index of the part Queries equals a sorted listing. It returns an error if a request fails, if
// the steady index is missing, if an index is not ready, or if records change meanwhile.
func CompareIndexes(ctx context.Context, c *client.Client, t *Trace, reverse bool) error {
	indexes, err := c.Indexes(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(indexes, func(x api.IndexStatus) bool { return x.Name == steadyName }) {
		return fmt.Errorf("%s is not among the indexes %+v", steadyName, indexes)
	}
	for _, x := range indexes {
		if len(x.Building) > 0 {
			return fmt.Errorf("%s is not ready: %v", x.Name, x.Building)
		}
		if strings.HasPrefix(x.Prefix, recordPrefix) {
			if err := compareIndex(ctx, c, t, x.Index, reverse); err != nil {
				return err
			}
		}
	}
	return nil
}

// compareIndex reads the whole index and its misfits between two listings.
func compareIndex(ctx context.Context, c *client.Client, t *Trace, x api.Index, reverse bool) error {
	var err error
	collect := func(all iter.Seq2[client.Item, error]) (records []querycheck.Item) {
		for it, itemErr := range all {
			err = errors.Join(err, itemErr)
			records = append(records, RecordOf(it.Key, it.Value))
		}
		return records
	}
	listed := collect(c.List(ctx, client.ListOptions{Prefix: x.Prefix}))
	whole, misfits := api.IndexQuery{Reverse: reverse}, api.IndexQuery{Reverse: reverse, Misfits: true}
	got := append(collect(c.Query(ctx, x.Name, optionsOf(whole))), collect(c.Query(ctx, x.Name, optionsOf(misfits)))...)
	again := collect(c.List(ctx, client.ListOptions{Prefix: x.Prefix}))
	switch want := append(querycheck.Select(x, whole, listed), querycheck.Select(x, misfits, listed)...); {
	case err != nil:
		return err
	case !slices.Equal(listed, again):
		return fmt.Errorf("the records of %s still change", x.Name)
	case !slices.Equal(got, want):
		t.Fail("the index %+v differs from a sorted listing. With its misfits it has\n%q, want\n%q", x, got, want)
	default:
		t.Add("indexes that equal a sorted listing", 1)
	}
	return nil
}

func (q *queries) sawSnapshot(map[string][]byte, time.Duration, time.Duration) {}

func (q *queries) check() {
	required, err := q.history.Check()
	q.Add(CountRequiredRecords, required)
	if err != nil {
		q.Fail("%v", err)
	}
}
