package transport

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/ring"
)

// addPeer adds node 2 as the only peer and returns its session. conn is the connection, nil if there is none yet.
func addPeer(tr *Transport, conn *fullConn) *session {
	p := newPeer(tr, 2, "")
	tr.peers.Store(&map[ring.NodeID]*peer{2: p})
	s := p.session.Load()
	if conn != nil {
		s.out.conn = conn
	}
	return s
}

// requestIDs returns the request IDs in each written frame.
func requestIDs(t *testing.T, b []byte) (frames [][]uint64) {
	t.Helper()
	forEachEnvelope(t, b, func(frame int, kind wire.Kind, body []byte) {
		req, err := wire.DecodeRequest(body)
		if err != nil || kind != wire.KindRequest {
			t.Fatal(kind, err)
		}
		if frame == len(frames) {
			frames = append(frames, nil)
		}
		frames[frame] = append(frames[frame], req.ID)
	})
	return frames
}

// results records the calls of a done callback.
type results struct {
	times int
	body  []byte
	err   error
}

func (e *results) done(body []byte, err error) { e.times, e.body, e.err = e.times+1, body, err }

func TestGoUrgentWritesAtOnce(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		tr, conn := newIdle(t, nil), &fullConn{room: 1000}
		s := addPeer(tr, conn)
		var e results
		tr.GoUrgent(2, 1, time.Time{}, []byte("now"), e.done)
		if got := requestIDs(t, conn.got); len(got) != 1 || !slices.Equal(got[0], []uint64{1}) || conn.writes != 1 || len(s.out.wake) > 0 {
			t.Fatalf("written %v in %d writes, woken %d times", got, conn.writes, len(s.out.wake))
		}
		s.handleResponse(wire.Response{ID: 1, Body: []byte("then")})
		s.handleResponse(wire.Response{ID: 1, Body: []byte("again")})
		s.end(errRemoved)
		if e.times != 1 || string(e.body) != "then" || e.err != nil {
			t.Errorf("done called %d times, with %q, %v", e.times, e.body, e.err)
		}
		tr.Go(2, 1, time.Time{}, nil, e.done)
		if conn.writes != 1 {
			t.Error("Go wrote from the calling goroutine")
		}
	})
}

// The writer writes what the socket does not take at once, and everything queued before there is a connection.
func TestGoUrgentDoesNotBlock(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		for room := range 20 {
			tr, conn := newIdle(t, nil), &fullConn{room: room}
			s := addPeer(tr, conn)
			var e results
			tr.GoUrgent(2, 1, time.Time{}, []byte("now"), e.done)
			tr.GoUrgent(2, 1, time.Time{}, []byte("more"), e.done)
			if len(conn.got) != room || len(s.out.wake) != 1 {
				t.Fatalf("room for %d bytes: %d written, woken %d times", room, len(conn.got), len(s.out.wake))
			}
			if err := s.out.drain(conn); err != nil {
				t.Fatal(err)
			}
			if got := slices.Concat(requestIDs(t, conn.got)...); !slices.Equal(got, []uint64{1, 2}) {
				t.Fatalf("room for %d bytes: requests %v", room, got)
			}
		}
		tr := newIdle(t, nil)
		s := addPeer(tr, nil)
		var e results
		tr.GoUrgent(2, 1, time.Time{}, nil, e.done)
		if len(s.out.wake) != 1 || s.out.queuedBytes() == 0 || e.times != 0 {
			t.Errorf("without a connection: woken %d times, %d bytes queued, done called %d times", len(s.out.wake), s.out.queuedBytes(), e.times)
		}
	})
}

// An urgent request overtakes several queued frames. If the stream then ends, its outcome is unknown.
func TestGoUrgentOvertakes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		tr, conn := newIdle(t, func(c *Config) { c.FrameBytes = 64 }), &fullConn{room: 1000}
		s := addPeer(tr, conn)
		var normal, urgent results
		for range 3 {
			tr.Go(2, 1, time.Time{}, make([]byte, 40), normal.done)
		}
		tr.GoUrgent(2, 1, time.Time{}, nil, urgent.done)
		if conn.writes != 0 || len(s.out.wake) != 1 {
			t.Fatalf("%d writes, woken %d times: the writer must write if several frames are queued", conn.writes, len(s.out.wake))
		}
		if err := s.out.drain(conn); err != nil {
			t.Fatal(err)
		}
		if got := slices.Concat(requestIDs(t, conn.got)...); !slices.Equal(got, []uint64{4, 1, 2, 3}) {
			t.Errorf("written in the order %v", got)
		}
		for range 3 {
			tr.Go(2, 1, time.Time{}, make([]byte, 40), normal.done)
		}
		tr.GoUrgent(2, 1, time.Time{}, nil, urgent.done)
		s.end(errRemoved)
		if urgent.times != 2 || !errors.Is(urgent.err, ErrConnLost) || Unsent(urgent.err) {
			t.Errorf("done called %d times, with %v", urgent.times, urgent.err)
		}
	})
}
