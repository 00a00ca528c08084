package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/querycheck"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
)

const totalWorkers = 3

// The kinds of totals. A node computes each in its own way.
const (
	prefixTotal  = "total of a prefix"
	prefixCount  = "count of a prefix"
	entriesTotal = "total of the entries of an index"
	recordsTotal = "total of the records of an index"
)

// CountDecidedTotals is the name of a count in the trace.
const CountDecidedTotals = "totals for which a point in time was found"

// TotalsCounts returns the names of counts that show that totals have succeeded and were judged, with or without those by an index.
func TotalsCounts(indexed bool) []string {
	names := []string{CountDecidedTotals, succeeded(depotTransfer), succeeded(prefixTotal), succeeded(prefixCount)}
	if indexed {
		names = append(names, succeeded(entriesTotal), succeeded(recordsTotal))
	}
	return names
}

// depotIndexes are never dropped. The second one mixes the records of all depots, but has ranges of its first field.
var depotIndexes = []api.Index{
	{Name: "depots", Prefix: depotPrefix, Fields: []api.IndexField{depotField, unitsField, kindField}},
	{Name: "depots-by-units", Prefix: depotPrefix, Fields: []api.IndexField{unitsField, depotField}},
}

// totals checks that each total is true at one point in time. Its writes are in depots.go. They also run below the level of totals.
type totals struct {
	*run
	lastID    atomic.Uint64 // of a value
	supported atomic.Bool   // all nodes have reached the level of totals

	mu     sync.Mutex // guards depots, and depot.steps
	depots []*depot
}

// indexed reports whether the run has indexes. Some have none, as many clusters do.
func (t *totals) indexed() bool { return t.Parts&Queries != 0 }

func (t *totals) setUp(ctx context.Context, c *worker) (err error) {
	for i := 0; t.indexed() && i < len(depotIndexes) && err == nil; i++ {
		err = c.CreateIndex(ctx, depotIndexes[i])
	}
	return err
}

// step asks for a total beside the writes of other clients, or at once after its own, while that commit is on its way to the participants.
func (t *totals) step(ctx context.Context, c *worker) {
	d := t.next()
	if c.rng.IntN(4) > 0 {
		pick(c.rng, t.transfer, t.transfer, t.replace, t.replace, t.outlive)(ctx, c, d)
	}
	_ = t.ask(ctx, c, d, t.draw(c.rng, d))
}

// drawnTotal is a total with its kind.
type drawnTotal struct {
	querycheck.Total
	kind string
}

func (t *totals) draw(rng *rand.Rand, d *depot) *drawnTotal {
	q := &drawnTotal{kind: pick(rng, prefixTotal, prefixCount)}
	if t.indexed() {
		q.kind = pick(rng, prefixTotal, prefixCount, entriesTotal, entriesTotal, recordsTotal)
	}
	r := &q.Request
	r.OnMisfits = pick(rng, "", api.MisfitsReport, api.MisfitsReport, api.MisfitsReport)
	switch q.kind {
	case prefixCount:
		d.drawKeys(rng, r)
	case prefixTotal:
		d.drawKeys(rng, r)
		drawPlan(rng, r, unitsField, kindField, priceField)
		r.Of = append(r.Of, idField)
	case entriesTotal:
		q.drawRange(rng, d)
		drawPlan(rng, r, q.Index.Fields...)
	case recordsTotal:
		q.drawRange(rng, d)
		drawPlan(rng, r, unitsField, kindField, priceField)
		r.Of = append(r.Of, idField)
	}
	return q
}

// drawKeys selects the keys of a depot, those of its tag, or those between two bounds.
func (d *depot) drawKeys(rng *rand.Rand, r *api.TotalsRequest) {
	r.Prefix = pick(rng, d.prefix, d.prefix, d.prefix, d.prefix, d.tag)
	if r.Prefix == d.prefix && rng.IntN(4) == 0 {
		from := rng.IntN(len(d.keys))
		r.Prefix = pick(rng, d.prefix, depotPrefix)
		r.StartKey = d.keys[from]
		r.EndKey = pick(rng, d.keys[from:]...) + pick(rng, "", "\x00")
	}
}

// drawRange selects a range of an index, and in it only the records of a depot.
func (q *drawnTotal) drawRange(rng *rand.Rand, d *depot) {
	q.Index = pick(rng, depotIndexes[0], depotIndexes[0], depotIndexes[1])
	r, fields, number := &q.Request, q.Index.Fields, []json.RawMessage{fmt.Append(nil, d.number)}
	r.Index = q.Index.Name
	if fields[0] != depotField {
		r.Where = []api.Filter{{Field: depotField.Field, Type: depotField.Type, In: number}}
		r.Start, r.End = drawBounds(rng, fields[0])
		q.Unscanned = true
		return
	}
	r.Equal = number
	if rng.IntN(5) == 0 {
		r.Equal = append(r.Equal, drawEqual(rng, fields[1]))
	}
	r.Start, r.End = drawBounds(rng, fields[len(r.Equal)])
}

func drawEqual(rng *rand.Rand, f api.IndexField) json.RawMessage {
	return json.RawMessage(pick(rng, slices.Concat(operandsOf[f], []string{"null"})...))
}

// drawBounds draws a closed range, an open one, or none.
func drawBounds(rng *rand.Rand, f api.IndexField) (start, end json.RawMessage) {
	values := operandsOf[f]
	from := rng.IntN(len(values) - 1)
	return pick(rng, nil, json.RawMessage(values[from])), pick(rng, nil, nil, json.RawMessage(pick(rng, values[from+1:]...)))
}

