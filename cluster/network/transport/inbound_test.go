package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/ring"
)

// newIdle returns a Transport that is not started and has no peers.
func newIdle(t *testing.T, change func(*Config)) *Transport {
	t.Helper()
	cfg := Config{
		Identity: func() Identity { return Identity{Cluster: "c1", Node: 1} },
		Listener: testnet.Listen(t),
		Handler:  stubHandler{},
		OnRaft:   func(ring.NodeID, []wire.RaftMessage) {},
	}
	if change != nil {
		change(&cfg)
	}
	tr, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := tr.Close(); err != nil {
			t.Error(err)
		}
	})
	return tr
}

// stubHandler is a Handler that responds with stubStatus.
type stubHandler struct{}

const stubStatus = 44

func (stubHandler) HandleRequest(context.Context, ring.NodeID, uint8, []byte) (uint8, []byte) {
	return stubStatus, nil
}

// readFrames has a transport read frames from node 2 until they end. Responses are written to conn.
func readFrames(t *testing.T, tr *Transport, conn *fullConn, frames ...[]byte) *inbound {
	t.Helper()
	local, remote := net.Pipe()
	in := &inbound{t: tr, from: 2, conn: newStreamConn(local, time.Minute, &tr.counters), out: tr.newResponseOutbox()}
	in.ctx, in.cancel = context.WithCancelCause(tr.ctx)
	in.out.conn = conn
	go func() {
		for _, f := range frames {
			wire.SealFrame(f)
			_, _ = remote.Write(f)
		}
		_ = remote.Close()
	}()
	if err := in.read(); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrClosedPipe) { // closed before or during a read
		t.Fatal(err)
	}
	in.handlers.Wait()
	return in
}

// requestFrame returns a frame with one request for each method. IDs count from 1.
func requestFrame(methods ...uint8) []byte {
	frame := wire.BeginFrame(nil)
	for i, m := range methods {
		frame = wire.AppendRequest(frame, wire.Request{ID: uint64(i + 1), Method: m, Body: []byte{m}})
	}
	return frame
}

// doubleInline is a HandleInline that responds to method 1 with the doubled body.
func doubleInline(_ ring.NodeID, method uint8, body []byte) ([]byte, bool) {
	return append(body, body...), method == 1
}

// responseFrame returns a frame with the responses of doubleInline.
func responseFrame(ids ...uint64) []byte {
	frame := wire.BeginFrame(nil)
	for _, id := range ids {
		frame = wire.AppendResponse(frame, wire.Response{ID: id, Body: []byte{1, 1}})
	}
	wire.SealFrame(frame)
	return frame
}

// The reader writes all inline responses of a frame in one write.
func TestInlineResponsesAreBatched(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		tr, conn := newIdle(t, func(c *Config) { c.HandleInline = doubleInline }), &fullConn{room: 1000}
		in := readFrames(t, tr, conn, requestFrame(1, 1, 1), requestFrame(1))
		if want := append(responseFrame(1, 2, 3), responseFrame(1)...); !bytes.Equal(conn.got, want) || conn.writes != 2 {
			t.Errorf("%x in %d writes, want %x in 2", conn.got, conn.writes, want)
		}
		if len(in.out.wake) > 0 {
			t.Error("the writer was woken although nothing is queued")
		}
		if s := tr.Stats(); s.Requests != 4 || s.Handling != 0 {
			t.Errorf("counted: %+v", s)
		}
	})
}

// Inline responses overtake queued ones, which may be large and many.
func TestInlineResponsesOvertake(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		tr := newIdle(t, func(c *Config) { c.HandleInline, c.FrameBytes = doubleInline, 64 })
		in := readFrames(t, tr, &fullConn{})
		for id := range uint64(3) {
			in.respond(wire.Response{ID: 10 + id, Body: make([]byte, 40)})
		}
		if err := in.dispatch(requestFrame(1, 1)[wire.FrameHeader:]); err != nil {
			t.Fatal(err)
		}
		conn := &fullConn{}
		if err := in.out.drain(conn); err != nil {
			t.Fatal(err)
		}
		var got []uint64
		forEachEnvelope(t, conn.got, func(_ int, _ wire.Kind, body []byte) {
			resp, err := wire.DecodeResponse(body)
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, resp.ID)
		})
		if want := []uint64{1, 2, 10, 11, 12}; !slices.Equal(got, want) {
			t.Errorf("written in the order %v, want %v", got, want)
		}
	})
}

