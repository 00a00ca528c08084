package workload

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
)

const (
	depotPrefix   = "depot/"
	depotTransfer = "transfer in a depot"
	// A depot is replaced by a new one after so many steps, or so many writes with an unknown outcome. That bounds the checker's search.
	maxDepotSteps   = 80
	maxDepotUnknown = 4
)

// The fields of a depot's records. The first two always fit. No two values have the same ID, so the sum of the IDs changes with each write.
//
//nolint:gochecknoglobals // constants in all but name
var (
	idField    = api.IndexField{Field: "/id", Type: "number"}
	depotField = api.IndexField{Field: "/depot", Type: "number"}
	unitsField = api.IndexField{Field: "/units", Type: "number"}
	kindField  = api.IndexField{Field: "/kind", Type: "text"}
	priceField = api.IndexField{Field: "/price", Type: "decimal"}
)

// operandsOf has values that fit the other fields, in ascending order.
var operandsOf = map[api.IndexField][]string{
	unitsField: {`1`, `2`, `3`, `5`, `8`},
	kindField:  {`"a"`, `"b"`, `"é"`},
	priceField: {`"-19.90"`, `0.1`, `"0.2"`, `1e1`, `"9007199254740993"`},
}

// depot is a few records under one prefix, with their history.
type depot struct {
	*sortedmap.Recorder
	number      int
	prefix, tag string
	keys        []string // ascending
	lasting     []string // those that get no TTL
	expiring    []string
	steps       int
	answered    atomic.Int64 // totals
}

func newDepot(number int, now func() time.Duration) *depot {
	d := &depot{Recorder: sortedmap.NewRecorder(now), number: number, prefix: fmt.Sprintf("%s%d/", depotPrefix, number)}
	d.tag = fmt.Sprintf("%s{d%d}", d.prefix, number)
	d.lasting = []string{d.prefix + "a", d.prefix + "b", d.prefix + "c", d.prefix + "d", d.tag + "0", d.tag + "1"}
	d.expiring = []string{d.prefix + "t", d.tag + "t"}
	d.keys = slices.Sorted(slices.Values(slices.Concat(d.lasting, d.expiring)))
	return d
}

// next returns the depot for a step.
func (t *totals) next() *depot {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := len(t.depots); n > 0 {
		d := t.depots[n-1]
		if _, unknown := d.Size(); d.steps < maxDepotSteps && unknown < maxDepotUnknown {
			d.steps++
			return d
		}
	}
	t.depots = append(t.depots, newDepot(len(t.depots), t.Now))
	return t.depots[len(t.depots)-1]
}

// drawMember draws the value of a field. Some are absent, null or unfit.
func drawMember(rng *rand.Rand, f api.IndexField) string {
	if rng.IntN(7) == 0 {
		return pick(rng, ``, `null`, `true`, `[1]`)
	}
	return pick(rng, operandsOf[f]...)
}

// drawPut draws a record with so many units. Its other fields are new, so it moves between groups.
func (t *totals) drawPut(rng *rand.Rand, d *depot, key, units string) sortedmap.Op {
	value := fmt.Sprintf(`{"id":%d,"depot":%d`, t.lastID.Add(1), d.number)
	for _, member := range [][2]string{{"units", units}, {"kind", drawMember(rng, kindField)}, {"price", drawMember(rng, priceField)}} {
		if member[1] != "" {
			value += fmt.Sprintf(",%q:%s", member[0], member[1])
		}
	}
	return sortedmap.Put(key, value+"}")
}

// unitsIn returns 0 for a record that is absent, or whose units are no number.
func unitsIn(value string) int {
	var record struct{ Units int }
	_ = json.Unmarshal([]byte(value), &record)
	return record.Units
}

