package service_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

const (
	clusterID  = "test-cluster"
	partitions = 8
)

// groups implements service.Groups for all nodes, without raft: it applies each command at once.
type groups struct {
	t      *testing.T
	ring   *ring.Ring
	engine engine.Engine

	mu      sync.Mutex // guards the fields below
	parts   []*storage.Partition
	nodes   map[ring.NodeID]*service.Service
	dead    []service.DeadIncarnations
	swept   []service.DeadIncarnations
	refuse  func(p ring.PartitionID, c *command.Command) error // not applied
	silence func(p ring.PartitionID, c *command.Command) error // applied, but the reply is lost
	applied map[command.Kind]int
	alone   bool                      // no partition has a leader: commands certainly are not proposed
	lost    map[ring.PartitionID]bool // these have no leader

	readTime time.Duration // of ReadKeys; set before the first transaction
}

var errNoLeader = errors.New("no leader")

func newGroups(t *testing.T) *groups {
	t.Helper()
	return newGroupsOf(t, partitions)
}

// newGroupsOf must be called in virtual time.
func newGroupsOf(t *testing.T, partitions int) *groups {
	t.Helper()
	synctest.Wait() // panics outside a bubble
	rg, err := ring.New(partitions)
	if err != nil {
		t.Fatal(err)
	}
	g := &groups{t: t, ring: rg, engine: memdb.New(), nodes: make(map[ring.NodeID]*service.Service), applied: make(map[command.Kind]int)}
	v := g.engine.View()
	defer v.Close()
	for p := range ring.PartitionID(partitions) {
		part, err := storage.OpenPartition(v, p)
		if err != nil {
			t.Fatal(err)
		}
		g.parts = append(g.parts, part)
	}
	return g
}

// start starts a node.
func (g *groups) start(node ring.NodeID, incarnation uint32) *service.Service {
	g.t.Helper()
	return g.startWith(node, incarnation, service.Config{})
}

// startWith starts a node with the limits of cfg.
func (g *groups) startWith(node ring.NodeID, incarnation uint32, cfg service.Config) *service.Service {
	g.t.Helper()
	cfg.Groups = g
	cfg.Identify = func(context.Context, uint32) (service.Identity, error) {
		return service.Identity{Node: node, Incarnation: incarnation, ClusterID: clusterID, Ring: g.ring}, nil
	}
	s := service.New(cfg)
	g.mu.Lock()
	g.nodes[node] = s
	g.mu.Unlock()
	g.eventually("the service does not know who it is", func() bool {
		_, err := s.TxnStatus(g.t.Context(), "no such id")
		return errors.Is(err, txn.ErrNotFound)
	})
	return s
}

func (g *groups) eventually(what string, ok func() bool) {
	g.t.Helper()
	limit := time.Now().Add(20 * time.Second)
	for !ok() {
		if time.Now().After(limit) {
			g.t.Fatal(what)
		}
		select {
		case <-g.t.Context().Done():
		case <-time.After(2 * time.Millisecond):
		}
	}
}

func (g *groups) Transact(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	if err := ctx.Err(); err != nil {
		return command.Result{}, err
	}
	c, err := command.Decode(cmd)
	if err != nil {
		return command.Result{}, err
	}
	g.mu.Lock()
	refuse, silence, alone := g.refuse, g.silence, g.alone || g.lost[p]
	g.mu.Unlock()
	if alone {
		<-ctx.Done() // a node looks for a leader until then
		return command.Result{}, errNoLeader
	}
	if refuse != nil {
		if err := refuse(p, &c); err != nil {
			return command.Result{}, err
		}
	}
	res, err := g.apply(p, cmd)
	if err != nil {
		g.t.Errorf("apply to partition %d: %v", p, err)
		return command.Result{}, err
	}
	if silence != nil {
		if err := silence(p, &c); err != nil {
			return command.Result{}, err
		}
	}
	return res, nil
}

// BeginTransact calls done on the caller's goroutine, as a node does if it refuses a command.
func (g *groups) BeginTransact(p ring.PartitionID, cmd []byte, _ time.Time, done func(command.Result, error)) {
	g.mu.Lock()
	alone := g.alone || g.lost[p]
	g.mu.Unlock()
	if alone {
		done(command.Result{}, errNoLeader)
		return
	}
	done(g.Transact(g.t.Context(), p, cmd))
}

// NotProposed is true if there was no leader. After other errors the command may have been applied.
func (g *groups) NotProposed(err error) bool { return errors.Is(err, errNoLeader) }

func (g *groups) NoMajority(error) bool { return false }

func (g *groups) Overloaded(error) bool { return false }

// ReadParts leaves every part to ReadKeys.
func (g *groups) ReadParts(_ context.Context, parts []command.PartKeys) ([]*command.ReadSet, error) {
	return make([]*command.ReadSet, len(parts)), nil
}

func (g *groups) ReserveKeys(context.Context, ring.PartitionID, [][]byte) (command.ReadSet, func(), error) {
	return command.ReadSet{}, nil, errors.ErrUnsupported
}

// Arbiter names none, so transactions wait at their own nodes.
func (g *groups) Arbiter() ring.NodeID { return 0 }

func (g *groups) HasIncarnation(context.Context, ring.NodeID, uint64) (bool, error) { return true, nil }

func (g *groups) apply(p ring.PartitionID, cmd []byte) (command.Result, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c, err := command.Decode(cmd); err == nil {
		g.applied[c.Kind]++
	}
	b := g.engine.Batch()
	defer b.Discard()
	part := g.parts[p]
	res, err := part.Apply(b, part.Meta().Applied+1, 1, cmd)
	if err != nil {
		return res, err
	}
	return res.Clone(), errors.Join(part.Flush(b), b.Commit())
}

