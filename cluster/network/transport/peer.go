package transport

import (
	"bufio"
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

var (
	errRemoved     = errors.New("peer removed")
	errNotAdmitted = errors.New("this node belongs to no cluster yet")
)

// peer maintains this node's stream to another node. Its goroutine (run) connects, reads responses and reconnects.
//
// Senders queue into session. It exists while connected, during the first connection attempt, and during the first attempt after
// a connection was lost. If that attempt fails, session is nil and senders are refused until a later attempt succeeds.
//
// There is no session after a connection fell silent. Such a peer probably answers no dial either, so a queued request would wait for
// DialTimeout, although its partition may have a new leader by then.
type peer struct {
	t       *Transport
	id      ring.NodeID
	addr    string
	ctx     context.Context // ends when the peer is removed
	cancel  context.CancelCauseFunc
	session atomic.Pointer[session]
	conn    atomic.Pointer[streamConn] // the latest
	retry   chan struct{}              // holds a token to end the pause before the next attempt

	// renewing holds a token while a stream is opened that replaces the current one. It is taken before mu. It is no mutex, since it is held
	// across a dial.
	renewing chan struct{}
	followed atomic.Pointer[x509.Certificate] // the peer's certificate for which followRenewal has last replaced the stream

	mu        sync.Mutex // guards the fields below
	connected bool
	since     time.Time // when connected last changed
	lastErr   error
	logged    string   // the last failure logged since the last connection
	renewable bool     // there is a stream that another one may replace
	next      *renewal // has replaced the stream that run serves
}

func newPeer(t *Transport, id ring.NodeID, addr string) *peer {
	p := &peer{t: t, id: id, addr: addr, retry: make(chan struct{}, 1), renewing: make(chan struct{}, 1), since: time.Now()}
	p.ctx, p.cancel = context.WithCancelCause(t.ctx)
	p.session.Store(p.newSession())
	return p
}

func (p *peer) newSession() *session {
	return newSession(p.id, &p.t.cfg, &p.t.counters, &p.t.calls)
}

// run maintains the stream until the peer is removed.
func (p *peer) run() {
	defer p.cancel(errRemoved)
	backoff := p.t.cfg.BackoffMin
	for {
		lasted, err := p.attempt()
		if p.ctx.Err() != nil {
			return
		}
		p.recordFailure(err)
		if lasted > p.t.cfg.BackoffMax { // the connection was stable: reconnect at once
			backoff = p.t.cfg.BackoffMin
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				p.session.Store(p.newSession())
			}
			continue
		}
		if !p.pause(backoff) {
			return
		}
		backoff = min(2*backoff, p.t.cfg.BackoffMax)
	}
}

// attempt connects and serves the stream. It returns how long the connection lasted, 0 if there was none.
func (p *peer) attempt() (lasted time.Duration, err error) {
	conn, r, err := p.t.dialStream(p.ctx, p.id, p.addr, false)
	if err != nil {
		err = explainRefusal(err)
		p.endSession(err)
		return 0, err
	}
	s := p.session.Load()
	if s == nil {
		s = p.newSession()
		p.session.Store(s)
	}
	p.conn.Store(conn)
	p.announceLevel() // the level may have risen during the handshake, when SetClusterLevel could not see conn
	start := time.Now()
	p.setConnected(true)
	err = p.serveRenewing(s, conn, r)
	p.endSession(err)
	p.setConnected(false)
	return time.Since(start), err
}

// announceLevel tells the other node the cluster level, before anything that is still queued.
// Without a stream it does nothing, because the next handshake names the level.
func (p *peer) announceLevel() {
	p.mu.Lock() // replaceStream replaces both, and callers must not overtake each other
	defer p.mu.Unlock()
	conn, s, level := p.conn.Load(), p.session.Load(), p.t.levels.announced.Load()
	if conn == nil || s == nil || conn.level.Load() >= level {
		return
	}
	s.out.addFirst(func(dst []byte) []byte { return wire.AppendLevel(dst, level) })
	conn.level.Store(level)
}

// endSession removes the session and ends its calls.
func (p *peer) endSession(reason error) {
	if p.ctx.Err() != nil {
		reason = context.Cause(p.ctx)
	}
	if s := p.session.Swap(nil); s != nil {
		s.end(reason)
	}
}

