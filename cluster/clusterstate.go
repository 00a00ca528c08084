package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/internal/keys"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// clusterState reads and changes what the metadata group stores: members and placement (meta.State), and the state of an upgrade
// (meta.Upgrade). Any node may change them, by compare-and-set.
type clusterState struct {
	store  *keys.Store
	engine executor.Engine
}

// read returns the State as it is now. The one that this node has applied may be older.
func (c *clusterState) read(ctx context.Context) (*meta.State, command.Version, error) {
	it, err := c.store.GetMeta(ctx, meta.Key)
	if err != nil {
		return nil, 0, fmt.Errorf("read cluster state: %w", err)
	}
	s, err := meta.Decode(it.Value)
	return s, it.Version, err
}

// stored returns the State as this node last applied it. It is nil if the node was admitted and has applied nothing since, or if
// damage has destroyed it.
func (c *clusterState) stored() (*meta.State, error) {
	v := c.engine.View()
	defer v.Close()
	item, err := storage.Get(v, ring.MetaPartition, []byte(meta.Key))
	if errors.Is(err, engine.ErrNotFound) || errors.Is(err, engine.ErrCorrupt) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read cluster state: %w", err)
	}
	return meta.Decode(item.Value)
}

// change changes the State and returns the one in force afterwards. fn may run several times; its meta.ErrNoChange counts as
// success.
func (c *clusterState) change(ctx context.Context, fn func(*meta.State) (*meta.State, error)) (*meta.State, error) {
	for {
		s, version, err := c.read(ctx)
		if err != nil {
			return nil, err
		}
		next, err := fn(s)
		if errors.Is(err, meta.ErrNoChange) {
			return s, nil
		}
		if err != nil {
			return nil, err
		}
		b, err := next.Encode()
		if err != nil {
			return nil, err
		}
		done, err := c.replace(ctx, meta.Key, b, version)
		if err != nil {
			return nil, fmt.Errorf("change cluster state: %w", err)
		}
		if done {
			return next, nil
		}
	}
}

// replace stores a value if the stored one still has that version, 0 for none. It reports false if it has another.
func (c *clusterState) replace(ctx context.Context, key string, value []byte, version command.Version) (done bool, err error) {
	put := Write{Key: []byte(key), Value: value, Cond: command.Condition{IfMatch: []command.Version{version}}}
	if version == 0 {
		put.Cond = command.Condition{IfNoneMatchAny: true}
	}
	res, err := c.store.WriteMeta(ctx, put)
	if err != nil {
		return false, err
	}
	switch res.Status {
	case command.StatusCreated, command.StatusReplaced:
		return true, nil
	case command.StatusConditionFailed:
		return false, nil
	}
	return false, fmt.Errorf("unexpected result %v", res.Status)
}

func (c *clusterState) setForgotten(ctx context.Context, id ring.NodeID, first uint64) error {
	_, err := c.change(ctx, func(s *meta.State) (*meta.State, error) { return s.SetForgotten(id, first) })
	if err != nil {
		return fmt.Errorf("record forgotten incarnations of node %d: %w", id, err)
	}
	return nil
}

// readUpgrade returns the state of the upgrade as it is now, or with local as this node has applied it.
func (c *clusterState) readUpgrade(ctx context.Context, local bool) (*meta.Upgrade, command.Version, error) {
	it, err := c.getUpgradeKey(ctx, meta.UpgradeKey, local)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, 0, fmt.Errorf("read upgrade state: %w", err)
	}
	u, err := meta.DecodeUpgrade(it.Value)
	return u, it.Version, err
}

func (c *clusterState) getUpgradeKey(ctx context.Context, key string, local bool) (Item, error) {
	if local {
		return c.store.GetMetaLocal(ctx, key)
	}
	return c.store.GetMeta(ctx, key)
}

// changeUpgrade changes the state of the upgrade. fn may run several times; its meta.ErrNoChange counts as success.
func (c *clusterState) changeUpgrade(ctx context.Context, fn func(*meta.Upgrade) (*meta.Upgrade, error)) error {
	for {
		u, version, err := c.readUpgrade(ctx, false)
		if err != nil {
			return err
		}
		next, err := fn(u)
		if errors.Is(err, meta.ErrNoChange) {
			return nil
		}
		if err != nil {
			return err
		}
		done, err := c.writeUpgrade(ctx, next, version)
		if done || err != nil {
			return err
		}
	}
}

func (c *clusterState) writeUpgrade(ctx context.Context, u *meta.Upgrade, version command.Version) (done bool, err error) {
	b, err := u.Encode()
	if err != nil {
		return false, err
	}
	if done, err = c.replace(ctx, meta.UpgradeKey, b, version); err != nil {
		return false, fmt.Errorf("change upgrade state: %w", err)
	}
	return done, nil
}
