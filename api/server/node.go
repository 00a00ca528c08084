package server

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/watch"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/txn"
)

// nodeStore adapts a cluster node to Store, and converts its errors to those of package api.
type nodeStore struct{ n *cluster.Node }

// ForNode returns n as a Store.
func ForNode(n *cluster.Node) Store { return nodeStore{n} }

func (s nodeStore) memory() *budget.Budget { return s.n.Memory() }

func (s nodeStore) Get(ctx context.Context, key []byte, c api.Consistency) (Item, error) {
	it, err := s.n.Get(ctx, key, c == api.Stale)
	if err != nil {
		return Item{}, nodeError(err)
	}
	return nodeItem(it), nil
}

func nodeItem(it cluster.Item) Item {
	return Item{
		Key: it.Key, Value: it.Value, ContentType: it.ContentType,
		Version: it.Version, TTL: it.TTL, Partition: it.Partition, Size: it.Size,
	}
}

func (s nodeStore) Put(ctx context.Context, p Put) (WriteResult, error) {
	if p.ContentType == api.TypeOctetStream {
		p.ContentType = "" // means the same, and takes no space
	}
	return s.write(ctx, cluster.Write{
		Key: p.Key, Value: p.Value, ContentType: p.ContentType, Cond: p.Cond, TTL: p.TTL, KeepTTL: p.KeepTTL,
	})
}

func (s nodeStore) Delete(ctx context.Context, d Delete) (WriteResult, error) {
	return s.write(ctx, cluster.Write{Delete: true, Key: d.Key, Cond: d.Cond})
}

func (s nodeStore) write(ctx context.Context, w cluster.Write) (WriteResult, error) {
	res, p, err := s.n.Write(ctx, w)
	if err != nil {
		return WriteResult{}, nodeError(err)
	}
	if res.Status == command.StatusInvalid {
		return WriteResult{}, fmt.Errorf("%w: the state machine rejected the command", api.ErrInternal)
	}
	return WriteResult{Version: res.Version, Created: res.Status == command.StatusCreated, Partition: p}, nil
}

func (s nodeStore) List(ctx context.Context, q ListQuery) (ListResult, error) {
	page, err := s.n.List(ctx, cluster.List(q))
	if err != nil {
		return ListResult{}, nodeError(err)
	}
	items := make([]Item, len(page.Items))
	for i, it := range page.Items {
		items[i] = nodeItem(it)
	}
	return ListResult{Items: items, Next: page.Next}, nil
}

func (s nodeStore) Cluster(ctx context.Context) (api.Cluster, error) {
	d, err := s.n.Describe()
	if err != nil {
		return api.Cluster{}, nodeError(err)
	}
	c := api.Cluster{ClusterID: d.ClusterID, Epoch: uint64(d.Epoch), Partitions: d.Partitions, Replication: d.Replicas}
	c.Nodes = make([]api.Node, len(d.Members))
	for i := range d.Members {
		c.Nodes[i] = nodeMember(&d.Members[i])
	}
	u, err := s.n.Upgrade(ctx)
	if errors.Is(err, cluster.ErrUnavailable) { // this node has yet to get its replica of the metadata
		return c, nil
	}
	if err != nil {
		return api.Cluster{}, nodeError(err)
	}
	c.Upgrade = &api.Upgrade{
		Level: uint32(u.Level), Next: uint32(u.Next), RisesIn: u.Wait.Milliseconds(), Held: u.Hold, WaitsFor: u.Least,
	}
	for i := range d.Members {
		if build, ok := u.BuildOf(&d.Members[i].Node); ok {
			c.Nodes[i].Build = build.Version
		}
	}
	return c, nil
}

func nodeMember(m *cluster.Member) api.Node {
	return api.Node{
		ID: strconv.FormatUint(uint64(m.ID), 10), Name: m.Name, State: api.NodeState(m.State), Alive: m.Alive,
		HTTP: m.HTTP, Zone: m.Zone, Weight: int(m.Weight), Replicas: m.Replicas, Leaders: m.Leaders, Security: m.Security,
	}
}

