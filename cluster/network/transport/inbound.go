package transport

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"sync"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
)

var (
	errReplaced = errors.New("replaced by a newer stream of the same node")
	errNotRead  = errors.New("the peer sends requests, but reads no responses")
)

// maxBacklogRefusals is how many requests in a row are refused for a backlog of responses, before the stream ends. Refusals are queued
// too.
const maxBacklogRefusals = 1 << 20

// inbound is a stream that another node dialed. It receives messages and requests, and sends responses.
type inbound struct {
	t          *Transport
	from       ring.NodeID
	instanceID string // of the process that dialed
	renewal    bool   // the stream replaces another one, whose requests may still end
	order      uint64 // of its handshake
	conn       *streamConn
	out        *outbox
	ctx        context.Context // ends with the stream; parent of the contexts of requests
	cancel     context.CancelCauseFunc
	handlers   sync.WaitGroup
	unanswered unanswered
	refusals   int // in a row, for a backlog of responses; used by the reader only
}

// serveInbound serves a stream until it breaks. It returns after the last handler of its requests.
func (t *Transport) serveInbound(from ring.NodeID, instanceID string, renewal bool, order uint64, conn net.Conn) {
	in := &inbound{
		t:          t,
		from:       from,
		instanceID: instanceID,
		renewal:    renewal,
		order:      order,
		conn:       newStreamConn(conn, t.cfg.ReadTimeout, &t.counters),
		out:        t.newResponseOutbox(),
	}
	in.ctx, in.cancel = context.WithCancelCause(t.ctx)
	if !t.register(in) {
		in.cancel(ErrClosed)
		return
	}
	defer t.unregister(in)
	if p := (*t.peers.Load())[from]; p != nil {
		p.skipBackoff()
		p.followRenewal()
	}
	stop := context.AfterFunc(in.ctx, func() { _ = conn.Close() })
	defer stop()
	in.handlers.Go(func() {
		if err := in.out.run(conn, keepalive{tick: in.pong, epoch: t.epoch, interval: t.cfg.PingInterval}); err != nil {
			_ = conn.Close()
		}
	})
	in.handlers.Go(in.sayGoodbye)
	err := in.read()
	in.cancel(err)
	in.out.close()
	in.handlers.Wait()
	t.cfg.Logger.Debug("stream from a peer ended", "node_id", from, "error", err)
}

func (t *Transport) newResponseOutbox() *outbox {
	o := newOutbox(&t.cfg, &t.counters)
	o.answers = t.cfg.Answers.Share()
	return o
}

// register makes in the current stream of its node and ends the previous one, unless a later handshake has overtaken that of in. It returns
// false if the stream must not start.
func (t *Transport) register(in *inbound) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || t.Level(in.from) < t.announcedLevel() { // the cluster level may have risen since the handshake
		return false
	}
	if t.tlsChanges.Load() > 0 && t.verify(in.conn.Conn) != nil { // RenewTLS may have run since refuseUntrusted
		return false
	}
	current := in
	if old := t.inbound[in.from]; old != nil {
		if old.order > in.order {
			old, current = in, old
		}
		t.replaced[old] = struct{}{}
		endReplaced(old, current)
	}
	t.inbound[in.from] = current
	maps.DeleteFunc(t.refusals, func(key refusal, _ struct{}) bool { return key.from == in.from })
	return true
}

func (t *Transport) unregister(in *inbound) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.replaced, in)
	if t.inbound[in.from] == in {
		delete(t.inbound, in.from)
	}
}

// pong returns KindPong if any byte arrived since the last call. It does not wait for a ping: on a slow link the ping may be
// queued behind a long frame.
func (in *inbound) pong() wire.Kind {
	if in.conn.received.Swap(false) {
		return wire.KindPong
	}
	return wire.KindInvalid
}

func (in *inbound) read() error {
	r := bufio.NewReaderSize(in.conn, readBuffer)
	var buf []byte // reused for every frame: dispatch copies what it keeps
	for {
		payload, err := wire.ReadFrame(r, buf)
		if err != nil {
			return fmt.Errorf("read: %w", err)
		}
		if err := in.dispatch(payload); err != nil {
			return fmt.Errorf("read: %w", err)
		}
		in.out.flush()
		if buf = payload; cap(buf) > maxSpare {
			buf = nil
		}
	}
}

// dispatch handles the envelopes of a frame. It passes all raft messages to OnRaft in one call.
func (in *inbound) dispatch(payload []byte) error {
	var batch []wire.RaftMessage
	for len(payload) > 0 {
		kind, body, rest, err := wire.NextEnvelope(payload)
		if err != nil {
			return err
		}
		payload = rest
		switch kind {
		case wire.KindRaft:
			batch, err = appendRaft(batch, body)
		case wire.KindRequest:
			err = in.handleRequest(body)
		case wire.KindLeaders:
			var leaders []wire.Leader
			if leaders, err = wire.DecodeLeaders(body); err == nil {
				in.t.cfg.OnLeaders(in.from, leaders)
			}
		case wire.KindLevel:
			err = in.adoptLevel(body)
		default: // a ping, or a kind of a later version
		}
		if err != nil {
			return err
		}
	}
	if len(batch) > 0 {
		in.t.counters.raftReceived.Add(uint64(len(batch)))
		in.t.cfg.OnRaft(in.from, batch)
	}
	return nil
}