// If the socket buffer is full, the writer writes the rest.
func TestInlineResponsesDoNotBlock(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		for room := range 20 {
			tr, conn := newIdle(t, func(c *Config) { c.HandleInline = doubleInline }), &fullConn{room: room}
			in := readFrames(t, tr, conn, requestFrame(1, 1))
			if len(conn.got) != room || len(in.out.wake) != 1 {
				t.Fatalf("room for %d bytes: %d written, woken %d times", room, len(conn.got), len(in.out.wake))
			}
			if err := in.out.drain(conn); err != nil || !bytes.Equal(conn.got, responseFrame(1, 2)) {
				t.Fatalf("room for %d bytes: %x, %v", room, conn.got, err)
			}
		}
	})
}

// The reader writes nothing for a frame without inline responses.
func TestReaderWritesInlineResponsesOnly(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		tr, conn := newIdle(t, func(c *Config) { c.HandleInline = doubleInline }), &fullConn{room: 1000}
		in := readFrames(t, tr, conn, requestFrame(9), requestFrame(9))
		if conn.writes != 0 || len(in.out.wake) != 1 || in.out.queuedBytes() == 0 {
			t.Errorf("%d writes, woken %d times, %d bytes queued", conn.writes, len(in.out.wake), in.out.queuedBytes())
		}
	})
}

// A request goes to HandleInline, then to HandleAsync, then to Handler. MaxHandlers does not apply to the first.
func TestOrderOfHandlers(t *testing.T) {
	for name, c := range map[string]struct {
		inline      func(ring.NodeID, uint8, []byte) ([]byte, bool)
		maxHandlers int
		want        map[uint64]uint8 // request ID to status
	}{
		"none":                    {nil, 10, map[uint64]uint8{1: stubStatus, 3: stubStatus, 4: stubStatus}},
		"one of the methods":      {doubleInline, 10, map[uint64]uint8{1: StatusOK, 3: stubStatus, 4: StatusOK}},
		"MaxHandlers are running": {doubleInline, 1, map[uint64]uint8{1: StatusOK, 3: statusOverloaded, 4: StatusOK}},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			async := 0
			tr, conn := newIdle(t, func(cfg *Config) {
				cfg.HandleInline, cfg.MaxHandlers = c.inline, c.maxHandlers
				cfg.HandleAsync = func(_ ring.NodeID, method uint8, _ time.Duration, _ []byte, _ Respond) bool {
					if method != 2 {
						return false
					}
					async++ // never calls respond
					return true
				}
			}), &fullConn{room: 1 << 20}
			in := readFrames(t, tr, conn, requestFrame(1, 2, 3, 1))
			if err := in.out.drain(conn); err != nil {
				t.Fatal(err)
			}
			got := make(map[uint64]uint8)
			forEachEnvelope(t, conn.got, func(_ int, kind wire.Kind, body []byte) {
				resp, err := wire.DecodeResponse(body)
				if err != nil || kind != wire.KindResponse {
					t.Fatal(kind, err)
				}
				got[resp.ID] = resp.Status
			})
			if async != 1 || !maps.Equal(got, c.want) {
				t.Errorf("%d handled asynchronously, responses %v, want %v", async, got, c.want)
			}
		})
	}
}

