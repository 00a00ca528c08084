package cluster

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/cluster/diskspace"
	"github.com/ringkv/ringkv/cluster/gossip"
	"github.com/ringkv/ringkv/cluster/transport"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/ring"
)

// localNode is what all parts of a node know of it: configuration, identity, connections, and when it stops.
type localNode struct {
	cfg        Config
	logger     *slog.Logger
	startTime  time.Time
	instanceID string // random: no other process has it
	identity   atomic.Pointer[datadir.Identity]

	memory *budget.Budget
	peers  *transport.Transport
	gossip *gossip.Gossip

	member     chan struct{}   // closed once the node is a member and its worker runs
	ctx        context.Context // ends when the node stops
	cancel     context.CancelCauseFunc
	doneCtx    context.Context // ends with ctx, or before, when the node has left the cluster
	cancelDone context.CancelCauseFunc
	tasks      sync.WaitGroup // goroutines that Close waits for
}

func (l *localNode) init(c Config) {
	l.cfg, l.logger, l.startTime, l.instanceID = c, c.Logger, time.Now(), rand.Text()
	l.memory = budget.New(c.MemoryBytes)
	l.member = make(chan struct{})
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	l.doneCtx, l.cancelDone = context.WithCancelCause(l.ctx)
}

// self is the node's number, 0 until it is a member.
func (l *localNode) self() ring.NodeID { return l.identity.Load().Node }

func (l *localNode) isMember() bool {
	select {
	case <-l.member:
		return true
	default:
		return false
	}
}

// fail stops the node because it can no longer keep its guarantees.
func (l *localNode) fail(err error) {
	err = noteConflict(diskspace.Explain(err, l.cfg.DataDir), l.cfg.DataDir)
	l.logger.Error("node failed", "err", err)
	l.cancel(err)
}

// peerAddr is the address of the peer port as other nodes reach it.
func (l *localNode) peerAddr() string { return l.cfg.reachable(l.peers.Addr().String()) }

// silence is for how long there must be no stream to a node before it counts as gone although gossip has not noticed.
const silence = 3 * time.Second

// connected reports whether this node has a stream to a peer, or had one in the last 3 s. It is true for this node and for nodes
// that are no peers.
func (l *localNode) connected(id ring.NodeID) bool {
	for _, p := range l.peers.Peers() {
		if p.ID == id && !p.Connected && time.Since(p.Since) > silence {
			return false
		}
	}
	return true
}

func parseUUID(s string) [16]byte {
	id, err := uuid.Parse(s)
	if err != nil {
		return [16]byte{} // matches no cluster and no node
	}
	return id
}
