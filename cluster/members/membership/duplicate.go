package membership

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// Duplicates finds other processes with the identity of this node. They run from copies of its data directory, and each breaks the
// promises of the others.
//
//   - Before a node votes, it asks at its former address, and all known members by gossip, whether another process has its identity.
//     If so it does not start.
//   - A node at a new address may be the copy. It is quarantined until gossip has shown no other process (quarantine.go).
//   - Every node refuses streams of a second process while the first one's are live. A process whose streams are refused for 6 s stops.
//   - If two processes got past that in a divided network, the one with the lower incarnation stops when it sees the other
//     (incarnation.go).
//
// Two copies of a single-node cluster, both at new addresses, cannot detect each other unless --join leads one to the other.
type Duplicates struct {
	proc       *local.Process
	executor   *executor.Executor
	client     *http.Client // for the peer ports of other processes
	peerAddr   string       // of this process
	quarantine quarantine

	mu           sync.Mutex                // guards refusedSince
	refusedSince map[ring.NodeID]time.Time // peers that refuse our streams because of another process
}

// ErrDuplicateNode is why a node stopped that found another process running with its identity.
var ErrDuplicateNode = errors.New("another process runs with this node's identity")

// NewDuplicates returns Duplicates, which answer other processes on the peer port. peerAddr is that port as they reach it.
func NewDuplicates(p *local.Process, e *executor.Executor, t *transport.Transport, peerAddr string) *Duplicates {
	d := &Duplicates{proc: p, executor: e, client: t.Client(), peerAddr: peerAddr, refusedSince: make(map[ring.NodeID]time.Time)}
	t.Handle("GET "+transport.SelfPath, d)
	return d
}

const (
	selfTimeout  = time.Second
	maxSelfBytes = 4 << 10
	// refusedLimit is for how long peers may refuse our streams because of our former process. They notice its end within 3 s.
	refusedLimit = 6 * time.Second
)

// process is who answers on a peer port. The query has the fields of the process that asks, and its peer address as "peer".
type process struct {
	UUID  string `json:"uuid"`
	Run   string `json:"run"`             // local.Process.InstanceID
	Waits bool   `json:"waits,omitempty"` // it is quarantined and has promised nothing since its start
}

// ServeHTTP tells other processes who this one is.
func (d *Duplicates) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	me, asking := process{UUID: d.proc.Identity().UUID, Run: d.proc.InstanceID, Waits: d.waits()}, r.URL.Query()
	if asking.Get("uuid") == me.UUID && asking.Get("run") != me.Run {
		addr := cmp.Or(asking.Get("peer"), r.RemoteAddr)
		d.quarantine.askedBy.Store(&addr)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(me)
}

func (d *Duplicates) duplicateError(what string) error {
	id := d.proc.Identity()
	return fmt.Errorf("%w: node %s (%s): %s, while this process runs from %s; was the data directory copied? Stop one of the two permanently: "+
		"for a further node start with an empty directory", ErrDuplicateNode, id.Name, id.UUID, what, d.proc.DataDir)
}

// isDuplicate reports whether who is another process with this node's identity.
func (d *Duplicates) isDuplicate(who process) bool {
	return who.UUID == d.proc.Identity().UUID && who.Run != d.proc.InstanceID
}

// CheckStart looks for another process at this member's former address, before this one makes any promise. It begins a quarantine
// if the node has a new address. s is its StoredState; joins says whether it has gossip addresses to join.
func (d *Duplicates) CheckStart(s *meta.State, joins bool) error {
	if s != nil {
		ctx, cancel := context.WithTimeout(d.proc.Context(), selfTimeout)
		defer cancel()
		if err := d.checkFormerAddress(ctx, s); err != nil {
			return err
		}
	}
	d.beginQuarantine(s, joins)
	return nil
}

// checkFormerAddress asks who is at the address that s has for this node. No answer, or one of another node, is fine.
func (d *Duplicates) checkFormerAddress(ctx context.Context, s *meta.State) error {
	me, ok := s.Member(d.proc.Identity().UUID)
	if !ok || me.Peer == d.peerAddr {
		return nil
	}
	if who, err := d.ask(ctx, me.Peer); err == nil && d.isDuplicate(who) {
		return d.duplicateError("it runs already, at " + me.Peer)
	}
	return nil
}

