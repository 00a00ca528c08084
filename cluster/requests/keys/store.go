package keys

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// Item is a key as a read found it.
type Item struct {
	storage.Item
	Partition ring.PartitionID
	TTL       time.Duration // left, at least 1 ms; 0 if it never expires
}

// NewItem returns an item of partition p, whose clock is at clock.
func NewItem(it storage.Item, p ring.PartitionID, clock command.Millis) Item {
	item := Item{Item: it, Partition: p}
	if it.ExpiresAt > 0 {
		item.TTL = millis(max(it.ExpiresAt, clock+1) - clock)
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

// Store reads and writes single keys.
type Store struct {
	cfg Config
	get router.Method[getRequest, Item]
}

// NewStore returns the Store of a node.
func NewStore(cfg Config) *Store {
	s := &Store{cfg: cfg}
	s.get = router.Register(cfg.Router, router.NumberGet, encodeGet, decodeGet, encodeItem, decodeItem, s.getLocal)
	// A command of another node is applied without a copy, and writeAt sends one without this method.
	router.Register(cfg.Router, router.NumberWrite, nil, router.DecodeBytes, router.EncodeResult, nil, s.ApplyLocal)
	return s
}

// Get reads a key.
func (s *Store) Get(ctx context.Context, key []byte, stale bool) (Item, error) {
	p, err := s.cfg.Router.Partition(key)
	if err != nil {
		return Item{}, err
	}
	return s.GetFrom(ctx, p, key, stale)
}

// GetMeta reads a key of the metadata group as it is now.
func (s *Store) GetMeta(ctx context.Context, key string) (Item, error) {
	return s.GetFrom(ctx, ring.MetaPartition, []byte(key), false)
}

// GetMetaLocal reads a key of the metadata group as this node has applied it.
func (s *Store) GetMetaLocal(ctx context.Context, key string) (Item, error) {
	return s.getLocal(ctx, ring.MetaPartition, getRequest{key: []byte(key), stale: true})
}

// GetLocal reads a key of a partition that this node leads.
func (s *Store) GetLocal(ctx context.Context, p ring.PartitionID, key []byte) (Item, error) {
	return s.getLocal(ctx, p, getRequest{key: key})
}

// GetFrom reads a key of partition p, which may be the metadata partition.
func (s *Store) GetFrom(ctx context.Context, p ring.PartitionID, key []byte, stale bool) (Item, error) {
	if !stale && s.cfg.Router.Follows(p) {
		if item, ok, err := s.GetAsFollower(ctx, p, key); ok {
			return item, err
		}
		if item, ok, err := s.getLargeAsFollower(ctx, p, key); ok {
			return item, err
		}
	}
	o := router.Options{Repeatable: true, Stale: stale}
	item, err := router.Read(ctx, s.cfg.Router, &s.get, p, o, getRequest{key, stale}, func(it Item) error {
		return ClaimFor(ctx, p).Take(int64(len(it.Value)))
	})
	item.Key, item.Partition = key, p
	return item, router.ReadError(err)
}

// ClaimFor returns the claim for values of p. The metadata are never refused, since the cluster needs them to recover.
func ClaimFor(ctx context.Context, p ring.PartitionID) *budget.Claim {
	if p == ring.MetaPartition {
		return nil
	}
	return budget.Of(ctx)
}

// Write executes a put or a delete. It returns the key's partition.
func (s *Store) Write(ctx context.Context, w Write) (command.Result, ring.PartitionID, error) {
	p, err := s.cfg.Router.Partition(w.Key)
	if err != nil {
		return command.Result{}, 0, err
	}
	res, err := s.writeTo(ctx, p, w)
	if err == nil {
		err = refusalOf(w.Key, &res)
	}
	return res, p, err
}

// refusalOf returns the error for a write that the state machine has refused, or nil.
func refusalOf(key []byte, res *command.Result) error {
	switch res.Status {
	case command.StatusConditionFailed:
		return &ConditionError{Version: res.Version}
	case command.StatusProtected:
		return &command.ProtectedError{Key: key, Failure: command.OpFailure(res.Version)}
	}
	return nil
}

// WriteMeta writes a key of the metadata group. A condition that does not hold is no error, but the status of the result.
func (s *Store) WriteMeta(ctx context.Context, w Write) (command.Result, error) {
	return s.writeTo(ctx, ring.MetaPartition, w)
}

func (s *Store) writeTo(ctx context.Context, p ring.PartitionID, w Write) (res command.Result, err error) {
	err = s.cfg.Router.Route(ctx, p, router.Options{}, func(ctx context.Context, to ring.NodeID) (err error) {
		if traffic.IsAbandoned(ctx) { // Route repeats only after attempts without an effect
			return traffic.ErrAbandoned
		}
		res, err = s.writeAt(ctx, to, p, &w)
		return err
	})
	return res, router.WriteError(err)
}

// writeAt is one attempt of a write. It copies the value once: into a command of its own, which the worker may change.
func (s *Store) writeAt(ctx context.Context, to ring.NodeID, p ring.PartitionID, w *Write) (command.Result, error) {
	if to == s.cfg.Router.Self() {
		return s.ApplyLocal(ctx, p, w.command())
	}
	answer, err := s.cfg.Router.Send(ctx, to, router.NumberWrite, w.command(byte(p>>8), byte(p)))
	if err != nil {
		return command.Result{}, router.DecodeError(p, err)
	}
	return command.DecodeResult(answer)
}

// ApplyLocal has a group that this node leads apply a command, if there is disk space for it. The worker changes cmd in place.
func (s *Store) ApplyLocal(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	if err := s.admitWrite(p, cmd); err != nil {
		return command.Result{}, err
	}
	return s.cfg.Executor.Apply(ctx, p, cmd)
}

// GetAsFollower reads a key of a partition that another node leads from this node's replica. It returns false if the request must go
// to the leader.
func (s *Store) GetAsFollower(ctx context.Context, p ring.PartitionID, key []byte) (item Item, ok bool, err error) {
	v, clock, ok := s.cfg.Executor.FollowerView(ctx, p, key)
	if !ok {
		return Item{}, false, nil
	}
	defer v.Close()
	it, err := s.cfg.getItem(v, p, key, ClaimFor(ctx, p).Take)
	if err != nil && !errors.Is(err, engine.ErrNotFound) && !errors.Is(err, budget.ErrExhausted) {
		return Item{}, false, nil
	}
	return NewItem(it, p, clock), true, err
}

func (s *Store) getLocal(ctx context.Context, p ring.PartitionID, r getRequest) (Item, error) {
	if r.stale {
		return s.getStale(ctx, p, r.key)
	}
	v, err := s.cfg.Executor.View(ctx, p, [][]byte{r.key}, nil)
	if err != nil {
		return Item{}, err
	}
	defer v.Close()
	it, err := s.cfg.getItem(v, p, r.key, ClaimFor(ctx, p).Take)
	return s.cfg.LeaderItem(v, &it, p), err
}

func (s *Store) getStale(ctx context.Context, p ring.PartitionID, key []byte) (Item, error) {
	if err := s.refuseStale(p); err != nil {
		return Item{}, err
	}
	v := s.cfg.Engine.View()
	defer v.Close()
	m, err := keyread.ReplicaMeta(v, p)
	if err := cmp.Or(s.cfg.Reported(p, err), worker.Refusal(m.Mode())); err != nil {
		return Item{}, err
	}
	it, err := s.cfg.getItem(v, p, key, ClaimFor(ctx, p).Take)
	return NewItem(it, p, m.Clock), err
}

// refuseStale returns an error if this node's replica of p is damaged and another node leads. The node itself goes on reading what
// verifies of the metadata partition, since it checks tokens there if the leader does not answer.
func (s *Store) refuseStale(p ring.PartitionID) error {
	if p == ring.MetaPartition || !s.cfg.Executor.Damaged(p) || !s.cfg.Router.Follows(p) {
		return nil
	}
	return replica.ErrDropped
}
