package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/internal/local"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/machine"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/engine"
)

// Done is closed when the node begins to stop, by itself or because of Close. Then Err says why.
func (n *Node) Done() <-chan struct{} { return n.proc.Done().Done() }

// Err is why the node has stopped by itself. It is nil if the node runs, was closed, or was removed from the cluster.
func (n *Node) Err() error {
	if err := context.Cause(n.proc.Done()); err != nil && !errors.Is(err, ErrClosed) && !errors.Is(err, local.ErrRemoved) {
		return err
	}
	return nil
}

// Close stops the node and returns after the last goroutine has ended. Acknowledged writes are on disk. Requests
// of other nodes have a second to end; then they get an unknown outcome, and new ones ErrClosed.
func (n *Node) Close() error {
	n.closing.Do(func() {
		n.transferLeaderships()
		n.finishRequests()
		n.proc.Stop(ErrClosed)
		if n.hub != nil {
			n.hub.Close()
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

// Close waits at most so long for each of its steps. The last two also get stopRoundTrips each.
const (
	leaveTimeout    = 500 * time.Millisecond
	transferTimeout = time.Second
	finishTimeout   = time.Second
	stopRoundTrips  = 3
	transferPoll    = 10 * time.Millisecond
)

// transferLeaderships transfers all leaderships of this node to others, so that its partitions need no election.
func (n *Node) transferLeaderships() {
	if !n.proc.IsMember() || n.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, n.router.Allow(transferTimeout, stopRoundTrips))
	defer cancel()
	for left := 1; left > 0; {
		if n.executor.Wait(ctx, func(w *worker.Worker) { left = w.TransferLeaderships() }) != nil || !routine.Sleep(ctx, transferPoll) {
			return
		}
	}
}

// finishRequests answers the requests that other nodes have sent before. Writes that this node proposed as a leader are still
// committed, by its successors.
func (n *Node) finishRequests() {
	if !n.proc.IsMember() || n.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, n.router.Allow(finishTimeout, stopRoundTrips))
	defer cancel()
	n.peers.Drain(ctx)
}

// closeEngine closes the engine, unless the disk has failed or is full: closing writes the memtables to a table. The next start
// applies the same entries from the raft log.
func (n *Node) closeEngine() error {
	if n.engine == nil {
		return nil
	}
	broken := n.executor.Failed() && !errors.Is(n.Err(), ErrConflictingLog) || errors.Is(n.Err(), engine.ErrFailed)
	if err := n.space.Measure(); err == nil && n.space.EngineFits() && !broken {
		return n.engine.Close()
	}
	n.logger.Warn("did not close the storage engine: the disk is full or has failed")
	machine.PartsOf(n.cfg.Machine).Abandon(n.engine)
	return nil
}