// A node at its former address waits for gossip before it votes: until every known address was tried, which takes milliseconds
// unless a machine is gone.
const (
	gossipLimit = time.Second            // of the whole wait
	gossipRest  = 200 * time.Millisecond // after the first answer
)

// CheckGossip looks for another process of a node that starts at its former address: a copy of its data directory, at another
// address, may have replaced it while it was stopped. The other members tell its address.
func (d *Duplicates) CheckGossip(g *gossip.Gossip) error {
	if !d.proc.Identity().Member() || d.Quarantined() {
		return nil
	}
	d.awaitGossip(g)
	for _, addr := range g.DuplicateAddrs() {
		if who, err := d.ask(d.proc.Context(), addr); err == nil && d.isDuplicate(who) && !who.Waits {
			return d.duplicateError("it runs already, at " + addr)
		}
	}
	return nil
}

func (d *Duplicates) awaitGossip(g *gossip.Gossip) {
	start := time.Now()
	answered := time.Duration(0)
	ticks := time.Tick(10 * time.Millisecond)
	for waited := time.Duration(0); waited < gossipLimit; waited = time.Since(start) {
		select {
		case <-g.Searched():
			return
		case <-ticks:
		}
		switch {
		case !findsMembers(d.proc.Identity(), g):
		case answered == 0:
			answered = time.Since(start)
		case time.Since(start)-answered > gossipRest:
			return
		}
	}
}

var (
	errNoAnswer     = errors.New("it accepts connections but does not answer")
	errNoConnection = errors.New("it cannot be reached")
)

// ask asks who is at a peer address. The error is errNoAnswer or errNoConnection if a process may still run there, and another
// one if no node does.
func (d *Duplicates) ask(ctx context.Context, peer string) (process, error) {
	return d.askOver(ctx, peer, keepConnection)
}

// Values of http.Request.Close.
const keepConnection, closeConnection = false, true

// askOver is ask with the choice of closing the connection afterwards.
func (d *Duplicates) askOver(ctx context.Context, peer string, closeAfter bool) (who process, err error) {
	ctx, cancel := context.WithTimeout(ctx, selfTimeout)
	defer cancel()
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	me := url.Values{"uuid": {d.proc.Identity().UUID}, "run": {d.proc.InstanceID}, "peer": {d.peerAddr}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+peer+transport.SelfPath+"?"+me.Encode(), nil)
	if err != nil {
		return process{}, err
	}
	req.Close = closeAfter
	resp, err := d.client.Do(req)
	if err == nil {
		defer resp.Body.Close()
		err = json.NewDecoder(io.LimitReader(resp.Body, maxSelfBytes)).Decode(&who)
	}
	switch {
	case err == nil:
		return who, nil
	case connected.Load() && ctx.Err() != nil:
		return process{}, fmt.Errorf("%w: %w", errNoAnswer, err)
	case !connected.Load() && !errors.Is(err, syscall.ECONNREFUSED):
		return process{}, fmt.Errorf("%w: %w", errNoConnection, err)
	}
	return process{}, err
}

// StreamRefused is called when a peer refuses a stream because it has one of another process with this node's identity.
func (d *Duplicates) StreamRefused(id ring.NodeID) {
	d.mu.Lock()
	if _, ok := d.refusedSince[id]; !ok {
		d.refusedSince[id] = time.Now()
	}
	refused := time.Since(d.refusedSince[id])
	d.mu.Unlock()
	if refused > refusedLimit {
		d.proc.Fail(d.duplicateError(fmt.Sprintf("another process runs as it and is connected to node %d", id)))
	}
}

// StreamAccepted is called when a peer has accepted a stream.
func (d *Duplicates) StreamAccepted(id ring.NodeID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.refusedSince, id)
}

// leads reports whether this node leads a group.
func (d *Duplicates) leads() bool {
	leads, err := executor.Ask(d.proc.Context(), d.executor, func(w *worker.Worker) (leads bool) {
		w.Led(func(ring.PartitionID, uint64) { leads = true })
		return leads
	})
	return err == nil && leads
}
