package keys

import (
	"context"
	"sync/atomic"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/ring"
)

// Ports carries the questions that the Redis ports of nodes ask each other. It does not look into them.
type Ports struct {
	cfg    Config
	ask    router.Method[[]byte, []byte]
	answer atomic.Pointer[func(question []byte) []byte]
}

// NewPorts returns the Ports of a node. Until SetAnswer, its answers are empty.
func NewPorts(cfg Config) *Ports {
	p := &Ports{cfg: cfg}
	p.ask = router.Register(cfg.Router, router.NumberAskPort, router.EncodeBytes, router.DecodeBytes, router.SameBytes, router.DecodeBytes,
		func(_ context.Context, _ ring.PartitionID, question []byte) ([]byte, error) {
			if answer := p.answer.Load(); answer != nil {
				return (*answer)(question), nil
			}
			return nil, nil
		})
	return p
}

// ID is the number of this node.
func (p *Ports) ID() ring.NodeID { return p.cfg.Router.Self() }

// SetAnswer sets the function that answers other nodes. It must not block.
func (p *Ports) SetAnswer(answer func(question []byte) []byte) { p.answer.Store(&answer) }

// OtherPorts returns the other members that this node reaches.
func (p *Ports) OtherPorts() (others []ring.NodeID) {
	r := p.cfg.Router
	state := r.State()
	if state == nil {
		return nil
	}
	for i := range state.Nodes {
		if n := &state.Nodes[i]; n.ID != r.Self() && n.State != meta.Left && r.Reaches(n.ID) {
			others = append(others, n.ID)
		}
	}
	return others
}

// AskPort returns the answer of one of OtherPorts.
func (p *Ports) AskPort(ctx context.Context, to ring.NodeID, question []byte) ([]byte, error) {
	return router.CallNode(ctx, p.cfg.Router, to, &p.ask, 0, question)
}
