package backups

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/units"
)

const (
	// maxWholeBytes limits the partitions that a file of changes copies whole (A4). Beyond it, a full backup streams beside the changes.
	maxWholeBytes = 64 << 20
	// holdShare is the least time from one hold for changes to the next, as a multiple of the first one's length (A5).
	holdShare = 50
)

// WriteChanges writes the keys that have changed since a position, as Write does a backup. Errors before the first byte: those of Write,
// and those of backupfile.ParsePosition.
func (b *Taker) WriteChanges(ctx context.Context, encoded []byte, start func() io.Writer) error {
	s := b.cfg.Router.State()
	if s == nil {
		return router.ErrNotMember
	}
	since, err := backupfile.ParsePosition(encoded)
	if err != nil {
		return err
	}
	if since.Cluster != s.ClusterID || len(since.Partitions) != s.Partitions {
		// An archiver looks for "is of cluster" with its id, to tell a wrong address from a rollback.
		return fmt.Errorf("%w: it is of cluster %q, and this is %q", backupfile.ErrOtherHistory, since.Cluster, s.ClusterID)
	}
	defer b.runningChanges.Add(-1)
	if err := tooMany(b.runningChanges.Add(1), b.cfg.Memory.Backups+1, "backups of changes"); err != nil {
		return err
	}
	t, err := b.pacedCut(ctx)
	if err != nil {
		return backupError(err)
	}
	defer t.close()
	return t.writeChanges(ctx, since, start)
}

// pacedCut makes one attempt, when it is likely to succeed and writers have run for long enough (A5).
func (b *Taker) pacedCut(ctx context.Context) (*taken, error) {
	for {
		if !b.pace.await(ctx) {
			return nil, context.Cause(ctx)
		}
		s, err := b.awaitLeaders(ctx)
		if err != nil {
			return nil, err
		}
		if b.pace.left() <= 0 { // otherwise another archive has come first
			return b.cutOnce(ctx, s, true)
		}
	}
}

// awaitLeaders returns the state of the cluster once every partition has a leader that answers. It delays no writer.
func (b *Taker) awaitLeaders(ctx context.Context) (*meta.State, error) {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.cutTime())
	defer cancel()
	_, err := b.cfg.AppliedIndexes(ctx)
	return b.cfg.Router.State(), err
}

func (t *taken) writeChanges(ctx context.Context, since *backupfile.Position, start func() io.Writer) error {
	if err := t.settle(ctx); err != nil {
		return err
	}
	if err := follows(t.position(), since); err != nil {
		return err
	}
	if err := t.traceLineages(ctx); err != nil {
		return err
	}
	if err := t.trimLineages(since); err != nil {
		return err
	}
	plan, err := t.plan(ctx, nil, since)
	if err != nil {
		return err
	}
	if plan.WholeBytes > maxWholeBytes {
		return fmt.Errorf("%w in %d partitions with %s; take a full backup", backupfile.ErrTooOld, len(plan.Whole),
			units.FormatBytes(int64(plan.WholeBytes)))
	}
	tokens, err := t.tokens(ctx)
	if err != nil {
		return err
	}
	h := t.header()
	h.After, h.Whole = since.Number(), plan.Whole
	if err := t.addIndexes(ctx, &h); err != nil {
		return err
	}
	out := start()
	w, err := backupfile.NewChangesWriter(out, h)
	if err != nil {
		return err
	}
	if err := t.stream(ctx, nil, out, w); err != nil {
		return err
	}
	return w.CloseChanges(uint64(plan.Highest), tokens, plan.Keys, plan.Bytes)
}

// follows returns ErrOtherHistory if the indexes show that since is not in the past of now. The lineages are for the reader to compare.
func follows(now, since *backupfile.Position) error {
	if !now.SameHistory(since) {
		return fmt.Errorf("%w: a backup was restored into the cluster since then", backupfile.ErrOtherHistory)
	}
	for p, then := range since.Partitions {
		if applied := now.Partitions[p].Applied; applied < then.Applied {
			return fmt.Errorf("%w: partition %d was at entry %d then and is at %d now, so its data directories were rolled back",
				backupfile.ErrOtherHistory, p, then.Applied, applied)
		}
	}
	return nil
}

// pace says when this node may begin the next cut for changes. Every node is held by every cut, so each keeps the pace of the whole
// cluster by itself, whichever nodes the archivers ask.
type pace struct {
	suspended func() bool

	mu     sync.Mutex // guards what follows
	hold   uint64     // the ID of this node's hold, until that ends
	began  time.Time  // of its last hold
	length time.Duration

	longest time.Duration // that the last cut may have held any node
	until   time.Time     // of the rest after that
}

// begin notes a hold of this node. Until it ends it counts as lasting for its limit.
func (p *pace) begin(id uint64, limit time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hold, p.began, p.length = id, time.Now(), limit
}

func (p *pace) end(id uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hold == id {
		p.hold, p.length = 0, min(p.length, time.Since(p.began))
	}
}

// rest notes for how long a cut that has ended may have held other nodes.
func (p *pace) rest(held time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if until := time.Now().Add((holdShare - 1) * held); held > 0 && until.After(p.until) {
		p.longest, p.until = held, until
	}
}

// left returns the time until the next cut may begin. A suspended cluster has no writers to protect, and a switchover waits for its cut.
func (p *pace) left() time.Duration {
	if p.suspended() {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(time.Until(p.began.Add(holdShare*p.length)), time.Until(p.until))
}

// spread is the time over which waiting requests go on: a few holds.
func (p *pace) spread() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return 5*max(p.length, p.longest) + 1
}

// await waits until a cut may begin, and returns false if ctx ends before. Requests that wait together go on at different times, or their
// holds would refuse each other.
func (p *pace) await(ctx context.Context) bool {
	for left := p.left(); left > 0; left = p.left() {
		wait := router.MaxPause // a hold that ends before its limit shortens the rest
		if left <= wait {
			wait = left + rand.N(p.spread())
		}
		if !routine.Sleep(ctx, wait) {
			return false
		}
	}
	return true
}
