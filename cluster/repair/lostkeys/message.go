package lostkeys

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// The steps that a node is asked to take. The names travel between nodes.
const (
	stepDamaged  = "damaged"  // list the damaged replicas
	stepStanding = "standing" // describe the replica
	stepStop     = "stop"     // the leader: propose KindGiveUp, and return its index once it is committed
	stepRebuild  = "rebuild"  // the base: count the loss, or with Through install the state without it
	stepRead     = "read"     // another replica: return a page of its readable records
)

// askTimeout limits the steps whose work does not grow with the partition.
const askTimeout = 10 * time.Second

// request travels as JSON.
type request struct {
	Step    string
	Through uint64          `json:",omitempty"` // rebuild, read: the index of the KindGiveUp; 0 for a preview
	Sources []ring.NodeID   `json:",omitempty"` // rebuild: the other replicas
	Unused  []ring.NodeID   `json:",omitempty"` // rebuild: those that do not get the log, or are removed and have not answered
	Shown   string          `json:",omitempty"` // rebuild with Through: the ID of the loss that the operator gives up
	First   bool            `json:",omitempty"` // read: the first request, which asks for no records
	AsOf    uint64          `json:",omitempty"` // read: the base's applied index
	Keys    engine.KeyRange `json:",omitzero"`  // read
}

// response travels as JSON.
type response struct {
	// Failure is an error as text. As an ErrCorrupt it would be taken for a lost record.
	Failure  string             `json:",omitempty"`
	Damaged  []ring.PartitionID `json:",omitempty"`
	Standing *worker.Standing   `json:",omitempty"` // nil without a replica
	Index    uint64             `json:",omitempty"`
	Loss     Loss               `json:",omitzero"`
	Page     page               `json:",omitzero"`
}

func (s *Service) answer(ctx context.Context, p ring.PartitionID, r request) (a response, _ error) {
	var err error
	switch r.Step {
	case stepDamaged:
		a.Damaged, err = executor.Ask(ctx, s.cfg.Executor, damagedReplicas)
	case stepStanding:
		a.Standing, err = executor.Ask(ctx, s.cfg.Executor, func(w *worker.Worker) *worker.Standing {
			if standing, ok := w.Standing(p); ok {
				return &standing
			}
			return nil
		})
	case stepStop:
		a.Index, err = s.stop(ctx, p)
	case stepRebuild:
		a.Loss, err = s.rebuild(ctx, p, &r)
	case stepRead:
		a.Page, err = s.read(ctx, p, &r)
	default:
		err = fmt.Errorf("unknown step %q", r.Step)
	}
	if err != nil {
		return response{Failure: err.Error()}, nil //nolint:nilerr // see Failure
	}
	return a, nil
}

func damagedReplicas(w *worker.Worker) (damaged []ring.PartitionID) {
	for _, g := range w.Status() {
		if w.Damaged(g.Partition) {
			damaged = append(damaged, g.Partition)
		}
	}
	return damaged
}

// call has a node take a step. Its error names the node, and wraps nothing.
func (s *Service) call(ctx context.Context, to ring.NodeID, p ring.PartitionID, r request) (response, error) {
	a, err := router.CallNode(ctx, s.cfg.Router, to, &s.method, p, r)
	switch {
	case err != nil:
		return response{}, fmt.Errorf("%s has not answered: %v", s.name(to), err)
	case a.Failure != "":
		return response{}, fmt.Errorf("%s: %s", s.name(to), a.Failure)
	}
	return a, nil
}

// askAll returns the answers of the nodes that give one.
func (s *Service) askAll(ctx context.Context, nodes []ring.NodeID, p ring.PartitionID, r request) map[ring.NodeID]response {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var mu sync.Mutex // guards answers
	answers := make(map[ring.NodeID]response)
	router.FanOut(len(nodes), func(i int) {
		if a, err := s.call(ctx, nodes[i], p, r); err == nil {
			mu.Lock()
			defer mu.Unlock()
			answers[nodes[i]] = a
		}
	})
	return answers
}
