package transport

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/network"
	"github.com/ringkv/ringkv/ring"
)

// The handshake of a stream is an HTTP upgrade request. Its headers identify both nodes. The dialer retries after every refusal.
const (
	streamPath     = "/peer/v1/stream"
	streamProtocol = "ringkv-peer/1"

	headerCluster  = "Ringkv-Cluster"
	headerFrom     = "Ringkv-From"
	headerTo       = "Ringkv-To"
	headerInstance = "Ringkv-Run"
	// headerLevelUpdates in the answer says that the node understands wire.KindLevel. Every peer does, but release 0.9.0 still reads
	// the header.
	headerLevelUpdates = "Ringkv-Level-Updates"

	maxClusterID = 128      // bytes of another node's cluster ID that are shown
	readBuffer   = 64 << 10 // bytes
	maxReason    = 512      // bytes of a refusal that are read
)

// refusedError is returned when the other node responded to the handshake but refused the stream.
type refusedError struct {
	reason    string
	temporary bool // the other node is not a member yet, or is stopping
	duplicate bool // the other node has a stream of another process with this node's identity
}

func (e *refusedError) Error() string { return "refused: " + e.reason }

// dialStream connects to addr and does the handshake. The stream's frames must be read from the returned reader. renewal says that the
// current stream must not end.
func (t *Transport) dialStream(ctx context.Context, to ring.NodeID, addr string, renewal bool) (*streamConn, *bufio.Reader, error) {
	self := t.cfg.Identity()
	if self.Cluster == "" || self.Node == 0 {
		return nil, nil, errNotAdmitted
	}
	ctx, cancel := context.WithTimeout(ctx, t.cfg.DialTimeout)
	defer cancel()
	tlsChanges := t.tlsChanges.Load()
	conn, err := t.dial(ctx, "tcp", addr)
	if err != nil {
		return nil, nil, fmt.Errorf("dial: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	stream := newStreamConn(conn, t.cfg.ReadTimeout, &t.counters)
	r := bufio.NewReaderSize(stream, readBuffer)
	stream.level.Store(t.levels.announced.Load())
	stream.renewal, stream.tlsChanges = renewal, tlsChanges
	err = t.handshake(stream, r, self, to, addr)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = conn.Close()
		return nil, nil, err
	}
	return stream, r, nil
}

// handshake requests a stream on conn.
func (t *Transport) handshake(conn *streamConn, r *bufio.Reader, self Identity, to ring.NodeID, addr string) error {
	req, err := http.NewRequest(http.MethodGet, "http://"+addr+streamPath, nil)
	if err != nil {
		return fmt.Errorf("hello: %w", err)
	}
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", streamProtocol)
	req.Header.Set(headerCluster, self.Cluster)
	req.Header.Set(headerFrom, formatNode(self.Node))
	req.Header.Set(headerTo, formatNode(to))
	req.Header.Set(headerInstance, t.cfg.InstanceID)
	t.addInvitation(req.Header, to)
	if conn.renewal {
		req.Header.Set(headerRenewal, "yes")
	}
	told := feature.Level(conn.level.Load())
	t.setLevels(req.Header, told)
	if err := req.Write(conn.Conn); err != nil {
		return fmt.Errorf("hello: %w", err)
	}
	resp, err := http.ReadResponse(r, req)
	if err != nil {
		return fmt.Errorf("hello: %w", err)
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		level := parseLevel(resp.Header, headerLevel)
		t.levels.peers.Store(to, level)
		if level < told {
			return &refusedError{reason: fmt.Sprintf("its build understands feature level %d, the cluster is at %d: start a newer build there", level, told)}
		}
		if level < feature.Oldest {
			return &refusedError{reason: tooOld(level)}
		}
		return nil
	}
	t.checkRefusal(resp)
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, maxReason))
	_ = resp.Body.Close()
	return &refusedError{
		reason:    fmt.Sprintf("%d %s", resp.StatusCode, strings.TrimSpace(string(reason))),
		temporary: resp.StatusCode == http.StatusServiceUnavailable,
		duplicate: resp.StatusCode == http.StatusLocked,
	}
}