func (g *groups) put(key, value string) {
	g.t.Helper()
	cmd := command.Append(nil, &command.Command{Kind: command.KindPut, Key: []byte(key), Value: []byte(value)})
	if _, err := g.apply(g.ring.Partition([]byte(key)), cmd); err != nil {
		g.t.Fatal(err)
	}
}

func (g *groups) get(key string) string {
	g.t.Helper()
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.engine.View()
	defer v.Close()
	it, err := storage.Get(v, g.ring.Partition([]byte(key)), []byte(key))
	if errors.Is(err, engine.ErrNotFound) {
		return "(absent)"
	}
	if err != nil {
		g.t.Fatal(err)
	}
	return string(it.Value)
}

func (g *groups) ReadKeys(ctx context.Context, p ring.PartitionID, keys, locks [][]byte) (command.ReadSet, error) {
	time.Sleep(g.readTime)
	for {
		set, free, err := g.tryRead(p, keys, locks, budget.Of(ctx))
		if free || err != nil {
			return set, err
		}
		select {
		case <-ctx.Done():
			return command.ReadSet{}, ctx.Err()
		case <-time.After(time.Millisecond):
		}
	}
}

func (g *groups) tryRead(p ring.PartitionID, keys, locks [][]byte, claim *budget.Claim) (command.ReadSet, bool, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.lost[p] {
		return command.ReadSet{}, false, nil
	}
	for _, key := range keys {
		if _, held := g.parts[p].Locks().ExclusiveHolder(key); held {
			return command.ReadSet{}, false, nil
		}
	}
	v := g.engine.View()
	defer v.Close()
	set, err := storage.ReadKeys(v, p, keys, locks, claim.Take)
	return set, true, err
}

func (g *groups) TxnState(_ context.Context, p ring.PartitionID, t command.TxnID) (command.TxnStatus, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.engine.View()
	defer v.Close()
	return storage.ReadTxn(v, p, t)
}

func (g *groups) StoredAnswer(_ context.Context, p ring.PartitionID, t *command.IdempotencyKey) ([]byte, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.engine.View()
	defer v.Close()
	return storage.StoredResponse(v, p, t)
}

func (g *groups) KeyRecord(_ context.Context, p ring.PartitionID, t *command.IdempotencyKey) (command.KeyRecord, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.engine.View()
	defer v.Close()
	return storage.ReadKeyRecord(v, p, t)
}

var errDown = errors.New("node is down")

func (g *groups) AskTxn(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
	g.mu.Lock()
	s := g.nodes[to]
	g.mu.Unlock()
	if s == nil {
		return nil, errDown
	}
	return s.HandlePeer(ctx, 0, body)
}

func (g *groups) DeadIncarnations() []service.DeadIncarnations {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.dead
}

func (g *groups) SetForgotten(_ context.Context, node ring.NodeID, first uint32) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.swept = append(g.swept, service.DeadIncarnations{Node: node, First: first})
	return nil
}

// open lists the transactions in doubt of all groups.
func (g *groups) open() (open []command.InDoubtTxn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.parts {
		for _, o := range p.InDoubt() {
			open = append(open, *o)
		}
	}
	return open
}

// leave creates a transaction in doubt of node 7, which is dead: the partition of key is prepared, that of other is not.
func (g *groups) leave(seq uint64, key, other string) {
	g.t.Helper()
	parts := []ring.PartitionID{g.ring.Partition([]byte(key)), g.ring.Partition([]byte(other))}
	slices.Sort(parts)
	c := command.Append(nil, &command.Command{Kind: command.KindPrepare, Txn: &command.Txn{
		ID: command.TxnID{Node: 7, Incarnation: 1, Seq: seq}, Attempt: 1, Primary: parts[0],
		Prepare: &command.Prepare{
			Protocol: command.Auto, Participants: parts, Partitions: partitions, Then: []command.TxnOp{put(key, "x")},
		},
	}})
	if _, err := g.apply(g.ring.Partition([]byte(key)), c); err != nil {
		g.t.Fatal(err)
	}
}

// abandon aborts a transaction of leave in the partition of key.
func (g *groups) abandon(seq uint64, key string) {
	p := g.ring.Partition([]byte(key))
	c := command.Append(nil, &command.Command{Kind: command.KindAbort, Txn: &command.Txn{
		ID: command.TxnID{Node: 7, Incarnation: 1, Seq: seq}, Attempt: 1, Primary: p, Final: true,
	}})
	if _, err := g.apply(p, c); err != nil {
		g.t.Error(err)
	}
}

// forgotten reports whether the groups of keys have forgotten all transactions up to last.
func (g *groups) forgotten(keys []string, last command.TxnID) bool {
	for _, key := range keys {
		for t := last; t.Seq > 0; t.Seq-- {
			st, err := g.TxnState(g.t.Context(), g.ring.Partition([]byte(key)), t)
			if err != nil || st.State != command.TxnForgotten {
				return false
			}
		}
	}
	return true
}

// gone reports whether every group has forgotten t.
func (g *groups) gone(t command.TxnID) bool {
	for p := range ring.PartitionID(partitions) {
		if st, err := g.TxnState(g.t.Context(), p, t); err != nil || st.State != command.TxnForgotten {
			return false
		}
	}
	return true
}

func uint32ID(i int) ring.NodeID { return ring.NodeID(i) }

func deadIncarnations(node ring.NodeID, first uint32) service.DeadIncarnations {
	return service.DeadIncarnations{Node: node, First: first}
}
