package membership

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// ClusterState reads and changes what the metadata group stores: members and placement (meta.State), and the state of an upgrade
// (meta.Upgrade). Any node may change them, by compare-and-set.
type ClusterState struct {
	proc   *local.Process
	router *router.Router
	store  Store
	level  func() feature.Level // that this node has adopted

	states   *combiner[meta.State]
	upgrades *combiner[meta.Upgrade]
	start    router.Method[startChange, struct{}]
}

// Store reads and writes the keys of the metadata group.
type Store interface {
	GetMeta(ctx context.Context, key string) (keys.Item, error)
	GetMetaLocal(ctx context.Context, key string) (keys.Item, error) // as this node has applied it
	WriteMeta(ctx context.Context, w keys.Write) (command.Result, error)
}

// NewClusterState returns a ClusterState, and has the router answer other nodes. level returns the one that this node has adopted.
func NewClusterState(p *local.Process, r *router.Router, s Store, level func() feature.Level) *ClusterState {
	c := &ClusterState{proc: p, router: r, store: s, level: level}
	c.states = newCombiner(c.Change)
	c.upgrades = newCombiner(func(ctx context.Context, fn func(*meta.Upgrade) (*meta.Upgrade, error)) (*meta.Upgrade, error) {
		return update(ctx, c.readUpgrade, fn, c.writeUpgrade)
	})
	c.start = router.RegisterJSON(r, router.NumberStart, c.applyStart)
	return c
}

// ReadState returns the State as it is now. The one that this node has applied may be older.
func (c *ClusterState) ReadState(ctx context.Context) (*meta.State, error) {
	s, _, err := c.read(ctx)
	return s, err
}

// readForClient is ReadState with the errors of a client's read.
func (c *ClusterState) readForClient(ctx context.Context) (*meta.State, error) {
	if !c.proc.IsMember() {
		return nil, router.ErrNotMember
	}
	s, err := c.ReadState(ctx)
	return s, router.ReadError(err)
}

func (c *ClusterState) read(ctx context.Context) (*meta.State, command.Version, error) {
	it, err := c.store.GetMeta(ctx, meta.Key)
	if err != nil {
		return nil, 0, fmt.Errorf("read cluster state: %w", err)
	}
	s, err := meta.Decode(it.Value)
	return s, it.Version, err
}

// StoredState returns the State as this node last applied it to v. It is nil if the node was admitted and has applied nothing since, or
// if damage has destroyed it.
func StoredState(v engine.View) (*meta.State, error) {
	item, err := storage.Get(v, ring.MetaPartition, []byte(meta.Key))
	if errors.Is(err, engine.ErrNotFound) || errors.Is(err, engine.ErrCorrupt) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read cluster state: %w", err)
	}
	return meta.Decode(item.Value)
}

// Change changes the State and returns the one in force afterwards. fn may run several times; its meta.ErrNoChange counts as
// success.
func (c *ClusterState) Change(ctx context.Context, fn func(*meta.State) (*meta.State, error)) (*meta.State, error) {
	return update(ctx, c.read, fn, c.write)
}

// SetForgotten records that all incarnations of a node below first are forgotten in every group.
func (c *ClusterState) SetForgotten(ctx context.Context, id ring.NodeID, first uint64) error {
	err := c.states.change(ctx, func(s *meta.State) (*meta.State, error) { return s.SetForgotten(id, first) })
	if err != nil {
		return fmt.Errorf("record forgotten incarnations of node %d: %w", id, err)
	}
	return nil
}

// readUpgrade returns the state of the upgrade as it is now.
func (c *ClusterState) readUpgrade(ctx context.Context) (*meta.Upgrade, command.Version, error) {
	return decodeUpgrade(c.store.GetMeta(ctx, meta.UpgradeKey))
}

// decodeUpgrade decodes what a read of meta.UpgradeKey has returned. The key is absent until a node records its build.
func decodeUpgrade(it keys.Item, err error) (*meta.Upgrade, command.Version, error) {
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		return nil, 0, fmt.Errorf("read upgrade state: %w", err)
	}
	u, err := meta.DecodeUpgrade(it.Value)
	return u, it.Version, err
}

// changeUpgrade is Change for the state of the upgrade.
func (c *ClusterState) changeUpgrade(ctx context.Context, fn func(*meta.Upgrade) (*meta.Upgrade, error)) error {
	_, err := update(ctx, c.readUpgrade, fn, c.writeUpgrade)
	return err
}

func (c *ClusterState) write(ctx context.Context, s *meta.State, version command.Version) (done bool, err error) {
	return c.replace(ctx, "cluster state", meta.Key, s.Encode, version)
}

func (c *ClusterState) writeUpgrade(ctx context.Context, u *meta.Upgrade, version command.Version) (done bool, err error) {
	return c.replace(ctx, "upgrade state", meta.UpgradeKey, u.Encode, version)
}

// maxConflictPause limits the pause of update.
const maxConflictPause = time.Second

// update reads, changes and writes a record until no other change has come between the read and the write. After a conflict it pauses for
// a random part of the time that it has taken so far. So many nodes that change the record at once spread out, at any distance.
func update[T any](
	ctx context.Context, read func(context.Context) (*T, command.Version, error), change func(*T) (*T, error),
	write func(context.Context, *T, command.Version) (done bool, err error),
) (*T, error) {
	for begin := time.Now(); ; {
		now, version, err := read(ctx)
		if err != nil {
			return nil, err
		}
		next, err := change(now)
		if errors.Is(err, meta.ErrNoChange) {
			return now, nil
		}
		if err != nil {
			return nil, err
		}
		switch done, err := write(ctx, next, version); {
		case err != nil:
			return nil, err
		case done:
			return next, nil
		}
		routine.Sleep(ctx, rand.N(min(time.Since(begin), maxConflictPause)+1)) // if ctx ends, the next read fails
	}
}

// replace stores a value if the stored one still has that version, 0 for none. It reports false if it has another.
func (c *ClusterState) replace(ctx context.Context, what, key string, encode func() ([]byte, error), version command.Version) (bool, error) {
	value, err := encode()
	if err != nil {
		return false, err
	}
	put := keys.Write{Key: []byte(key), Value: value, Cond: command.Condition{IfMatch: []command.Version{version}}}
	if version == 0 {
		put.Cond = command.Condition{IfNoneMatchAny: true}
	}
	switch res, err := c.store.WriteMeta(ctx, put); {
	case err != nil:
		return false, fmt.Errorf("change %s: %w", what, err)
	case res.Status == command.StatusCreated, res.Status == command.StatusReplaced:
		return true, nil
	case res.Status == command.StatusConditionFailed:
		return false, nil
	default:
		return false, fmt.Errorf("change %s: unexpected result %v", what, res.Status)
	}
}
