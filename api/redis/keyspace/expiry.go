package keyspace

import (
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// The Redis port sets punctual TTLs. The state machine lets such a key expire when a transaction comes for it after its deadline. A read
// has no log entry, so one that meets a key without time left sends such a transaction.

const (
	// expiryKeys limits the keys of one such transaction. Each takes a condition and two operations.
	expiryKeys = 256
	// parallelExpiries limits the transactions that one read has in flight.
	parallelExpiries = 256
)

// expiringStore is a Cluster whose keys expire on time.
type expiringStore struct {
	Cluster
	crowd expiryCrowd
}

// NewStore returns the Store of a cluster.
func NewStore(c Cluster) Store { return &expiringStore{Cluster: c} }

func (s *expiringStore) Read(ctx context.Context, keys [][]byte) ([]txn.Item, error) {
	if len(keys) > 1 {
		return s.readOnTime(ctx, keys, s.Cluster.Read)
	}
	return s.getOnTime(ctx, keys)
}

func (s *expiringStore) ReadEach(ctx context.Context, keys [][]byte) ([]txn.Item, error) {
	return s.readOnTime(ctx, keys, s.Peek)
}

func (s *expiringStore) Transact(ctx context.Context, r *txn.Request) (*txn.Outcome, error) {
	markPunctual(r.Then)
	return s.Cluster.Transact(ctx, r)
}

func (s *expiringStore) List(ctx context.Context, prefix, start []byte, limit int) (keys []Listed, next []byte, err error) {
	keys, next, err = s.Cluster.List(ctx, prefix, start, limit)
	return s.listOnTime(ctx, keys), next, err
}

// markPunctual makes the TTLs of puts and touches punctual.
func markPunctual(ops []command.TxnOp) {
	for i := range ops {
		if op := &ops[i]; op.TTL != 0 && op.Kind != command.OpAdd {
			op.Punctual = true
		}
	}
}

// isDue reports whether a key may have passed its deadline. Reads report a TTL of at least 1 ms.
func isDue(ttl time.Duration) bool { return ttl == time.Millisecond }

// dueKeys returns those of keys whose items may have passed their deadlines.
func dueKeys(keys [][]byte, items []txn.Item) (due [][]byte) {
	for i := range items {
		if isDue(items[i].TTL) {
			due = append(due, keys[i])
		}
	}
	return due
}

// readOnTime returns the result of read without the punctual keys whose deadlines had passed at the call. One more read is enough for that:
// the other keys still had time during the first.
func (s *expiringStore) readOnTime(ctx context.Context, keys [][]byte, read itemRead) ([]txn.Item, error) {
	claim := budget.Of(ctx)
	before := claim.Bytes()
	items, err := read(ctx, keys)
	due := dueKeys(keys, items)
	if err != nil || len(due) == 0 {
		return items, err
	}
	claim.Reuse(before)
	s.expireForRead(ctx, due)
	return read(ctx, keys)
}

// getOnTime is readOnTime for one key. It needs no second read if the transaction has found the key absent.
func (s *expiringStore) getOnTime(ctx context.Context, keys [][]byte) ([]txn.Item, error) {
	items, err := s.Cluster.Read(ctx, keys)
	if err != nil || !isDue(items[0].TTL) {
		return items, err
	}
	if s.expireForRead(ctx, keys)[string(keys[0])] {
		return []txn.Item{{}}, nil
	}
	return s.Cluster.Read(ctx, keys)
}

// listOnTime removes from a page the punctual keys whose deadlines have passed.
func (s *expiringStore) listOnTime(ctx context.Context, items []Listed) []Listed {
	var due [][]byte
	for i := range items {
		if isDue(items[i].TTL) {
			due = append(due, items[i].Key)
		}
	}
	absent := s.expireForRead(ctx, due)
	return slices.DeleteFunc(items, func(it Listed) bool { return absent[string(it.Key)] })
}

// Expire shares no transaction with readers: theirs may wait for a reservation that the caller holds.
func (s *expiringStore) Expire(ctx context.Context, keys [][]byte) map[string]bool {
	return s.expireInParts(ctx, keys, s.expirePart)
}

func (s *expiringStore) expireForRead(ctx context.Context, keys [][]byte) map[string]bool {
	return s.expireInParts(ctx, keys, func(ctx context.Context, keys [][]byte) map[string]bool {
		return s.crowd.share(ctx, keys, s.expirePart)
	})
}

// expireInParts makes transactions of one partition each, so they hold no locks, and the readers of a key do not conflict. They get half of
// the time, and may fail: a partition that takes no entries must still be readable.
func (s *expiringStore) expireInParts(ctx context.Context, keys [][]byte, expire expireFunc) map[string]bool {
	if len(keys) == 0 {
		return nil
	}
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	parts := s.expiryParts(keys)
	results := make([]map[string]bool, len(parts))
	var group errgroup.Group
	group.SetLimit(parallelExpiries)
	for i := 0; i < len(parts) && ctx.Err() == nil; i++ {
		group.Go(func() error {
			results[i] = expire(ctx, parts[i])
			return nil
		})
	}
	_ = group.Wait() // none returns an error
	absent := make(map[string]bool, len(keys))
	for _, result := range results {
		maps.Copy(absent, result)
	}
	return absent
}

// expirePart is an expireFunc. Its transaction has no gets, so it does not use the claim of ctx, which the parts have in common.
func (s *expiringStore) expirePart(ctx context.Context, keys [][]byte) map[string]bool {
	deadline, _ := ctx.Deadline()
	out, err := s.Cluster.Transact(ctx, statRequest(keys, max(time.Until(deadline), time.Millisecond)))
	if err != nil {
		return nil // the keys expire late
	}
	absent := make(map[string]bool, len(keys))
	for i := range out.Results {
		absent[string(keys[i])] = !out.Results[i].Exists
	}
	return absent
}

// expiryParts returns the keys of each transaction. It omits partitions on full disks, where one could neither commit nor end.
func (s *expiringStore) expiryParts(keys [][]byte) (parts [][][]byte) {
	byPartition := make(map[ring.PartitionID][][]byte)
	for _, key := range keys {
		p := s.Partition(key)
		byPartition[p] = append(byPartition[p], key)
	}
	for p, keys := range byPartition {
		if !s.DisksFull(p) {
			parts = slices.AppendSeq(parts, slices.Chunk(keys, expiryKeys))
		}
	}
	return parts
}

// statRequest returns a transaction that needs exclusive locks on keys, and writes nothing. Both branches do the same. The conditions let it
// pass a reservation of this node, whose holder may be the reader.
func statRequest(keys [][]byte, timeout time.Duration) *txn.Request {
	r := &txn.Request{HasElse: true, Timeout: timeout}
	for _, key := range keys {
		r.If = append(r.If, command.TxnCondition{Test: command.TestAbsent, Key: key})
		r.Then = append(r.Then, command.TxnOp{Kind: command.OpStat, Key: key})
	}
	r.Else = r.Then
	return r
}