// Responses are queued beyond every limit, and count in the peer's share until they are written. Meanwhile new requests are refused,
// ahead of them.
func TestBacklogOfResponses(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		const size = 1 << 20
		tr := newIdle(t, func(c *Config) { c.MaxQueueBytes = size })
		in := readFrames(t, tr, &fullConn{})
		for id := range uint64(3) {
			in.respond(wire.Response{ID: 10 + id, Body: make([]byte, size)})
		}
		if used := in.out.answers.Used(); used < 3*size || tr.cfg.Answers.Used() != size/4 || in.ctx.Err() != nil {
			t.Fatalf("%d bytes count for the peer, and %d for all; the stream's end: %v", used, tr.cfg.Answers.Used(), context.Cause(in.ctx))
		}
		if err := in.dispatch(requestFrame(1)[wire.FrameHeader:]); err != nil {
			t.Fatal(err)
		}
		conn := &fullConn{}
		if err := in.out.drain(conn); err != nil {
			t.Fatal(err)
		}
		var got [][2]uint64
		forEachEnvelope(t, conn.got, func(_ int, _ wire.Kind, body []byte) {
			resp, _ := wire.DecodeResponse(body)
			got = append(got, [2]uint64{resp.ID, uint64(resp.Status)})
		})
		if want := [][2]uint64{{1, uint64(statusOverloaded)}, {10}, {11}, {12}}; !slices.Equal(got, want) || tr.cfg.Answers.Used() != 0 {
			t.Errorf("written: %v, want %v; %d bytes still count", got, want, tr.cfg.Answers.Used())
		}
	})
}

// forEachEnvelope calls fn for every envelope in b. frame counts from 0.
func forEachEnvelope(t *testing.T, b []byte, fn func(frame int, kind wire.Kind, body []byte)) {
	t.Helper()
	for r, frame := bytes.NewReader(b), 0; r.Len() > 0; frame++ {
		payload, err := wire.ReadFrame(r, nil)
		if err != nil {
			t.Fatal(err)
		}
		for len(payload) > 0 {
			kind, body, rest, err := wire.NextEnvelope(payload)
			if err != nil {
				t.Fatal(err)
			}
			fn(frame, kind, body)
			payload = rest
		}
	}
}

// recorder is a Handler that keeps the slices it gets.
type recorder struct {
	mu   sync.Mutex // guards kept
	kept [][]byte
}

func (k *recorder) keep(b []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.kept = append(k.kept, b)
}

func (k *recorder) HandleRequest(_ context.Context, _ ring.NodeID, _ uint8, body []byte) (uint8, []byte) {
	k.keep(body)
	return StatusOK, nil
}

// All frames of a stream are read into one buffer. Slices passed to handlers must not change with the next frame.
func TestHandlersOwnTheirSlices(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		var k recorder
		tr := newIdle(t, func(c *Config) {
			c.Handler = &k
			c.HandleAsync = func(_ ring.NodeID, method uint8, _ time.Duration, body []byte, respond Respond) bool {
				if method != 2 {
					return false
				}
				k.keep(body)
				respond(StatusOK, nil)
				return true
			}
			c.OnRaft = func(_ ring.NodeID, batch []wire.RaftMessage) {
				for _, m := range batch {
					k.keep(m.Message.GetContext())
					k.keep(m.Message.GetEntries()[0].GetData())
				}
			}
		})
		var frames [][]byte
		var want []string
		for _, s := range []string{"first", "other", "third"} { // of equal length, so that they are at the same offset
			f := wire.BeginFrame(nil)
			f = wire.AppendRaftEnvelope(f, 1, &raftpb.Message{Context: []byte("1" + s), Entries: []*raftpb.Entry{{Data: []byte("2" + s)}}})
			f = wire.AppendRequest(f, wire.Request{ID: 1, Method: 1, Body: []byte("3" + s)})
			f = wire.AppendRequest(f, wire.Request{ID: 2, Method: 2, Body: []byte("4" + s)})
			frames, want = append(frames, f), append(want, "1"+s, "2"+s, "3"+s, "4"+s)
		}
		readFrames(t, tr, &fullConn{room: 1000}, frames...)
		var got []string
		for _, b := range k.kept {
			got = append(got, string(b))
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Errorf("kept %q, want %q", got, want)
		}
	})
}
