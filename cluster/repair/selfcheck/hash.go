package selfcheck

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// maxViews is how many views may wait to be hashed. Usually there is one for each node that leads a group with a replica here. Beyond
// it a replica has no hash, and takes part in the next comparison.
const maxViews = 16

// replicaHash is the last hash of a replica of this node. An empty hash says that there is none for this index.
type replicaHash struct {
	index uint64
	done  chan struct{} // closed once hash is set
	hash  []byte
}

type hashJob struct {
	p    ring.PartitionID
	to   *replicaHash
	view engine.View
}

// Applied opens a view for a hash of p (worker.Config.OnCheck).
func (c *Checker) Applied(p ring.PartitionID, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := &replicaHash{index: index, done: make(chan struct{})}
	c.hashes[p] = h
	if c.ended || len(c.hashing) == cap(c.hashing) || c.cfg.Usage() >= worker.Tight {
		close(h.done)
		return
	}
	c.hashing <- hashJob{p, h, c.cfg.Engine.UncachedView()} // does not block: only this function sends, and holds mu
}

func (c *Checker) hashViews(ctx context.Context) {
	for {
		select {
		case j := <-c.hashing:
			c.hashView(ctx, j)
		case <-ctx.Done():
			c.closeViews()
			return
		}
	}
}

// closeViews closes the views that wait, and lets Applied open no more: the engine is closed soon.
func (c *Checker) closeViews() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	for len(c.hashing) > 0 {
		j := <-c.hashing
		j.view.Close()
		close(j.to.done)
	}
}

func (c *Checker) hashView(ctx context.Context, j hashJob) {
	defer close(j.to.done)
	defer j.view.Close()
	hash, err := storage.Hash(guardedReader{c.cfg.Limit(ctx, j.view), c.cfg.Usage}, j.p)
	switch {
	case err == nil:
		j.to.hash = hash[:]
		c.reportHash(nil)
	case errors.Is(err, engine.ErrCorrupt):
		c.cfg.Corrupt(j.p, err)
	case ctx.Err() == nil:
		c.cfg.Logger.Warn("a replica could not be compared with the others", "partition", j.p, "index", j.to.index, "err", err)
		if !errors.Is(err, errLowDisk) { // health has a problem for that
			c.reportHash(err)
		}
	}
}

var errLowDisk = errors.New("the disk fills up, and the view keeps old data on it")

// guardedReader ends a scan when the disk fills up: the engine cannot reclaim what a view shows.
type guardedReader struct {
	engine.Reader
	usage func() worker.DiskUsage
}

func (r guardedReader) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return r.Reader.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		if r.usage() >= worker.Tight {
			return false, errLowDisk
		}
		return fn(key, value)
	})
}

// hashOf waits a while for the hash of p as of an index.
func (c *Checker) hashOf(ctx context.Context, p ring.PartitionID, index uint64) answer {
	a := answer{Answer: Answer{Node: c.cfg.Self(), Format: storage.HashFormat, Build: c.cfg.Build}}
	c.mu.Lock()
	h := c.hashes[p]
	c.mu.Unlock()
	if h == nil || h.index < index {
		a.Behind = true
		return a
	}
	if h.index > index {
		return a
	}
	select {
	case <-h.done:
		a.Hash = h.hash
	case <-ctx.Done():
		a.Hashing = true
	case <-time.After(answerWithin):
		a.Hashing = true
	}
	return a
}