func (s nodeStore) Ring(context.Context) (api.Ring, error) {
	places, epoch, err := s.n.Places()
	if err != nil {
		return api.Ring{}, nodeError(err)
	}
	r := api.Ring{Epoch: uint64(epoch), Hash: api.HashXXH64, Partitions: make([]api.Partition, len(places))}
	for i, p := range places {
		r.Partitions[i] = api.Partition{ID: p.Partition, Replicas: p.Replicas, Leader: p.Leader}
	}
	return r, nil
}

func (s nodeStore) Locate(key []byte) (api.Location, error) {
	p, err := s.n.Locate(key)
	if err != nil {
		return api.Location{}, nodeError(err)
	}
	return api.Location{Key: key, Partition: p.Partition, Replicas: p.Replicas, Leader: p.Leader}, nil
}

func (s nodeStore) Partition(key []byte) (ring.PartitionID, error) {
	p, err := s.n.Partition(key)
	if err != nil {
		return 0, nodeError(err)
	}
	return p, nil
}

func (s nodeStore) Metrics(ctx context.Context) []metric.Sample { return s.n.Metrics(ctx) }

func (s nodeStore) Ready(ctx context.Context) error { return s.n.Ready(ctx) }

// nodeError converts an error of the node to one of package api.
func nodeError(err error) error {
	var cond *cluster.ConditionError
	if errors.As(err, &cond) {
		return &api.ConditionError{Version: api.Version(cond.Version)}
	}
	if errors.Is(err, cluster.ErrNotFound) {
		return api.ErrNotFound
	}
	if errors.Is(err, cluster.ErrUpgradePending) {
		return upgradeError(txn.ErrUpgradePending, "a listing with reverse=true")
	}
	if old := (*cluster.OldBuildsError)(nil); errors.As(err, &old) {
		return fmt.Errorf("%w: %w", api.ErrOldBuilds, old)
	}
	if stay := (*cluster.ReplicasStayError)(nil); errors.As(err, &stay) {
		return detailed{api.ErrLastNode, stay.Error()}
	}
	if errors.Is(err, cluster.ErrNoMajority) && !errors.Is(err, cluster.ErrUnknownOutcome) {
		return errNoMajority
	}
	for _, m := range []struct{ from, to error }{
		{cluster.ErrUnknownOutcome, api.ErrUnknownOutcome},
		{cluster.ErrOverloaded, api.ErrOverloaded},
		{cluster.ErrLocked, api.ErrOverloaded},
		{cluster.ErrDiskFull, api.ErrDiskFull},
		{cluster.ErrNotMember, api.ErrNotReady},
		{cluster.ErrUnknownNode, api.ErrNodeNotFound},
		{cluster.ErrLeft, api.ErrNodeNotFound},
		{cluster.ErrLastNode, api.ErrLastNode},
		{cluster.ErrNameTaken, api.ErrNameTaken},
		{cluster.ErrClosed, api.ErrUnavailable},
		{cluster.ErrRestoring, api.ErrRestoring},
		{cluster.ErrUnavailable, api.ErrUnavailable},
		{engine.ErrCorrupt, api.ErrCorrupt},
	} {
		if errors.Is(err, m.from) {
			return translated(m.to, err)
		}
	}
	return err
}

// translated returns to with the text of err. What to says stands there once, though the packages below often say it too.
func translated(to, err error) error {
	text, said := err.Error(), to.Error()
	for strings.HasPrefix(text, said+": ") {
		text = text[len(said)+2:]
	}
	if text == said {
		return to
	}
	return fmt.Errorf("%w: %s", to, text)
}

func (s nodeStore) DrainNode(ctx context.Context, id string) (api.Node, error) {
	return s.changeNode(ctx, id, s.n.Drain)
}

func (s nodeStore) RefillNode(ctx context.Context, id string) (api.Node, error) {
	return s.changeNode(ctx, id, s.n.Refill)
}

func (s nodeStore) RemoveNode(ctx context.Context, id string) (api.Node, error) {
	return s.changeNode(ctx, id, s.n.Remove)
}

func (s nodeStore) HoldUpgrade(ctx context.Context, hold bool) error {
	return nodeError(s.n.HoldUpgrade(ctx, hold))
}

func (s nodeStore) FinishUpgrade(ctx context.Context) error { return nodeError(s.n.FinishUpgrade(ctx)) }

