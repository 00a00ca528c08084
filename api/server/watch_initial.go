package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/routine"
)

// initialState sends the state with which a watch begins (watch.Copy). None of its events has an id: a client that resumed there would
// lack the keys that were not listed yet.
type initialState struct {
	conn   *watchConn
	watch  Watch
	traced *traffic.Request // counts the pages for the client
	prefix []byte
	exact  bool // prefix is a single key

	next    []byte       // where the listing continues; nil before the first page
	needed  int64        // the memory that the previous page took
	changes []byte       // the chunk with changes that are not sent yet
	sentAt  time.Time    // of the last chunk
	pace    *budget.Pace // while a page that holds memory is sent
	evicted atomic.Bool
}

const (
	// maxChangeDelay is how long changes are collected at most, so that the client does not take the stream for dead.
	maxChangeDelay = time.Second
	// overloadPause is the pause before a page is asked for again.
	overloadPause = 100 * time.Millisecond
)

// send sends everything up to the event ready.
func (s *initialState) send(ctx context.Context) error {
	s.changes = beginChunk(nil)
	if err := s.watch.Fill(ctx, s); err != nil {
		return err
	}
	return s.flush("")
}

// flush sends the collected changes, and then text.
func (s *initialState) flush(text string) error {
	chunk := append(s.changes, text...) //nolint:gocritic // s.changes is begun anew below
	if len(chunk) == chunkHead {
		return nil // an empty chunk would end the response
	}
	err := s.conn.send(chunk, nil, nil)
	s.changes, s.sentAt = beginChunk(chunk), time.Now()
	return err
}

// Reset implements watch.Copy. The empty id makes a browser forget its cursor.
func (s *initialState) Reset() error {
	s.next = nil
	return s.flush("event: " + api.EventReset + "\ndata: {}\nid:\n\n")
}

// Idle implements watch.Copy.
func (s *initialState) Idle() error { return s.flush(": \n\n") }

// Apply implements watch.Copy.
func (s *initialState) Apply(e *watch.Event) error {
	encoded := e.Encoded(s.conn.h.encodeChange)
	if len(encoded) > sharedEvent {
		err := s.conn.send(s.changes, encoded, []byte("\n"))
		s.changes, s.sentAt = beginChunk(s.changes), time.Now()
		return err
	}
	if s.changes = append(append(s.changes, encoded...), '\n'); len(s.changes) < watchChunk && time.Since(s.sentAt) < maxChangeDelay {
		return nil
	}
	return s.flush("")
}

// ListNext implements watch.Copy. A page takes memory as that of a listing does, and a slow client loses it in the same way.
func (s *initialState) ListNext(ctx context.Context) (more bool, err error) {
	h := s.conn.h
	ctx = s.traced.Attach(ctx)
	memory := budget.NewContext(ctx, h.bodies.memory.Clients)
	defer memory.Claim.Release()
	if err := s.flush(""); err != nil {
		return false, err
	}
	page, err := s.readPage(ctx, memory)
	for since := time.Now(); (errors.Is(err, api.ErrOverloaded) || isNotAdmitted(err)) && time.Since(since) < h.cfg.WriteTimeout; {
		memory.Claim.Release()
		if err = s.Idle(); err == nil {
			routine.Sleep(ctx, overloadPause)
			page, err = s.readPage(ctx, memory)
		}
	}
	if err != nil {
		return false, err
	}
	s.next = page.Next
	return s.next != nil, s.sendItems(page.Items, &memory.Claim)
}

func (s *initialState) readPage(ctx context.Context, memory *budget.Context) (listing.Page, error) {
	h := s.conn.h
	if ctx.Err() != nil {
		return listing.Page{}, context.Cause(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, h.cfg.RequestTimeout)
	defer cancel()
	memory.Context = ctx
	if s.exact {
		return s.readKey(memory)
	}
	q := listing.List{
		Prefix: s.prefix, Start: s.prefix, End: prefixEnd(string(s.prefix)), Limit: api.LongPageItems, MaxBytes: h.cfg.PageBytes, Short: true,
	}
	if s.next != nil {
		q.Start, q.Continued = s.next, true
	}
	page, err := listPage(memory, h.store.List, q, &s.needed)
	switch {
	case err != nil || page.Next == nil:
	case !advances(page.Next, q.Start, q.End, false):
		err = errNoProgress
	case q.End != nil && string(page.Next) >= string(q.End):
		page.Next = nil
	}
	return page, err
}

// readKey reads the state of a watch of a single key.
func (s *initialState) readKey(ctx *budget.Context) (listing.Page, error) {
	var item keys.Item
	err := admitted(ctx, admission.Get, traffic.Keys{Read: 1}, func() error {
		return readWithMemory(ctx, func() (err error) {
			item, err = s.conn.h.store.Get(ctx, s.prefix, api.Linearizable)
			return err
		})
	})
	if errors.Is(err, api.ErrNotFound) {
		return listing.Page{}, nil
	}
	item.Key = s.prefix
	return listing.Page{Items: []keys.Item{item}}, err
}

// sendItems sends items as puts. It encodes large values piece by piece.
func (s *initialState) sendItems(items []keys.Item, memory *budget.Claim) error {
	bodies := s.conn.h.bodies
	text, buf := bodies.buffer(), bodies.buffer()
	defer bodies.release(text)
	defer bodies.release(buf)
	items, values := detachItems(items, false)
	*text = (*text)[:0]
	for i := range items {
		it := wireItem(&items[i], false)
		put := api.WatchChange{Key: it.Key, Value: it.Value, Version: it.Version, TTL: it.TTL}
		*text = append(put.AppendJSON(append(*text, "event: "+api.EventPut+"\ndata: "...)), "\n\n"...)
	}
	if memory.Set(values.memory(*text)); memory.Bytes() > budget.Small {
		s.pace = memory.Pool.Pace(s.conn.waits, s.evict)
		defer func() {
			s.pace.Stop()
			s.pace = nil
		}()
	}
	return values.write(s, *text, buf)
}

// evict ends the write that is under way, and all later ones.
func (s *initialState) evict() {
	s.evicted.Store(true)
	_ = s.conn.conn.SetWriteDeadline(time.Now())
}

var errSlowState = errors.New("the client took the state too slowly while others waited for memory")

// Write sends a piece of a page.
func (s *initialState) Write(piece []byte) (int, error) {
	if s.evicted.Load() {
		return 0, errSlowState
	}
	if len(piece) == 0 {
		return 0, nil
	}
	if s.sentAt = time.Now(); s.pace != nil {
		s.pace.Allow(int64(len(piece)))
	}
	return len(piece), s.conn.send(beginChunk(nil), piece, nil)
}
