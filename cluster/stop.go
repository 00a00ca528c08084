package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/engine"
)

// Done is closed when the node begins to stop, by itself or because of Close. Then Err says why.
func (n *Node) Done() <-chan struct{} { return n.proc.Done().Done() }

// Err is why the node has stopped by itself. It is nil if the node runs, was closed, or was removed from the cluster.
func (n *Node) Err() error {
	if err := context.Cause(n.proc.Done()); err != nil && !errors.Is(err, router.ErrClosed) && !errors.Is(err, local.ErrRemoved) {
		return err
	}
	return nil
}

// Close stops the node and returns after the last goroutine has ended. Acknowledged writes are on disk. The requests of other nodes are
// answered, or are refused so that those nodes retry them elsewhere. A write can get an unknown outcome if it is not committed within
// about 4 s, or if this node only relays it. New requests get ErrClosed.
func (n *Node) Close() error {
	n.closing.Do(func() {
		n.finishRequests()
		n.proc.Stop(router.ErrClosed)
		if n.hub != nil {
			n.hub.Close()
		}
		if n.peers != nil {
			n.peers.Leave(n.router.Allow(goodbyeTimeout, 1))
		}
		var errs []error
		if n.gossip != nil {
			if err := n.gossip.Leave(leaveTimeout); err != nil { // the other nodes notice it later
				n.logger.Debug("leave gossip", "err", err)
			}
			errs = append(errs, n.gossip.Close())
		}
		if n.peers != nil {
			errs = append(errs, n.peers.Close())
		}
		n.tasks.Wait()
		errs = append(errs, n.closeEngine())
		if n.log != nil {
			errs = append(errs, n.log.Close())
		}
		if n.changes != nil {
			errs = append(errs, n.changes.Close())
		}
		n.closeErr = errors.Join(errs...)
		close(n.stopped)
	})
	<-n.stopped
	return n.closeErr
}

// Close waits at most so long for its steps. Together with the time for clients and transactions, that fits into the 20 s of a stop.
const (
	finishTimeout  = 4 * time.Second // includes drainTimeout
	drainTimeout   = time.Second
	goodbyeTimeout = 500 * time.Millisecond
	leaveTimeout   = 500 * time.Millisecond
	stopRoundTrips = 3 // are added to finishTimeout and drainTimeout
	stopPoll       = 10 * time.Millisecond
)

// finishRequests ends the work of a member, in an order in which no request of another node fails.
func (n *Node) finishRequests() {
	if !n.proc.IsMember() || n.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), n.router.Allow(finishTimeout, stopRoundTrips))
	defer cancel()
	n.handOver(ctx)
	drain, cancel := context.WithTimeout(ctx, n.router.Allow(drainTimeout, stopRoundTrips))
	defer cancel()
	n.peers.Drain(drain) // for reads of several steps, and for builds that understand no goodbye
	n.handOver(ctx)      // leaderships may have arrived meanwhile
	n.proc.Stop(router.ErrClosed)
	for !n.batches.Finished() && routine.Sleep(ctx, stopPoll) { // without a worker, new batches end at once
	}
}

// handOver returns when the writes that this node has proposed are answered, and other nodes have its leaderships.
func (n *Node) handOver(ctx context.Context) {
	for {
		ready, err := executor.Ask(ctx, n.executor, func(w *worker.Worker) bool { return w.PrepareStop(n.peers.Connected) })
		if ready || err != nil || !routine.Sleep(ctx, stopPoll) {
			return
		}
	}
}

// closeEngine closes the engine, unless the disk has failed or is full: closing writes the memtables to a table. The next start
// applies the same entries from the raft log.
func (n *Node) closeEngine() error {
	if n.engine == nil {
		return nil
	}
	broken := n.executor.Failed() && !errors.Is(n.Err(), local.ErrConflictingLog) || errors.Is(n.Err(), engine.ErrFailed)
	if err := n.space.Measure(); err == nil && n.space.EngineFits() && !broken {
		return n.engine.Close()
	}
	n.logger.Warn("did not close the storage engine: the disk is full or has failed")
	n.cfg.Abandon(n.engine)
	return nil
}
