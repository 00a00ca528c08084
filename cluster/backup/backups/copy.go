package backups

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	maxRest = 20 * time.Millisecond // after a block was read
	// blockTime is about how long a node works on a block. While blocks travel for longer than that, up to maxReads are under way.
	blockTime = 5 * time.Millisecond
	maxReads  = 16
)

// readsAtOnce is how many requests must be under way to do the work that one does between near nodes.
func (c *Config) readsAtOnce() int {
	return min(1+int(c.Router.LongestRoundTrip()/blockTime), maxReads)
}

// copier passes the records of all views to a backup.
type copier struct {
	*taken
	prefix  []byte
	run     int           // blocks in one request
	reading chan struct{} // holds a token while a node reads a block, and for a pause after it
	blocks  chan *backupfile.Records
}

// copy writes the records of all views.
func (t *taken) copy(ctx context.Context, prefix []byte, w *backupfile.Writer) error {
	reads := t.cfg.readsAtOnce()
	if t.changes { // every node takes writes, so every node must work on them
		reads = max(reads, min(len(t.shares), maxReads))
	}
	c := copier{taken: t, prefix: prefix, reading: make(chan struct{}, reads), blocks: make(chan *backupfile.Records)}
	g, ctx := errgroup.WithContext(ctx)
	var readers sync.WaitGroup
	lanes := max(reads/len(t.shares), 1) // of each node
	// A partition is read in order, so with few of them each request needs more blocks.
	c.run = reads / t.state.Partitions
	for node, led := range t.shares {
		for lane := range slices.Chunk(led, (len(led)+lanes-1)/lanes) {
			readers.Add(1)
			g.Go(func() error {
				defer readers.Done()
				return c.copyLane(ctx, node, lane)
			})
		}
	}
	g.Go(func() error {
		readers.Wait()
		close(c.blocks)
		return nil
	})
	g.Go(func() error {
		for r := range c.blocks {
			if err := w.Write(r); err != nil {
				return err
			}
		}
		return nil
	})
	return g.Wait()
}

// copyLane copies partitions that follow each other in the view of a node, block after block.
func (c *copier) copyLane(ctx context.Context, node ring.NodeID, lane []worker.Led) error {
	r := Request{ID: c.id, Step: stepBlock, From: backupPosition{Partition: lane[0].Partition}, Last: lane[len(lane)-1].Partition}
	if c.run > 1 {
		r.Step, r.Blocks = stepRun, c.run
	}
	for {
		next, err := c.copyBlock(ctx, node, r)
		if err != nil || next == nil {
			return err
		}
		if r.From, err = router.DecodeJSON[backupPosition](next); err != nil {
			return err
		}
	}
}

// copyBlock has a node read and compress a block, or a run of them. About one node works at a time, and rests for longer than it took: so
// processors and disks are free for clients most of the time, and a backup gives way when they are busy. Changes do not rest: they must keep
// up with the writers.
func (c *copier) copyBlock(ctx context.Context, node ring.NodeID, r Request) (next []byte, err error) {
	c.reading <- struct{}{}
	defer func() { <-c.reading }()
	began := time.Now()
	answer, err := c.askView(ctx, node, r)
	if err != nil {
		return nil, fmt.Errorf("read partition %d from node %d: %w", r.From.Partition, node, err)
	}
	blocks, err := decodeBlocks(r.Step, answer)
	if err != nil {
		return nil, err
	}
	next = blocks[len(blocks)-1].next
	blocks = slices.DeleteFunc(blocks, func(b backupBlock) bool { return len(b.Compressed) == 0 })
	worked := time.Since(began) - c.cfg.Router.RoundTrip(node)
	rested := time.Now().Add(min(worked*3/2, time.Duration(len(blocks))*maxRest))
	for i := range blocks {
		select {
		case c.blocks <- &blocks[i].Records:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	if !c.changes {
		routine.Sleep(ctx, time.Until(rested))
	}
	return next, context.Cause(ctx)
}
