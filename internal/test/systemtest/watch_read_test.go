package systemtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/watchcheck"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

// watchReader watches a prefix, and continues at another node again and again. It keeps only the cursor.
type watchReader struct {
	prefix  string
	clients []*client.Client // one for each node, without failover
	rng     *rand.Rand

	hops atomic.Int64 // how often it continued at another node

	// Only run uses these.
	cursor    string
	emptyHops int // consecutive hops without an event; it then waits longer, because the machine may be slow

	mu     sync.Mutex // guards the fields below
	node   int        // node of the last stream; -1 before the first
	events watchcheck.Events
	count  int
	last   error // why the last stream ended or could not start
	err    error // why it gave up
}

func newWatchReader(f *fleet.Fleet, id int, prefix string) *watchReader {
	f.T.Helper()
	fo := &watchReader{prefix: prefix, rng: rand.New(rand.NewPCG(uint64(id), 4)), node: -1, events: watchcheck.Events{}}
	for _, p := range f.Nodes {
		c, err := p.Connect(client.Config{Direct: true, MaxAttempts: 1, DialTimeout: 500 * time.Millisecond})
		if err != nil {
			f.T.Fatal(err)
		}
		f.T.Cleanup(func() { _ = c.Close() })
		fo.clients = append(fo.clients, c)
	}
	return fo
}

// begin starts the first watch. From then on, no change may be missed.
func (fo *watchReader) begin(ctx context.Context, node int) error {
	w, err := fo.clients[node].Watch(ctx, fo.prefix)
	if err != nil {
		return err
	}
	defer w.Close()
	fo.cursor, fo.node = w.Cursor(), node
	return nil
}

// run changes nodes until ctx ends, or the watch cannot continue.
func (fo *watchReader) run(ctx context.Context) {
	for ctx.Err() == nil {
		err := fo.hop(ctx)
		fatal := errors.Is(err, client.ErrCursorTooOld) || errors.Is(err, api.ErrInvalid) || errors.Is(err, errUnreadable)
		fo.mu.Lock()
		if fo.last = err; fatal {
			fo.err = fmt.Errorf("the reader of %q gave up after cursor %s: %w", fo.prefix, fo.cursor, err)
		}
		fo.mu.Unlock()
		if fatal {
			return
		}
	}
}

var errUnreadable = errors.New("an event that cannot be")

// hop reads at another node for a random time.
func (fo *watchReader) hop(ctx context.Context) error {
	node := (fo.node + 1 + fo.rng.IntN(len(fo.clients)-1)) % len(fo.clients)
	slow := time.Duration(1 + min(fo.emptyHops, 4))
	fo.emptyHops++
	opening, cancel := context.WithTimeout(ctx, 3*time.Second*slow)
	defer cancel()
	w, err := fo.clients[node].Watch(opening, fo.prefix, client.WatchFrom(fo.cursor))
	if err != nil { // the next hop tries another node
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
		}
		return err
	}
	defer w.Close()
	fo.mu.Lock()
	fo.node = node
	fo.mu.Unlock()
	fo.hops.Add(1)
	reading, cancel := context.WithTimeout(ctx, time.Duration(50+fo.rng.IntN(500))*time.Millisecond*slow)
	defer cancel()
	return fo.read(reading, w)
}

// read reads a random number of events, or until ctx ends. It may stop between the events of a transaction.
func (fo *watchReader) read(ctx context.Context, w *client.Watcher) error {
	defer func() { fo.cursor = w.Cursor() }()
	for n := 1 + fo.rng.IntN(80); n > 0; n-- {
		e, err := w.Next(ctx)
		if err != nil {
			return err
		}
		if !strings.HasPrefix(e.Key, fo.prefix) || e.Cursor != w.Cursor() {
			return fmt.Errorf("%w: %+v", errUnreadable, e)
		}
		fo.add(&e)
		fo.emptyHops = 0
	}
	return nil
}

func (fo *watchReader) add(e *client.Event) {
	fo.mu.Lock()
	defer fo.mu.Unlock()
	fo.events.Add(*e)
	fo.count++
}

// failure returns why it gave up, or nil.
func (fo *watchReader) failure() error {
	fo.mu.Lock()
	defer fo.mu.Unlock()
	return fo.err
}

// check compares the events so far with the writes.
func (fo *watchReader) check(h *watchcheck.History) error {
	fo.mu.Lock()
	defer fo.mu.Unlock()
	err := h.Check(fo.prefix, fo.events)
	switch {
	case fo.err != nil:
		return fmt.Errorf("%w; so far: %v", fo.err, err)
	case err != nil:
		return fmt.Errorf("the reader of %q, at node %d after %d events, its last error %v: %w", fo.prefix, fo.node, fo.count, fo.last, err)
	}
	return nil
}

// record returns the events so far.
func (fo *watchReader) record() watchcheck.Events {
	fo.mu.Lock()
	defer fo.mu.Unlock()
	return maps.Clone(fo.events)
}
