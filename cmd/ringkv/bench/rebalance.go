package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
)

// The workload rebalance measures the same load twice: first as a baseline, and then while a new node gets its share of the data.

// RebalanceResult is what the workload rebalance measures in addition to the load.
type RebalanceResult struct {
	Bytes   uint64  `json:"bytes"`   // of keys and values that the new node holds in the end
	Seconds float64 `json:"seconds"` // from its start until no replica moves
	Baseline
}

const (
	// settlePause is the time after loading the keys in which the nodes write them to their tables.
	settlePause = 15 * time.Second
	// movesPoll is the time between two looks at the moves.
	movesPoll = 200 * time.Millisecond
)

func (l *load) runRebalance(ctx context.Context) (*Result, error) {
	if l.cfg.AddNode == nil {
		return nil, errors.New("it starts a node, so it needs --local")
	}
	if err := l.fillByPartition(ctx); err != nil {
		return nil, err
	}
	if !routine.Sleep(ctx, settlePause) {
		return nil, context.Cause(ctx)
	}
	baseline, err := l.run(ctx)
	if err != nil {
		return nil, err
	}
	r := &RebalanceResult{}
	moved := make(chan error, 1)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	l.cfg.Warmup, l.ended = 0, make(chan struct{})
	go func() {
		err := l.rebalance(ctx, r)
		if err != nil {
			cancel(err)
		}
		close(l.ended)
		moved <- err
	}()
	result, err := l.run(ctx)
	cancel(err)
	if err := errors.Join(<-moved, err); err != nil {
		return nil, err
	}
	r.Baseline, result.Rebalance, result.printMore = newBaseline(result, baseline), r, r.print
	return result, nil
}

// rebalance adds a node, and returns when it has its replicas.
func (l *load) rebalance(ctx context.Context, r *RebalanceResult) error {
	began := time.Now()
	name, err := l.cfg.AddNode(ctx)
	if err != nil {
		return err
	}
	for {
		done, err := hasMoved(ctx, l.clients[0], name)
		if err != nil {
			return err
		}
		if done {
			break
		}
		if !routine.Sleep(ctx, movesPoll) {
			return context.Cause(ctx)
		}
	}
	r.Seconds = time.Since(began).Seconds()
	r.Bytes, err = bytesOn(ctx, l.clients[0], name)
	return err
}

// hasMoved reports whether the node has all of its replicas, and no other ones move.
func hasMoved(ctx context.Context, c *client.Client, name string) (bool, error) {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return false, err
	}
	for _, n := range cluster.Nodes {
		if n.Name == name && n.State == api.NodeActive {
			moves, err := c.Moves(ctx)
			return len(moves) == 0, err
		}
	}
	return false, nil
}

func bytesOn(ctx context.Context, c *client.Client, name string) (uint64, error) {
	ring, err := c.Ring(ctx)
	if err != nil {
		return 0, err
	}
	hot, err := c.Hot(ctx)
	if err != nil {
		return 0, err
	}
	sizes := make(map[api.PartitionID]uint64)
	for _, p := range hot.Partitions {
		sizes[p.ID] = p.Bytes
	}
	sum := uint64(0)
	for _, p := range ring.Partitions {
		if slices.Contains(p.Replicas, name) {
			sum += sizes[p.ID]
		}
	}
	return sum, nil
}

func (r *RebalanceResult) print(out io.Writer) error {
	_, _ = fmt.Fprintf(out, "  the new node got %.0f MB in %.1f s, %.1f MB/s\n", float64(r.Bytes)/1e6, r.Seconds, float64(r.Bytes)/r.Seconds/1e6)
	return r.Baseline.print(out, nil)
}