// acceptStream handles a handshake. If it accepts the stream, it serves it until it ends.
func (t *Transport) acceptStream(w http.ResponseWriter, r *http.Request) {
	// The stream is counted before the check, so Leave waits for every stream that is not refused.
	t.awaitingGoodbye.Add(1)
	defer t.awaitingGoodbye.Add(-1)
	from, status, reason := t.checkHandshake(r.Header)
	if reason != "" {
		t.logRefusal(from, status, reason)
		t.setClusterHeaders(w.Header())
		w.Header().Set("Upgrade", streamProtocol)
		http.Error(w, reason, status)
		return
	}
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, "this connection cannot be upgraded", http.StatusBadRequest)
		return
	}
	conn = network.UnwrapMixedTLS(conn)
	defer conn.Close()
	if buffered.Reader.Buffered() > 0 { // a dialer must wait for the response before it sends
		return
	}
	order := t.handshakes.Add(1) // before the response, after which the dialer may open its next stream
	if err := t.accept(conn); err != nil {
		return
	}
	t.levels.peers.Store(from, parseLevel(r.Header, headerLevel))
	t.serveInbound(from, r.Header.Get(headerInstance), r.Header.Get(headerRenewal) != "", order, conn)
}

func (t *Transport) accept(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(t.cfg.DialTimeout)); err != nil {
		return err
	}
	_, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+streamProtocol+"\r\n"+
		headerLevel+": "+formatLevel(feature.Newest)+"\r\n"+headerLevelUpdates+": yes\r\n\r\n")
	if err != nil {
		return err
	}
	return conn.SetDeadline(time.Time{})
}

// checkHandshake returns the dialer, and status and reason of a refusal. An empty reason means that the stream is accepted.
func (t *Transport) checkHandshake(h http.Header) (from ring.NodeID, status int, reason string) {
	from, okFrom := parseNode(h.Get(headerFrom))
	to, okTo := parseNode(h.Get(headerTo))
	self := t.cfg.Identity()
	cluster := h.Get(headerCluster)
	switch {
	case h.Get("Upgrade") != streamProtocol:
		return from, http.StatusUpgradeRequired, "this node speaks " + streamProtocol
	case !okFrom || !okTo:
		return from, http.StatusBadRequest, "malformed node number"
	case self.Cluster == "" || self.Node == 0:
		t.reportInvitation(h)
		return from, http.StatusServiceUnavailable, "this node belongs to no cluster yet"
	case t.staying.Err() != nil:
		return from, http.StatusServiceUnavailable, leaving{}.Error()
	case cluster != self.Cluster:
		return from, http.StatusConflict, fmt.Sprintf("cluster is %q here, not %q", self.Cluster, cluster[:min(len(cluster), maxClusterID)])
	case to != self.Node:
		return from, http.StatusConflict, fmt.Sprintf("this is node %d, not node %d", self.Node, to)
	case from == self.Node:
		return from, http.StatusConflict, fmt.Sprintf("node %d is this node itself", from)
	}
	if addr, ok := t.duplicateOf(from, h.Get(headerInstance)); ok {
		return from, http.StatusLocked, fmt.Sprintf("another process runs as node %d and is connected from %s", from, addr)
	}
	status, reason = t.checkLevels(h, true)
	if level := parseLevel(h, headerLevel); reason == "" && level < feature.Oldest {
		return from, http.StatusUpgradeRequired, tooOld(level)
	}
	return from, status, reason
}

// tooOld is the reason why a build below feature.Oldest gets no stream.
func tooOld(level feature.Level) string {
	return fmt.Sprintf("a build that understands only feature level %d cannot run beside one that needs %d: start a newer build of ringkv",
		level, feature.Oldest)
}

// duplicateOf returns the address of another process that has a stream here with the identity of node from. The stream of a dead
// process ends after ReadTimeout at the latest.
func (t *Transport) duplicateOf(from ring.NodeID, instanceID string) (addr string, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.inbound[from]
	if old == nil || old.instanceID == instanceID || old.ctx.Err() != nil {
		return "", false
	}
	return old.conn.RemoteAddr().String(), true
}

// refusal identifies a logged refusal. It is not logged again until a stream of that node was accepted.
type refusal struct {
	from   ring.NodeID
	reason string
}

// maxRefusals limits the remembered refusals. Others are not logged.
const maxRefusals = 256

func (t *Transport) logRefusal(from ring.NodeID, status int, reason string) {
	if status == http.StatusServiceUnavailable {
		return // the peer retries until this node is a member, or has restarted
	}
	t.mu.Lock()
	key := refusal{from, reason}
	_, logged := t.refusals[key]
	isNew := !logged && len(t.refusals) < maxRefusals
	if isNew {
		t.refusals[key] = struct{}{}
	}
	t.mu.Unlock()
	if isNew {
		t.cfg.Logger.Warn("refused a peer's stream", "node_id", from, "reason", reason)
	}
}

func formatNode(id ring.NodeID) string {
	return strconv.FormatUint(uint64(id), 10)
}

func parseNode(s string) (ring.NodeID, bool) {
	n, err := strconv.ParseUint(s, 10, 32)
	return ring.NodeID(n), err == nil && n > 0
}