// appendRaft decodes a copy of body: raft keeps recent entries in memory, and they would keep the whole frame.
func appendRaft(batch []wire.RaftMessage, body []byte) ([]wire.RaftMessage, error) {
	group, m, err := wire.DecodeRaft(bytes.Clone(body))
	if err != nil {
		return nil, err
	}
	if batch == nil {
		batch = make([]wire.RaftMessage, 0, 16)
	}
	return append(batch, wire.RaftMessage{Group: group, Message: m}), nil
}

// adoptLevel adopts a higher cluster level before anything else is read. If that fails, the stream ends, and the handshake of the next
// one tells the other node why.
func (in *inbound) adoptLevel(body []byte) error {
	level, err := wire.DecodeLevel(body)
	if err != nil || level <= in.t.levels.announced.Load() {
		return err
	}
	return in.t.cfg.Adopt(feature.Level(level))
}

// handleRequest offers a request to HandleInline and HandleAsync, then starts a goroutine with Handler. It refuses the request
// if MaxHandlers or maxHandlerGoroutines are running, or if too many responses are queued.
func (in *inbound) handleRequest(body []byte) error {
	req, err := wire.DecodeRequest(body)
	if err != nil {
		return err
	}
	n := &in.t.counters
	if in.out.charged.Load() > in.t.cfg.Answers.Size()+int64(in.t.cfg.MaxQueueBytes) {
		if in.refusals++; in.refusals > maxBacklogRefusals {
			return errNotRead
		}
		in.refuse(req.ID)
		return nil
	}
	in.refusals = 0
	if handle := in.t.cfg.HandleInline; handle != nil {
		if resp, ok := handle(in.from, req.Method, req.Body); ok {
			n.inline.Add(1)
			in.queueResponse(wire.Response{ID: req.ID, Body: resp}, true)
			return nil
		}
	}
	if !in.unanswered.add(req.ID) {
		return nil // the goodbye answers it
	}
	if n.handling.Add(1) > int64(in.t.cfg.MaxHandlers) {
		n.handling.Add(-1)
		in.refuse(req.ID)
		return nil
	}
	req.Body = bytes.Clone(req.Body) // the handler owns it
	switch {
	case in.handleAsync(req):
	case in.t.goroutines.Add(1) <= maxHandlerGoroutines:
		in.handlers.Add(1)
		go in.handle(&handling{Request: req})
	default:
		in.t.goroutines.Add(-1)
		n.handling.Add(-1)
		in.refuse(req.ID)
		return nil
	}
	n.requests.Add(1)
	return nil
}

// maxHandlerGoroutines limits the running calls of Handler. Each has a stack, so it needs far more memory than one of HandleAsync.
const maxHandlerGoroutines = 4096

func (in *inbound) refuse(id uint64) {
	in.respond(wire.Response{ID: id, Status: statusOverloaded})
}

// handling is a request with the context of its handler, in one allocation.
type handling struct {
	wire.Request
	ctx budget.Context
}

func (in *inbound) handleAsync(req wire.Request) bool {
	handle, id := in.t.cfg.HandleAsync, req.ID
	return handle != nil && handle(in.from, req.Method, req.Timeout, req.Body, func(status uint8, body []byte) {
		in.t.counters.handling.Add(-1)
		in.respond(wire.Response{ID: id, Status: status, Body: body})
	})
}

func (in *inbound) handle(req *handling) {
	defer in.handlers.Done()
	ctx := in.ctx
	if req.Timeout > 0 {
		var done context.CancelFunc
		ctx, done = context.WithTimeout(ctx, req.Timeout)
		defer done()
	}
	req.ctx.Context, req.ctx.Claim.Pool = ctx, in.out.answers //nolint:fatcontext // set once for each request
	defer req.ctx.Claim.Release()
	status, body := in.t.cfg.Handler.HandleRequest(&req.ctx, in.from, req.Method, req.Body)
	in.t.goroutines.Add(-1)
	in.t.counters.handling.Add(-1) // before the response, so that a caller that has it does not see itself counted
	in.respond(wire.Response{ID: req.ID, Status: status, Body: body})
}

func (in *inbound) respond(r wire.Response) {
	in.queueResponse(r, false)
	in.unanswered.remove(r.ID)
}

// queueResponse queues a response. An inline response overtakes queued ones and is written by the flush after its frame. A small one
// overtakes a backlog.
//
// A response is never dropped for lack of room, since its request may have had an effect. After the stream has ended nothing is sent,
// even if the connection is still open: the contexts of the handlers were canceled, so their results may be wrong.
func (in *inbound) queueResponse(r wire.Response, inline bool) {
	if in.ctx.Err() != nil {
		return
	}
	if wire.ResponseOverhead+len(r.Body) > wire.MaxFrame {
		r.Status, r.Body = statusTooLarge, fmt.Appendf(nil, "the response of %d bytes exceeds the limit of %d", len(r.Body), wire.MaxFrame)
	}
	urgent := inline || len(r.Body) <= budget.Small && in.out.charged.Load() > 0
	// The only error left is that the stream has just ended.
	_, _ = in.out.add(item{size: wire.ResponseOverhead + len(r.Body), urgent: urgent, lazy: inline}, func(dst []byte) []byte {
		return wire.AppendResponse(dst, r)
	})
}

// HasStreamFrom reports whether a node has a stream to this one. Then it runs, even if this node cannot reach it.
func (t *Transport) HasStreamFrom(id ring.NodeID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	in := t.inbound[id]
	return in != nil && in.ctx.Err() == nil
}