// transfer moves units between two records, if neither has changed since it has read them. It creates the receiver if that is absent, and
// deletes a sender that has no units left.
func (t *totals) transfer(ctx context.Context, c *worker, d *depot) {
	order := c.rng.Perm(len(d.lasting))
	from, to := d.lasting[order[0]], d.lasting[order[1]]
	sender, senderErr := t.get(ctx, c, d, from)
	receiver, receiverErr := t.get(ctx, c, d, to)
	if cmp.Or(senderErr, receiverErr) != nil {
		return
	}
	has := unitsIn(sender)
	amount := min(1+c.rng.IntN(4), has)
	debit := t.drawPut(c.rng, d, from, strconv.Itoa(has-amount))
	if amount == has {
		debit = sortedmap.Delete(from)
	}
	in := sortedmap.Do(debit, t.drawPut(c.rng, d, to, strconv.Itoa(unitsIn(receiver)+amount)))
	in.If = []sortedmap.Condition{sortedmap.Is(from, sender), sortedmap.Is(to, receiver)}
	_ = t.commit(ctx, c, d, depotTransfer, in)
}

// replace puts and deletes up to four records in one transaction.
func (t *totals) replace(ctx context.Context, c *worker, d *depot) {
	var ops []sortedmap.Op
	for _, i := range c.rng.Perm(len(d.keys))[:1+c.rng.IntN(4)] {
		op := t.drawPut(c.rng, d, d.keys[i], drawMember(c.rng, unitsField))
		if c.rng.IntN(4) == 0 {
			op = sortedmap.Delete(d.keys[i])
		} else if slices.Contains(d.expiring, d.keys[i]) {
			op.TTL = t.drawTTL(c.rng)
		}
		ops = append(ops, op)
	}
	_ = t.commit(ctx, c, d, "transaction in a depot", sortedmap.Do(ops...))
}

// drawTTL draws a TTL that ends during the next few requests.
func (t *totals) drawTTL(rng *rand.Rand) time.Duration {
	return time.Millisecond + between(rng, 0, 24*t.Latency+6*t.Fsync).Truncate(time.Millisecond)
}

// outlive puts a record with a TTL, and reads it until it has expired. The model lets a key outlast its TTL, as faults do. But no total
// may have it after a read that has missed it.
func (t *totals) outlive(ctx context.Context, c *worker, d *depot) {
	const reads = 4
	key := pick(c.rng, d.expiring...)
	op := t.drawPut(c.rng, d, key, drawMember(c.rng, unitsField))
	op.TTL = t.drawTTL(c.rng)
	if t.commit(ctx, c, d, "put with a TTL in a depot", sortedmap.Do(op)) != nil {
		return
	}
	for i := 0; i < reads && sleep(ctx, op.TTL+time.Duration(i)*100*time.Millisecond); i++ {
		if value, err := t.get(ctx, c, d, key); value != op.Value || err != nil {
			return
		}
	}
}

// get returns "" for an absent key.
func (t *totals) get(ctx context.Context, c *worker, d *depot, key string) (string, error) {
	began, call := t.Now(), d.Begin(c.id, sortedmap.Do(sortedmap.Get(key)))
	var items []sortedmap.Item
	it, err := c.Get(ctx, key)
	if err == nil {
		items = append(items, sortedmap.Item{Key: key, Value: string(it.Value)})
	} else if errors.Is(err, client.ErrNotFound) {
		err = nil
	}
	t.request(c, "get in a depot", began, err, "%s %v", key, items)
	endCall(call, found(items), err)
	if len(items) == 0 {
		return "", err
	}
	return items[0].Value, nil
}

// commit sends puts and deletes, with conditions on single keys, and records them.
func (t *totals) commit(ctx context.Context, c *worker, d *depot, kind string, in sortedmap.Request) error {
	txn := client.NewTxn(AnyProtocol(c.rng)...)
	for _, cond := range in.If {
		if cond.Value == "" {
			txn.IfAbsent(cond.Span.Start)
		} else {
			txn.IfValue(cond.Span.Start, []byte(cond.Value))
		}
	}
	for _, op := range in.Then {
		switch {
		case op.Kind == sortedmap.OpDelete:
			txn.Delete(op.Span.Start)
		case op.TTL > 0:
			txn.Put(op.Span.Start, []byte(op.Value), client.TTL(op.TTL+time.Millisecond)) // clocks of partitions count whole milliseconds
		default:
			txn.Put(op.Span.Start, []byte(op.Value))
		}
	}
	began, call := t.Now(), d.Begin(c.id, in)
	_, err := c.Transact(ctx, txn)
	t.request(c, kind, began, err, "if %v then %v", in.If, in.Then)
	endCall(call, sortedmap.Response{Status: sortedmap.Then}, err)
	return err
}