func (s nodeStore) changeNode(ctx context.Context, id string, change func(context.Context, ring.NodeID) (cluster.Member, error)) (api.Node, error) {
	number, err := s.n.FindMember(ctx, id)
	if err != nil {
		return api.Node{}, nodeError(err)
	}
	m, err := change(ctx, number)
	if err != nil {
		return api.Node{}, nodeError(err)
	}
	return nodeMember(&m), nil
}

func (s nodeStore) Moves(ctx context.Context) ([]api.Move, error) {
	moves, err := s.n.Moves(ctx)
	if err != nil {
		return nil, nodeError(err)
	}
	out := make([]api.Move, len(moves))
	for i, m := range moves {
		out[i] = api.Move(m)
	}
	return out, nil
}

func (s nodeStore) AcquireLock(ctx context.Context, name []byte, r api.LockRequest, key *command.IdempotencyKey) (api.Lock, error) {
	l, err := s.n.AcquireLock(ctx, cluster.LockRequest{Name: name, Owner: r.Owner, TTL: r.TTL, Wait: r.Wait, Key: key})
	return nodeLock(l), lockError(err)
}

func (s nodeStore) RenewLock(ctx context.Context, name []byte, token command.Version, ttl time.Duration) (api.Lock, error) {
	l, err := s.n.RenewLock(ctx, name, token, ttl)
	return nodeLock(l), lockError(err)
}

func (s nodeStore) ReleaseLock(ctx context.Context, name []byte, token command.Version) error {
	return lockError(s.n.ReleaseLock(ctx, name, token))
}

func (s nodeStore) ReadLock(ctx context.Context, name []byte) (api.Lock, error) {
	l, err := s.n.ReadLock(ctx, name)
	lock := nodeLock(l)
	lock.Waiters = &l.Waiters
	return lock, lockError(err)
}

func nodeLock(l cluster.Lock) api.Lock {
	return api.Lock{Name: l.Name, Owner: l.Owner, Token: api.FencingToken(l.Token), TTL: l.TTL}
}

// lockError converts an error of a lock operation to one of package api.
func lockError(err error) error {
	var held *cluster.LockHeldError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &held):
		return &api.LockHeldError{Holder: api.LockHolder{Owner: held.Owner, TTLMs: held.TTL.Milliseconds()}}
	case errors.Is(err, cluster.ErrLockLost):
		return api.ErrLockLost // without the wrapped error, which says the same
	case errors.Is(err, cluster.ErrSuperseded):
		return api.ErrInFlight
	case errors.Is(err, cluster.ErrNotFound):
		return api.ErrLockNotFound
	}
	return nodeError(err)
}

// nodeWatches adapts a cluster node to Watches.
type nodeWatches struct{ n *cluster.Node }

// WatchesOf returns n as Watches.
func WatchesOf(n *cluster.Node) Watches { return nodeWatches{n} }

func (w nodeWatches) Watch(ctx context.Context, prefix []byte, cursor string) (Watch, error) {
	watcher, err := w.n.Watch(ctx, prefix, cursor)
	if err != nil {
		return nil, watchError(err)
	}
	return watcher, nil
}

func (w nodeWatches) TxnID(e *watch.Event) string {
	return idKeys(w.n).Format(e.Txn, e.Primary)
}

func idKeys(n *cluster.Node) txn.IDKeys {
	return txn.IDKeys{Cluster: n.ClusterID(), Private: n.TxnKey()}
}

func (w nodeWatches) WatchStats() watch.Stats { return w.n.WatchStats() }

// watchError converts the error of a failed start of a watch to one of package api.
func watchError(err error) error {
	var limit *watch.LimitError
	switch {
	case errors.Is(err, watch.ErrBadCursor):
		return errBadWatchCursor
	case errors.Is(err, watch.ErrTooOld):
		return fmt.Errorf("%w: the changes since then are no longer stored; start a new watch, then list the keys", api.ErrCursorTooOld)
	case errors.Is(err, watch.ErrLagged): // the watch fell behind the stored changes before it started
		return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	case errors.As(err, &limit):
		return &api.QuotaError{What: limit.What, Limit: int64(limit.Limit)}
	}
	return nodeError(err)
}
