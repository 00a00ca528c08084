package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Two transactions stay in doubt, so only a cut finds a moment. One has committed in another partition, and the other lacks its vote there.
func TestSnapshotSettlesTransactionsInDoubt(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newListedCluster(t, 2, 2)
		for _, key := range []string{"a", "b", "{t}1", "{t}2", "{t}3", "{t}5", "{t}7"} {
			c.store(key, "old")
		}
		n, large := c.nodes[0], strings.Repeat("x", 100<<10)
		both := []ring.PartitionID{n.Ring().Partition([]byte("{t}")), n.Ring().Partition([]byte("a"))}
		sorted := slices.Sorted(slices.Values(both))
		send := func(kind command.Kind, seq uint64, at int, ops ...command.TxnOp) {
			txn := command.Txn{ID: command.TxnID{Node: n.ID(), Incarnation: 1, Seq: seq}, Attempt: 1, Primary: sorted[0]}
			if kind == command.KindPrepare {
				txn.Prepare = &command.Prepare{Protocol: command.Auto, Participants: sorted, Partitions: 16, Then: ops}
			} else {
				txn.Decision = command.DecideThen
			}
			_, err := n.txns.Transact(t.Context(), both[at], command.Append(nil, &command.Command{Kind: kind, Txn: &txn}))
			c.must(fmt.Sprint(kind), err)
		}
		put := func(key, value string) command.TxnOp {
			return command.TxnOp{Kind: command.OpPut, Key: []byte(key), Value: []byte(value), TTL: command.Millis(time.Hour.Milliseconds())}
		}
		pop := command.TxnOp{Kind: command.OpDeleteRange, Key: []byte("{t}"), Range: &command.Range{Limit: 2}}
		send(command.KindPrepare, 1, 0, pop, put("{t}4", large), put("{t}5", "new"), put("{t}8", "new"))
		send(command.KindPrepare, 1, 1, put("a", "new"))
		send(command.KindCommit, 1, 1)
		send(command.KindPrepare, 2, 0, put("{t}6", "never"), put("{t}7", "never"))
		delete(c.stored, "{t}1")
		delete(c.stored, "{t}2")
		c.stored["a"], c.stored["{t}4"], c.stored["{t}5"], c.stored["{t}8"] = "new", large, "new", "new"
		for i := range 32 {
			l := prefixList([]string{"", "{t}"}[i&1], []int{1, 100}[i>>1&1])
			l.Snapshot, l.Reverse, l.KeysOnly = true, i&4 != 0, i&8 != 0
			var stream listing.SnapshotStream
			if i&16 != 0 {
				l.Stream = &stream
			}
			c.check(c.nodes[i%3%2], l, nil)
			stream.Close()
		}
	})
}

// Each reader gets its own copy of what the holders write, after all readers of its turn have opened their views.
func TestSettledWritesStayWithinTheMemoryOfViews(t *testing.T) {
	tier.NoRace(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const readers, valueBytes = 48, 512 << 10
		c := newListedCluster(t, 1, 1, func(c *Config) { c.MemoryBytes = budget.MinBytes })
		n := c.nodes[0]
		both := []ring.PartitionID{n.Ring().Partition([]byte("a")), n.Ring().Partition([]byte("{t}"))}
		sorted := slices.Sorted(slices.Values(both))
		txn := command.Txn{ID: command.TxnID{Node: n.ID(), Incarnation: 1, Seq: 1}, Attempt: 1, Primary: sorted[0]}
		send := func(kind command.Kind, p ring.PartitionID) {
			_, err := n.txns.Transact(t.Context(), p, command.Append(nil, &command.Command{Kind: kind, Txn: &txn}))
			c.must(fmt.Sprint(kind), err)
		}
		for i, key := range []string{"a", "{t}"} {
			put := command.TxnOp{Kind: command.OpPut, Key: []byte(key), Value: make([]byte, valueBytes)}
			txn.Prepare = &command.Prepare{Protocol: command.Auto, Participants: sorted, Partitions: 16, Then: []command.TxnOp{put}}
			send(command.KindPrepare, both[i])
		}
		var (
			wg      sync.WaitGroup
			streams [readers]listing.SnapshotStream
			served  atomic.Int64
		)
		for i := range streams {
			defer streams[i].Close()
			wg.Go(func() {
				_, err := n.List(t.Context(), listing.List{Limit: 1, MaxBytes: 1, KeysOnly: true, Snapshot: true, Stream: &streams[i]})
				if err == nil {
					served.Add(1)
				} else if !errors.Is(err, router.ErrOverloaded) {
					t.Error(err)
				}
			})
		}
		time.Sleep(time.Second) // all wait for the decision
		txn.Prepare, txn.Decision = nil, command.DecideThen
		send(command.KindCommit, txn.Primary)
		wg.Wait()
		if fit := n.Memory().Views.Size() / (2 * valueBytes); served.Load() == 0 || served.Load() > fit+1 {
			t.Errorf("%d streams are open, and %d fit", served.Load(), fit)
		}
	})
}
