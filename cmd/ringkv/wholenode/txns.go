package wholenode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn/service"
)

// hooks passes the callbacks of a cluster node to its service of transactions, which starts after the node. Until then they do nothing.
type hooks struct {
	service atomic.Pointer[service.Service]
}

// onStuck is for cluster.Config.OnStuck.
func (h *hooks) onStuck(_ ring.PartitionID, o command.InDoubtTxn) {
	if s := h.service.Load(); s != nil {
		s.ReportInDoubt(o)
	}
}

// onTxn is for cluster.Config.OnTxn.
func (h *hooks) onTxn(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	s := h.service.Load()
	if s == nil {
		return nil, router.ErrNotMember
	}
	return s.HandlePeer(ctx, from, body)
}

// StartTxns starts the service of transactions of a cluster node. Start also connects it to the node's callbacks. Without them it
// answers no other node, and is not told of transactions that are stuck.
func StartTxns(n *cluster.Node, logger *slog.Logger) *service.Service {
	g := nodeGroups{n, n.Txns()}
	s := service.New(service.Config{Groups: g, Identify: g.identify, Level: n.Level, MaxRunningBytes: n.Memory().TxnBytes, Logger: logger})
	n.Restores().SetTransactor(s)
	return s
}

// nodeGroups implements service.Groups by a cluster node.
type nodeGroups struct {
	*cluster.Node
	*keys.Txns
}

func (g nodeGroups) identify(ctx context.Context, above uint32) (service.Identity, error) {
	next := g.Incarnation().Wait
	if above > 0 {
		next = g.Incarnation().Renew
	}
	number, err := next(ctx)
	if err != nil {
		return service.Identity{}, err
	}
	if number > 1<<32-1 {
		return service.Identity{}, fmt.Errorf("incarnation %d: the node has used up its incarnations; give it an empty directory", number)
	}
	return service.Identity{
		Node: g.ID(), Incarnation: uint32(number), ClusterID: g.ClusterID(), Ring: g.Ring(), PrivateKey: g.TxnKey(),
	}, nil
}

// NotProposed implements service.Groups.
func (g nodeGroups) NotProposed(err error) bool { return !errors.Is(err, router.ErrUnknownOutcome) }

// NoMajority implements service.Groups.
func (g nodeGroups) NoMajority(err error) bool { return errors.Is(err, router.ErrNoMajority) }

// Overloaded implements service.Groups.
func (g nodeGroups) Overloaded(err error) bool { return errors.Is(err, router.ErrOverloaded) }

// DeadIncarnations implements service.Groups.
func (g nodeGroups) DeadIncarnations() []service.DeadIncarnations {
	if !g.LeadsMeta() {
		return nil
	}
	all, err := g.Incarnations()
	if err != nil {
		return nil
	}
	var dead []service.DeadIncarnations
	for _, in := range all {
		if in.ForgottenBelow < in.Live {
			dead = append(dead, service.DeadIncarnations{Node: in.Node, First: uint32(in.Live)})
		}
	}
	return dead
}
