package workload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
	"github.com/ringkv/ringkv/internal/test/serial"
)

// A directory is replaced by a new one after so many steps, or so many writes with an unknown outcome. That bounds the checker's search.
const (
	maxDirectorySteps   = 150
	maxDirectoryUnknown = 6
	maxSearchSteps      = 300_000
)

// ranges checks that ranges in transactions, snapshots and listings have no phantoms. Its transactions are in rangetxns.go.
type ranges struct {
	*run
	largest int           // value
	think   time.Duration // the longest pause before a commit, and the longest TTL
	lastID  atomic.Uint64 // of a value

	lock sync.Mutex // guards what follows, and directory.steps
	dirs []*directory
}

// directory is a few keys under one prefix, with their history. Most keys have one of three tags.
type directory struct {
	*sortedmap.Recorder
	prefix  string
	tags    []string // prefixes that end with a tag
	keys    []string // ascending
	steps   int
	backups []sortedmap.Txn
}

func newRanges(s *run) *ranges {
	const chunked = 64 << 10 // a snapshot reads values of this length in a round of their own
	return &ranges{run: s, largest: min(s.LargestValue, chunked), think: 12*s.Latency + 3*s.Fsync}
}

func newDirectory(number int, now func() time.Duration) *directory {
	d := &directory{Recorder: sortedmap.NewRecorder(now), prefix: fmt.Sprintf("range/%d/", number)}
	d.keys = []string{d.prefix + "a", d.prefix + "b"}
	for _, name := range "xyz" {
		tag := fmt.Sprintf("%s{%c%d}", d.prefix, name, number)
		d.tags, d.keys = append(d.tags, tag), append(d.keys, tag+"0", tag+"1", tag+"2")
	}
	return d
}

// mayExpire reports whether puts may give a key a TTL.
func mayExpire(key string) bool { return strings.HasSuffix(key, "}1") }

func (r *ranges) setUp(context.Context, *worker) error { return nil }

// next returns the directory for a step.
func (r *ranges) next() *directory {
	r.lock.Lock()
	defer r.lock.Unlock()
	if n := len(r.dirs); n > 0 {
		d := r.dirs[n-1]
		if _, unknown := d.Size(); d.steps < maxDirectorySteps && unknown < maxDirectoryUnknown {
			d.steps++
			return d
		}
	}
	r.dirs = append(r.dirs, newDirectory(len(r.dirs), r.Now))
	return r.dirs[len(r.dirs)-1]
}

func (r *ranges) step(ctx context.Context, c *worker) {
	d := r.next()
	pick(c.rng, r.transact, r.transact, r.transact, r.transact, r.readAndCommit, r.readAndCommit, r.write, r.write, r.read, r.read)(ctx, c, d)
	if c.rng.IntN(2) == 0 { // at once, while a commit is on its way to the participants
		r.read(ctx, c, d)
	}
}

// item returns an item for the model, whose values are the numbers of the real ones. With keysOnly it has none.
func (r *ranges) item(key string, value []byte, keysOnly bool) sortedmap.Item {
	if keysOnly && len(value) == 0 {
		return sortedmap.Item{Key: key}
	}
	id, intact := idOf(value)
	if !intact {
		r.Fail("%s has a value of %d bytes that nobody wrote", key, len(value))
	}
	return sortedmap.Item{Key: key, Value: fmt.Sprint(id)}
}

func (r *ranges) items(found []client.Item, keysOnly bool) (items []sortedmap.Item) {
	for _, it := range found {
		items = append(items, r.item(it.Key, it.Value, keysOnly))
	}
	return items
}

// endCall records how a call has ended. out counts only without an error.
func endCall(call *sortedmap.Call, out sortedmap.Response, err error) {
	switch outcomeOf(err) {
	case serial.Committed:
		call.End(out)
	case serial.Aborted:
		call.Abort()
	default:
		call.End(sortedmap.Response{Status: sortedmap.Unknown})
	}
}

// found is the response to a request that only lists.
func found(items []sortedmap.Item) sortedmap.Response {
	return sortedmap.Response{Status: sortedmap.Then, Results: []sortedmap.Result{{Items: items}}}
}