// drawPlan draws what a total does with each of some fields.
func drawPlan(rng *rand.Rand, r *api.TotalsRequest, fields ...api.IndexField) {
	for _, f := range fields {
		if f == depotField {
			continue
		}
		if rng.IntN(3) == 0 {
			r.GroupBy = append(r.GroupBy, f)
		}
		if rng.IntN(2) == 0 {
			r.Of = append(r.Of, f)
		}
		if rng.IntN(5) == 0 {
			r.Where = append(r.Where, drawFilter(rng, f))
		}
	}
}

func drawFilter(rng *rand.Rand, f api.IndexField) api.Filter {
	filter := api.Filter{Field: f.Field, Type: f.Type}
	if rng.IntN(4) == 0 {
		filter.Exists = new(rng.IntN(4) > 0)
	} else if filter.Start, filter.End = drawBounds(rng, f); filter.Start == nil && filter.End == nil {
		filter.In = []json.RawMessage{drawEqual(rng, f), drawEqual(rng, f)}
	}
	return filter
}

// ask sends a total, and records it as one read of the whole depot. A refusal for misfits is an answer too.
func (t *totals) ask(ctx context.Context, c *worker, d *depot, q *drawnTotal) error {
	began, supported := t.Now(), t.supported.Load()
	call := d.Begin(c.id, sortedmap.Do(sortedmap.List(sortedmap.Prefix(d.prefix), 0)))
	result, err := c.Totals(ctx, totalsOptions(&q.Request))
	q.Answer = answerOf(result)
	problem, answered := errors.AsType[*api.Problem](err)
	switch {
	case answered && problem.Code == api.CodeMisfits:
		q.kind, q.Refused, err = "total that fails for misfits", true, nil
		q.Answer.Misfits = problem.Misfits
	case answered && problem.Code == api.CodeUpgradePending && !supported:
		q.kind = "total below its level"
	case answered && !mayFailTotal(problem):
		t.Fail("no total may fail with the status %d: %v", problem.Status, err)
	}
	t.request(c, q.kind, began, err, "%v", &q.Total)
	if err == nil {
		call.End(sortedmap.Response{Status: sortedmap.Then, Results: []sortedmap.Result{{Summary: &q.Total}}})
		d.answered.Add(1)
	}
	return err
}

// mayFailTotal reports whether faults explain an error. The failure of a node must make a total begin again, and is no internal error.
func mayFailTotal(p *api.Problem) bool {
	return p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests || p.Status == http.StatusRequestTimeout ||
		p.Code == api.CodeConflict || p.Code == api.CodeCorrupt // as a snapshot may
}

func totalsOptions(r *api.TotalsRequest) client.TotalsOptions {
	query := optionsOf(api.IndexQuery{Equal: r.Equal, Start: r.Start, End: r.End})
	o := client.TotalsOptions{Prefix: r.Prefix, Index: r.Index, Equal: query.Equal, Start: query.Start, End: query.End}
	o.OnMisfits = r.OnMisfits
	if r.StartKey != "" {
		o.Start, o.End = r.StartKey, r.EndKey
	}
	for _, f := range r.Where {
		o.Where = append(o.Where, filterOf(f))
	}
	for _, f := range r.GroupBy {
		o.GroupBy = append(o.GroupBy, f.Field+":"+f.Type)
	}
	for _, f := range r.Of {
		o.Of = append(o.Of, f.Field+":"+f.Type)
	}
	return o
}

func filterOf(f api.Filter) client.Filter {
	field, values := f.Field+":"+f.Type, optionsOf(api.IndexQuery{Equal: f.In, Start: f.Start, End: f.End})
	switch {
	case f.In != nil:
		return client.In(field, values.Equal...)
	case f.Exists == nil:
		return client.Between(field, values.Start, values.End)
	case *f.Exists:
		return client.Exists(field)
	}
	return client.Absent(field)
}

func answerOf(result client.Totals) api.Totals {
	encode := func(value any) json.RawMessage {
		text, _ := json.Marshal(value)
		return text
	}
	answer := api.Totals{Scanned: result.Scanned, Misfits: result.Misfits}
	for _, g := range result.Groups {
		group := api.TotalsGroup{Count: g.Count}
		for _, value := range g.By {
			group.By = append(group.By, encode(value))
		}
		for _, f := range g.Of {
			group.Of = append(group.Of, api.FieldTotal{Count: f.Count, Sum: []byte(f.Sum), Min: encode(f.Min), Max: encode(f.Max)})
		}
		answer.Groups = append(answer.Groups, group)
	}
	return answer
}

// readAll asks for a total of each depot. From node to node their kinds change.
func (t *totals) readAll(ctx context.Context, c *worker) (err error) {
	for i := 0; t.supported.Load() && i < len(t.depots) && err == nil; i++ {
		err = t.ask(ctx, c, t.depots[i], t.draw(c.rng, t.depots[i]))
	}
	return err
}

// sawSnapshot adds nothing: backups are judged by the other parts.
func (t *totals) sawSnapshot(map[string][]byte, time.Duration, time.Duration) {}

func (t *totals) check() {
	for _, d := range t.depots {
		t.Beats.Add(1)
		switch err := sortedmap.Check(d.History(), maxSearchSteps); {
		case err == nil:
			t.Add(CountDecidedTotals, int(d.answered.Load()))
		case errors.Is(err, sortedmap.ErrUndecided):
			t.Add("totals in undecided histories", int(d.answered.Load()))
		default:
			t.Fail("%s has a total or a read that is true at no point in time: %v", d.prefix, err)
		}
	}
}
