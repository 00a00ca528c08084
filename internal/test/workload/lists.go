package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/serial"
)

const (
	liveLists  = 5
	maxAppends = 60 // to a list; then a new one takes its place
)

// lists checks that transactions are strictly serializable. They append to lists and read them, as package serial needs it.
type lists struct {
	*run
	recorder *serial.Recorder

	lock      sync.Mutex // guards what follows
	live, all []string
	appends   map[string]int
	last      serial.Value
	snapshots []serial.Txn
}

func newLists(s *run) *lists {
	now := func() serial.Time { return serial.Time(s.Now()) }
	return &lists{run: s, recorder: serial.NewRecorder(now), live: make([]string, liveLists), appends: map[string]int{}}
}

func (l *lists) setUp(context.Context, *worker) error { return nil }

// next returns n keys, and the first of so many new elements for them.
func (l *lists) next(c *worker, n, elements int) (keys []string, v serial.Value) {
	l.lock.Lock()
	defer l.lock.Unlock()
	for _, i := range c.rng.Perm(len(l.live))[:n] {
		if l.live[i] == "" || l.appends[l.live[i]] >= maxAppends {
			l.live[i] = fmt.Sprint("list/", len(l.all))
			l.all = append(l.all, l.live[i])
		}
		keys = append(keys, l.live[i])
	}
	v = l.last + 1
	for _, key := range keys[:elements] {
		l.appends[key]++
		l.last++
	}
	return keys, v
}

func (l *lists) parse(key string, value []byte) (list []serial.Value) {
	for field := range strings.FieldsSeq(string(value)) {
		n, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			l.Fail("%s has a value that nobody wrote: %q", key, value)
		}
		list = append(list, serial.Value(n))
	}
	return list
}

// AnyProtocol draws the options of a transaction that writes.
func AnyProtocol(rng *rand.Rand) []client.TxnOption { return drawProtocol(rng, rng.IntN(3) == 0) }

func drawProtocol(rng *rand.Rand, exactlyOnce bool) []client.TxnOption {
	opts := []client.TxnOption{client.Protocol(pick(rng, api.ProtocolAuto, api.ProtocolAuto, api.Protocol2PC, api.Protocol3PC))}
	if exactlyOnce {
		opts = append(opts, client.ExactlyOnce())
	}
	return opts
}

// step reads some lists. Mostly it then appends to some of them if they are unchanged, and reads the others again.
func (l *lists) step(ctx context.Context, c *worker) {
	if c.drawVolley() {
		l.volley(ctx, c)
		return
	}
	keys, v := l.next(c, 1+c.rng.IntN(4), 1)
	if seen, err := l.read(ctx, c, keys); err == nil && c.rng.IntN(4) > 0 {
		l.appendTo(ctx, c, seen, v, 0, 1+c.rng.IntN(len(keys)))
	}
}

// volley reads all live lists. Then it sends a transaction for each, which appends to it and reads the lists before it.
func (l *lists) volley(ctx context.Context, c *worker) {
	keys, v := l.next(c, liveLists, liveLists)
	if seen, err := l.read(ctx, c, keys); err == nil {
		l.together(c, len(keys), func(c *worker, i int) { l.appendTo(ctx, c, seen[:i+1], v+serial.Value(i), i, i+1) })
	}
}

