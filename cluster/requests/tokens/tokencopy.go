package tokens

import (
	"context"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// A node can serve requests while its replica of the metadata group stands still: calls are relayed and wait for no local disk, but raft
// messages are not relayed, and entries wait for the disk. So each node asks the leader for its revision every second. If the replica stays
// behind that, the node copies the leader's tokens into memory. Requests use the newer of the two, and wait for neither.
//
// A node that starts has no copy, and its replica may lack revocations of any age. So it looks each token up at the leader until its first
// refresh has succeeded.

const (
	// refreshInterval is a part of the 5 s in which a revocation takes effect. The server's cache and its checks of streams add 1.5 s.
	refreshInterval = time.Second
	// revisionTimeout ends a question to a leader that has become silent, so that the next one reaches its successor in time.
	revisionTimeout = 2 * time.Second
	// catchUpTime is how long a replica may take to reach the leader's revision before the node copies the tokens. Each one is behind for a
	// moment after a change, and the leader must not send all tokens to all nodes for that.
	catchUpTime = 500 * time.Millisecond
	catchUpPoll = 20 * time.Millisecond
	// startGrace is the time for a node that starts to find the leader, also through a relay. If a refresh that begins later fails, the
	// node goes by its replica, so that the loss of the metadata group's majority locks nobody out.
	startGrace = 5 * time.Second
)

// tokenCopy is the records of all tokens, with every change up to a revision of the metadata group. It is immutable.
type tokenCopy struct {
	revision command.Version
	items    map[string]keys.Item // by key
}

// metadataLag is what a node has learned from the leader of the metadata group, and its replica lacks.
type metadataLag struct {
	mu      sync.Mutex // guards what follows
	copied  *tokenCopy // nil if the replica has all of it
	awaited command.Version
	since   time.Time // when the leader named the awaited revision
}

// newerThan returns the copy if a replica at this revision lacks some of it, or else nil.
func (l *metadataLag) newerThan(local command.Version) *tokenCopy {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.copied != nil && l.copied.revision <= local {
		l.copied = nil
	}
	return l.copied
}

func (l *metadataLag) keep(c *tokenCopy) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.copied == nil || l.copied.revision < c.revision {
		l.copied = c
	}
}

// await notes the leader's revision, unless the replica still lacks an earlier one.
func (l *metadataLag) await(leader, local command.Version) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.awaited <= local {
		l.awaited, l.since = leader, time.Now()
	}
}

// Behind returns for how long this node's replica of the metadata group has lacked a change that the leader has; 0 if none is known.
func (t *Tokens) Behind() time.Duration {
	local := t.localRevision()
	t.lag.mu.Lock()
	defer t.lag.mu.Unlock()
	if t.lag.awaited <= local {
		return 0
	}
	return time.Since(t.lag.since)
}

// localRevision returns the revision of this node's replica, 0 if that cannot be trusted.
func (t *Tokens) localRevision() command.Version {
	m, err := t.replicaMeta()
	if err != nil || t.cfg.Executor.Damaged(ring.MetaPartition) {
		return 0
	}
	return m.Revision
}

// newerCopy returns the copy of the leader's tokens, or nil if the replica is at least as new.
func (t *Tokens) newerCopy() *tokenCopy { return t.lag.newerThan(t.localRevision()) }

// KeepCurrent learns of revocations from the leader of the metadata group until ctx ends.
func (t *Tokens) KeepCurrent(ctx context.Context) {
	started := time.Now()
	t.trusted.Store(t.AreCurrent(ctx))
	for range routine.Ticks(ctx, refreshInterval) {
		late := time.Since(started) >= startGrace
		if t.AreCurrent(ctx) || late {
			t.trusted.Store(true)
		}
	}
}

// AreCurrent reports whether this node knows every revocation that was acknowledged before the call. It asks the leader of the
// metadata group, and returns false if it is not sure when ctx ends.
func (t *Tokens) AreCurrent(ctx context.Context) bool { return t.refresh(ctx) == nil }

// refresh returns nil once the replica or the copy has all changes that were acknowledged before the call.
func (t *Tokens) refresh(ctx context.Context) error {
	revision, err := t.leaderRevision(ctx)
	if err != nil {
		return err
	}
	local := t.localRevision()
	t.lag.await(revision, local)
	if c := t.lag.newerThan(local); c == nil && t.catchesUp(ctx, revision) || c != nil && c.revision >= revision {
		return nil
	}
	items, err := t.AtLeader(ctx)
	if err != nil {
		return err
	}
	c := &tokenCopy{revision: revision, items: make(map[string]keys.Item, len(items))}
	for _, it := range items {
		c.items[string(it.Key)] = it
	}
	t.lag.keep(c)
	return nil
}

// catchesUp reports whether the replica has a revision, or gets it within catchUpTime.
func (t *Tokens) catchesUp(ctx context.Context, revision command.Version) bool {
	for until := time.Now().Add(catchUpTime); t.localRevision() < revision; {
		if time.Now().After(until) || !routine.Sleep(ctx, catchUpPoll) {
			return false
		}
	}
	return true
}

func (t *Tokens) leaderRevision(ctx context.Context) (command.Version, error) {
	ctx, cancel := context.WithTimeout(ctx, revisionTimeout)
	defer cancel()
	return t.txns.Revision(ctx, ring.MetaPartition)
}

// replicaMeta describes this node's replica of the metadata group.
func (t *Tokens) replicaMeta() (layout.Meta, error) {
	v := t.cfg.Engine.View()
	defer v.Close()
	return layout.ReadMeta(v, ring.MetaPartition)
}