// serve reads responses while a second goroutine writes, until the connection breaks or the peer is removed.
func (p *peer) serve(s *session, conn *streamConn, r *bufio.Reader) error {
	stop := context.AfterFunc(p.ctx, func() { _ = conn.Close() })
	defer stop()
	var writer sync.WaitGroup
	writer.Go(func() {
		interval := p.t.cfg.PingInterval
		if err := s.out.run(conn, keepalive{tick: s.tick, epoch: p.t.epoch, interval: interval, silence: interval}); err != nil {
			_ = conn.Close()
		}
	})
	err := p.readResponses(s, r)
	_ = conn.Close()
	s.out.close()
	writer.Wait()
	return err
}

func (p *peer) readResponses(s *session, r *bufio.Reader) error {
	for {
		payload, err := wire.ReadFrame(r, nil) // no buffer to reuse: callers keep their responses
		if err != nil {
			return fmt.Errorf("read: %w", err)
		}
		frameBytes := len(payload)
		for len(payload) > 0 {
			kind, body, rest, err := wire.NextEnvelope(payload)
			if err != nil {
				return fmt.Errorf("read: %w", err)
			}
			payload = rest
			if kind == wire.KindGoodbye {
				return s.endByGoodbye(body)
			}
			if kind != wire.KindResponse {
				continue // a pong, or a kind of a later version
			}
			resp, err := wire.DecodeResponse(body)
			if err != nil {
				return fmt.Errorf("read: %w", err)
			}
			if frameBytes > maxSpare && len(resp.Body) < frameBytes/2 { // its caller counts only the response, but would keep the frame
				resp.Body = bytes.Clone(resp.Body)
			}
			s.handleResponse(resp)
		}
	}
}

// pause waits for BackoffMin, then for a random part of backoff, which skipBackoff ends early. It returns false if the peer is
// removed.
func (p *peer) pause(backoff time.Duration) bool {
	if !routine.Sleep(p.ctx, p.t.cfg.BackoffMin) {
		return false
	}
	select {
	case <-p.ctx.Done():
		return false
	case <-p.retry:
	case <-time.After(rand.N(backoff)):
	}
	return true
}

// skipBackoff is called when the peer has connected to this node: it is reachable again.
func (p *peer) skipBackoff() { routine.Signal(p.retry) }

func (p *peer) setConnected(connected bool) {
	p.mu.Lock()
	p.connected, p.since = connected, time.Now()
	if connected {
		p.logged = ""
	}
	p.mu.Unlock()
	if connected {
		p.t.cfg.Logger.Info("connected to a peer", "node_id", p.id, "addr", p.addr)
	}
	p.t.cfg.OnPeer(p.id, connected)
}

// recordFailure records why an attempt or a connection ended. It logs the first failure since the last connection, and later
// ones only if the peer refuses for a new reason.
func (p *peer) recordFailure(err error) {
	reason, level := "unreachable", slog.LevelWarn
	if refused, ok := errors.AsType[*refusedError](err); ok {
		reason = refused.reason
		if refused.temporary || refused.duplicate {
			level = slog.LevelDebug // resolves itself, or OnDuplicateNode handles it
		}
		if refused.duplicate {
			p.t.cfg.OnDuplicateNode(p.id)
		}
	}
	p.mu.Lock()
	isNew := p.logged == "" || (reason != "unreachable" && p.logged != reason)
	if isNew {
		p.logged = reason
	}
	p.lastErr = err
	p.mu.Unlock()
	if isNew {
		p.t.cfg.Logger.Log(p.t.ctx, level, "no stream to a peer", "node_id", p.id, "addr", p.addr, "error", err)
	}
}

func (p *peer) status() PeerStatus {
	p.mu.Lock()
	s := PeerStatus{ID: p.id, Addr: p.addr, Connected: p.connected, Since: p.since}
	if p.lastErr != nil {
		s.LastError = p.lastErr.Error()
	}
	p.mu.Unlock()
	if _, err := netip.ParseAddrPort(p.addr); err != nil && s.Connected {
		if at, ok := p.conn.Load().RemoteAddr().(*net.TCPAddr); ok {
			s.Resolved = at.String()
		}
	}
	if session := p.session.Load(); session != nil {
		s.QueuedBytes, s.Calls = session.out.queuedBytes(), session.inFlight()
	}
	return s
}

// Connected reports whether there is a stream to a peer. Without one, messages may still be queued for the next connection
// attempt.
func (t *Transport) Connected(to ring.NodeID) bool {
	p := (*t.peers.Load())[to]
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.connected
}