// write puts or deletes a key without a transaction.
func (r *ranges) write(ctx context.Context, c *worker, d *directory) {
	op := r.drawWrite(c, d)
	began, call := r.Now(), d.Begin(c.id, sortedmap.Do(op.Op))
	var err error
	switch {
	case op.Kind == sortedmap.OpDelete:
		err = c.Delete(ctx, op.Span.Start)
	case op.life != nil:
		_, err = c.Put(ctx, op.Span.Start, op.value, op.life[0])
	default:
		_, err = c.Put(ctx, op.Span.Start, op.value)
	}
	r.request(c, "write into a range", began, err, "%v", op.Op)
	endCall(call, sortedmap.Response{Status: sortedmap.Then}, err)
}

// read gets a key, or lists a part of the directory or of one tag.
func (r *ranges) read(ctx context.Context, c *worker, d *directory) {
	if c.rng.IntN(5) == 0 {
		r.get(ctx, c, d, pick(c.rng, d.keys...))
		return
	}
	l := listing{stream: c.rng.IntN(4) == 0}
	l.Prefix, l.Snapshot = pick(c.rng, d.prefix, d.prefix, d.prefix, pick(c.rng, d.tags...)), c.rng.IntN(3) > 0
	if !l.stream {
		l.Start, l.End = d.drawBounds(c, l.Prefix)
		l.Limit, l.PageSize = pick(c.rng, 0, 0, 1+c.rng.IntN(4)), pick(c.rng, 0, 3)
		l.KeysOnly, l.Reverse = c.rng.IntN(5) == 0, c.rng.IntN(4) == 0
	}
	_ = r.list(ctx, c, d, l)
}

// drawBounds draws a start and an end among the keys with a prefix. Mostly there are none.
func (d *directory) drawBounds(c *worker, prefix string) (start, end string) {
	keys := d.keysIn(sortedmap.Prefix(prefix))
	from := c.rng.IntN(len(keys))
	return pick(c.rng, "", "", "", keys[from]), pick(c.rng, "", "", "", pick(c.rng, keys[from:]...)+pick(c.rng, "", "\x00"))
}

func (d *directory) keysIn(s sortedmap.Span) []string {
	return slices.DeleteFunc(slices.Clone(d.keys), func(key string) bool { return !s.Contains(key) })
}

// spanOf returns the keys with a prefix that are within bounds, which may be empty.
func spanOf(r client.Range) sortedmap.Span {
	s := sortedmap.Prefix(r.Prefix)
	if s.Start = max(s.Start, r.Start); r.End != "" {
		s.End = min(s.End, r.End)
	}
	return s
}

func (r *ranges) get(ctx context.Context, c *worker, d *directory, key string) {
	began, call := r.Now(), d.Begin(c.id, sortedmap.Do(sortedmap.Get(key)))
	var items []sortedmap.Item
	it, err := c.Get(ctx, key)
	if err == nil {
		items = append(items, r.item(key, it.Value, false))
	} else if errors.Is(err, client.ErrNotFound) {
		err = nil
	}
	r.request(c, "get in a range", began, err, "%s %v", key, items)
	endCall(call, found(items), err)
}

// listing is a List, or with stream an Export.
type listing struct {
	client.ListOptions
	stream bool
}

func (l *listing) kind() string {
	kind := "listing"
	if l.Snapshot {
		kind = "snapshot"
	}
	if l.stream {
		return kind + " stream"
	}
	return kind + " page"
}