// appendTo appends v to the lists seen[from:to] if they are unchanged, and reads the others again.
func (l *lists) appendTo(ctx context.Context, c *worker, seen []client.OpResult, v serial.Value, from, to int) {
	txn := client.NewTxn(AnyProtocol(c.rng)...)
	var ops []serial.Op
	var reads [][]serial.Value
	var written, read []string
	for i := range seen {
		key := seen[i].Key
		ops = append(ops, serial.Read(serial.Key(key)))
		reads = append(reads, l.parse(key, seen[i].Value))
		if i < from || i >= to {
			txn.Get(key)
			read = append(read, key)
			continue
		}
		written = append(written, key)
		if seen[i].Exists {
			txn.IfVersion(key, seen[i].Version)
		} else {
			txn.IfAbsent(key)
		}
		txn.Put(key, fmt.Appendf(seen[i].Value, " %d", v))
		ops = append(ops, serial.Append(serial.Key(key), v))
	}
	began, h := l.Now(), l.recorder.Begin(serial.Client(c.id), ops...)
	result, err := c.Transact(ctx, txn)
	l.request(c, "append", began, err, "%d to %v, read %v", v, written, read)
	switch {
	case outcomeOf(err) == serial.Aborted:
		h.Abort()
	case err != nil, result.Lost && len(read) > 0:
		h.Unknown()
	case !result.Lost && len(result.Results) != len(seen):
		l.Fail("an append with %d operations has %d results", len(seen), len(result.Results))
		h.Unknown()
	default:
		for i := range seen {
			if i < from || i >= to {
				reads[i] = l.parse(seen[i].Key, result.Results[i].Value)
			}
		}
		h.Commit(reads...)
		if c.rng.IntN(2) == 0 { // at once, while the commit is on its way to the participants
			_, _ = l.read(ctx, c, []string{pick(c.rng, written...)})
		}
	}
}

// read reads lists in one request.
func (l *lists) read(ctx context.Context, c *worker, keys []string) ([]client.OpResult, error) {
	var ops []serial.Op
	for _, key := range keys {
		ops = append(ops, serial.Read(serial.Key(key)))
	}
	began, h := l.Now(), l.recorder.Begin(serial.Client(c.id), ops...)
	results, err := getAll(ctx, c, keys)
	var reads [][]serial.Value
	for _, r := range results {
		reads = append(reads, l.parse(r.Key, r.Value))
	}
	l.request(c, "read lists", began, err, "%v %v", keys, reads)
	if err != nil {
		h.Abort()
		return nil, err
	}
	h.Commit(reads...)
	return results, nil
}

// getAll reads several keys in a transaction, and a single one with a GET.
func getAll(ctx context.Context, c *worker, keys []string, opts ...client.TxnOption) ([]client.OpResult, error) {
	if len(keys) == 1 {
		item, err := c.Get(ctx, keys[0])
		if err != nil && !errors.Is(err, client.ErrNotFound) {
			return nil, err
		}
		return []client.OpResult{{Key: keys[0], Exists: err == nil, Value: item.Value, Version: item.Version}}, nil
	}
	txn := client.NewTxn(opts...)
	for _, key := range keys {
		txn.Get(key)
	}
	result, err := c.Transact(ctx, txn)
	if err != nil {
		return nil, err
	}
	return result.Results, nil
}

func (l *lists) readAll(ctx context.Context, c *worker) error {
	for keys := range slices.Chunk(l.all, 100) {
		if _, err := l.read(ctx, c, keys); err != nil {
			return err
		}
	}
	return nil
}

func (l *lists) sawSnapshot(values map[string][]byte, began, end time.Duration) {
	l.lock.Lock()
	defer l.lock.Unlock()
	t := serial.Txn{ID: 1<<40 + serial.TxnID(len(l.snapshots)), Invoked: serial.Time(began), Returned: serial.Time(end), Outcome: serial.Committed}
	for _, key := range l.all {
		t.Ops = append(t.Ops, serial.Read(serial.Key(key), l.parse(key, values[key])...))
	}
	l.Line("backup: %v", t)
	l.snapshots = append(l.snapshots, t)
}

func (l *lists) check() {
	history, err := l.recorder.History()
	if err != nil {
		l.Fail("%v", err)
	}
	if report, err := serial.Check(append(history, l.snapshots...)); err != nil {
		l.Fail("the history of transactions cannot be checked: %v", err)
	} else if len(report.Findings) > 0 {
		l.Fail("transactions are not strictly serializable:\n%v", report)
	}
}
