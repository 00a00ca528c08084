package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/writeback"
)

// Item is a key as a read found it.
type Item struct {
	storage.Item
	Partition ring.PartitionID
	TTL       time.Duration // left, at least 1 ms; 0 if it never expires
}

func newItem(it storage.Item, clock command.Millis) Item {
	item := Item{Item: it}
	if it.ExpiresAt > 0 {
		item.TTL = time.Millisecond
		if it.ExpiresAt > clock {
			item.TTL = time.Duration(it.ExpiresAt-clock) * time.Millisecond
		}
	}
	return item
}

// Write is a put or a delete.
type Write struct {
	Delete      bool
	Key         []byte
	Value       []byte
	ContentType string
	Cond        command.Condition
	TTL         time.Duration // put: in whole milliseconds; 0 means for ever
	KeepTTL     bool
}

// command encodes the write behind prefix. The state machine adds the TTL to the partition's clock, which is rounded down to a
// millisecond. So the command has one millisecond more: a key lives for its whole TTL.
func (w *Write) command(prefix ...byte) []byte {
	c := command.Command{Kind: command.KindPut, Key: w.Key, Value: w.Value, ContentType: w.ContentType, Cond: w.Cond, KeepTTL: w.KeepTTL}
	if w.Delete {
		c.Kind = command.KindDelete
	}
	if w.TTL > 0 {
		c.TTL = command.Millis(w.TTL.Milliseconds()) + 1
	}
	room := make([]byte, 0, len(prefix)+len(w.Key)+len(w.Value)+len(w.ContentType)+48)
	return command.Append(append(room, prefix...), &c)
}

// replicas executes requests on groups that this node leads; an executor.Executor.
type replicas interface {
	Apply(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error)
	ConfirmKeyRead(ctx context.Context, p ring.PartitionID, key []byte) (command.Millis, error)
	FollowerView(ctx context.Context, p ring.PartitionID, keys ...[]byte) (engine.View, command.Millis, bool)
	ConfirmRangeRead(ctx context.Context, p ring.PartitionID, start, end []byte) (executor.LockedRange, error)
	Damaged(p ring.PartitionID) bool
}

// store reads and writes single keys.
type store struct {
	router   *router.Router
	methods  *methods
	replicas replicas
	engine   *writeback.Engine
	admit    func(p ring.PartitionID, cmd []byte) error // refuses commands that there is no disk space for
	corrupt  func(p ring.PartitionID, err error)        // is called with every error of reading a partition
	// clientsWait reports whether a backup is being restored. It must be called after a view was opened.
	clientsWait func() bool
}

// Get reads a key.
func (s *store) Get(ctx context.Context, key []byte, stale bool) (Item, error) {
	p, err := s.router.Partition(key)
	if err != nil {
		return Item{}, err
	}
	return s.getFrom(ctx, p, key, stale)
}

// getFrom reads a key of partition p, which may be the metadata partition.
func (s *store) getFrom(ctx context.Context, p ring.PartitionID, key []byte, stale bool) (Item, error) {
	if !stale && s.router.Follows(p) {
		if item, ok, err := s.getAsFollower(ctx, p, key); ok {
			return item, err
		}
	}
	o := router.Options{Repeatable: true, Stale: stale}
	item, err := router.Read(ctx, s.router, &s.methods.get, p, o, getRequest{key, stale}, func(it Item) error {
		return claimFor(ctx, p).Take(int64(len(it.Value)))
	})
	item.Key, item.Partition = key, p
	return item, router.ReadError(err)
}

// claimFor returns the claim for values of p. The metadata are never refused, since the cluster needs them to recover.
func claimFor(ctx context.Context, p ring.PartitionID) *budget.Claim {
	if p == ring.MetaPartition {
		return nil
	}
	return budget.Of(ctx)
}

// Write executes a put or a delete. It returns the key's partition.
func (s *store) Write(ctx context.Context, w Write) (command.Result, ring.PartitionID, error) {
	p, err := s.router.Partition(w.Key)
	if err != nil {
		return command.Result{}, 0, err
	}
	res, err := s.writeTo(ctx, p, w)
	if err == nil && res.Status == command.StatusConditionFailed {
		err = &ConditionError{Version: res.Version}
	}
	return res, p, err
}

// writeTo writes a key of partition p, which may be the metadata partition.
func (s *store) writeTo(ctx context.Context, p ring.PartitionID, w Write) (command.Result, error) {
	res, err := router.Call(ctx, s.router, &s.methods.write, p, router.Options{}, writeRequest{Write: w})
	return res, router.WriteError(err)
}

func (s *store) writeLocal(ctx context.Context, p ring.PartitionID, r writeRequest) (command.Result, error) {
	cmd := r.encoded
	if cmd == nil {
		cmd = r.Write.command()
	}
	if err := s.admit(p, cmd); err != nil {
		return command.Result{}, err
	}
	return s.replicas.Apply(ctx, p, cmd)
}

// getAsFollower reads a key of a partition that another node leads from this node's replica. It returns false if the request must go
// to the leader.
func (s *store) getAsFollower(ctx context.Context, p ring.PartitionID, key []byte) (item Item, ok bool, err error) {
	v, clock, ok := s.replicas.FollowerView(ctx, p, key)
	if !ok {
		return Item{}, false, nil
	}
	defer v.Close()
	it, err := storage.GetIf(v, p, key, claimFor(ctx, p).Take)
	switch {
	case errors.Is(err, engine.ErrNotFound), errors.Is(err, budget.ErrExhausted):
		return Item{}, true, err
	case err != nil:
		s.corrupt(p, err)
		return Item{}, false, nil
	}
	item = newItem(it, clock)
	item.Key, item.Partition = key, p
	return item, true, nil
}

func (s *store) getLocal(ctx context.Context, p ring.PartitionID, r getRequest) (Item, error) {
	var clock command.Millis
	if !r.stale {
		var err error
		if clock, err = s.replicas.ConfirmKeyRead(ctx, p, r.key); err != nil {
			return Item{}, err
		}
	} else if err := s.refuseStale(p); err != nil {
		return Item{}, err
	}
	v := s.engine.View()
	defer v.Close()
	if p != ring.MetaPartition && s.clientsWait() {
		return Item{}, ErrRestoring
	}
	m, err := executor.ReplicaMeta(v, p) // also if the key exists: while a damaged replica is replaced, it shows overwritten values
	if err != nil {
		s.corrupt(p, err)
		return Item{}, err
	}
	if r.stale {
		clock = m.Clock
	}
	it, err := storage.GetIf(v, p, r.key, claimFor(ctx, p).Take)
	if err != nil {
		s.corrupt(p, err)
		return Item{}, err
	}
	return newItem(it, clock), nil
}

// refuseStale returns an error if this node's replica of p is damaged and another node leads. The node itself goes on reading what
// verifies of the metadata partition, since it checks tokens there if the leader does not answer.
func (s *store) refuseStale(p ring.PartitionID) error {
	if p == ring.MetaPartition || !s.replicas.Damaged(p) || !s.router.Follows(p) {
		return nil
	}
	return replica.ErrDropped
}