// list records a snapshot as one read. A plain listing promises less: it counts as one get of each key that it has passed.
func (r *ranges) list(ctx context.Context, c *worker, d *directory, l listing) error {
	span := spanOf(client.Range{Prefix: l.Prefix, Start: l.Start, End: l.End})
	reads := []sortedmap.Op{{Kind: sortedmap.OpList, Span: span, Limit: l.Limit, KeysOnly: l.KeysOnly, Reverse: l.Reverse}}
	if !l.Snapshot {
		reads = nil
		for _, key := range d.keysIn(span) {
			reads = append(reads, sortedmap.Op{Kind: sortedmap.OpList, Span: sortedmap.Key(key), KeysOnly: l.KeysOnly})
		}
		if l.Reverse {
			slices.Reverse(reads)
		}
	}
	began, calls := r.Now(), make([]*sortedmap.Call, len(reads))
	for i := range reads {
		calls[i] = d.Begin(c.id, sortedmap.Do(reads[i]))
	}
	listed, err := l.send(ctx, c)
	items := r.items(listed, l.KeysOnly)
	line := r.request(c, l.kind(), began, err, "%#v %v", l.ListOptions, items)
	if err != nil {
		return err // the checker ignores reads without a response
	}
	for i, full := 0, l.Limit > 0 && len(items) == l.Limit; i < len(calls) && (len(items) > 0 || !full); i++ {
		n := 0
		for n < len(items) && reads[i].Span.Contains(items[n].Key) {
			n++
		}
		calls[i].End(found(items[:n]))
		items = items[n:]
	}
	if len(items) > 0 {
		r.Fail("a listing has %s out of order or out of its range:\n%s", items[0].Key, line)
	}
	return nil
}

func (l *listing) send(ctx context.Context, c *worker) (items []client.Item, _ error) {
	if !l.stream {
		for it, err := range c.List(ctx, l.ListOptions) {
			if err != nil {
				return nil, err
			}
			items = append(items, it)
		}
		return items, nil
	}
	var lines bytes.Buffer
	if _, err := c.Export(ctx, &lines, client.ExportOptions{Prefix: l.Prefix, Snapshot: l.Snapshot}); err != nil {
		return nil, err
	}
	for line := range bytes.Lines(lines.Bytes()) {
		if next, err := api.DecodeExport(line); err != nil {
			return nil, err
		} else if next.End == nil {
			items = append(items, client.Item{Key: string(next.Item.Key), Value: next.Item.Value})
		}
	}
	return items, nil
}

// readAll lists each directory, and reads one in a transaction. From node to node the ways and that directory change.
func (r *ranges) readAll(ctx context.Context, c *worker) error {
	for i, d := range r.dirs {
		if err := r.list(ctx, c, d, listing{ListOptions: client.ListOptions{Prefix: d.prefix, Snapshot: (i+c.id)%2 == 0}}); err != nil {
			return err
		}
	}
	if len(r.dirs) == 0 {
		return nil
	}
	d := r.dirs[c.id%len(r.dirs)]
	var t rangeTxn
	for _, tag := range d.tags {
		t.then = append(t.then, rangeOp{Op: sortedmap.List(sortedmap.Prefix(tag), len(d.keys)), in: client.Range{Prefix: tag}})
	}
	return r.send(ctx, c, d, &t)
}

// sawSnapshot leaves out the keys with TTLs, which go on expiring in a restored cluster.
func (r *ranges) sawSnapshot(values map[string][]byte, began, end time.Duration) {
	r.lock.Lock()
	defer r.lock.Unlock()
	for _, d := range r.dirs {
		t := sortedmap.Txn{Call: began, Return: end, Response: sortedmap.Response{Status: sortedmap.Then}}
		for _, key := range slices.DeleteFunc(slices.Clone(d.keys), mayExpire) {
			var result sortedmap.Result
			if value, ok := values[key]; ok {
				result.Items = []sortedmap.Item{r.item(key, value, false)}
			}
			t.Request.Then, t.Response.Results = append(t.Request.Then, sortedmap.Get(key)), append(t.Response.Results, result)
		}
		r.Line("backup: %v", t)
		d.backups = append(d.backups, t)
	}
}

func (r *ranges) check() {
	for _, d := range r.dirs {
		r.Beats.Add(1)
		switch err := sortedmap.Check(append(d.History(), d.backups...), maxSearchSteps); {
		case err == nil:
			r.Add(CountDecided, 1)
		case errors.Is(err, sortedmap.ErrUndecided):
			r.Add(CountUndecided, 1)
		default:
			r.Fail("%s: %v", d.prefix, err)
		}
	}
}
