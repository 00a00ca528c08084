package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// pair is two nodes with eight partitions.
func pair(t *testing.T, changes ...func(*Config)) []*Node {
	t.Helper()
	return newTestCluster(t, 2, append(changes, func(c *Config) { c.Partitions = 8 })...).nodes
}

func TestAskTxn(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t, func(c *Config) {
			name := c.Name
			c.OnTxn = func(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
				if len(body) == 0 {
					return nil, errors.New("empty")
				}
				return fmt.Appendf(nil, "%s from %d to %s", body, from, name), nil
			}
		})
		for i, n := range nodes {
			if n.ID() != ring.NodeID(i+1) || n.ClusterID() != nodes[0].ClusterID() || n.Ring() == nil {
				t.Fatalf("node %d: number %d, cluster %q", i, n.ID(), n.ClusterID())
			}
			for to := range ring.NodeID(2) {
				b, err := n.txns.AskTxn(t.Context(), to+1, []byte("hello"))
				if want := fmt.Sprintf("hello from %d to n%d", n.ID(), to+1); err != nil || string(b) != want {
					t.Errorf("%q, %v; want %q", b, err, want)
				}
				if _, err := n.txns.AskTxn(t.Context(), to+1, nil); err == nil || !strings.Contains(err.Error(), "empty") {
					t.Errorf("an error of the other side: %v", err)
				}
			}
		}
		if _, err := nodes[0].txns.AskTxn(t.Context(), 9, []byte("hello")); !errors.Is(err, router.ErrUnavailable) {
			t.Errorf("a node that does not exist: %v", err)
		}
	})
}

func TestReadKeysAndStates(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		version := put(t, nodes[0], "k", "v").Version
		for _, n := range nodes {
			p := n.Ring().Partition([]byte("k"))
			set, err := n.txns.ReadKeys(t.Context(), p, [][]byte{[]byte("k"), []byte("absent")}, [][]byte{[]byte("lock")})
			if err != nil || len(set.Items) != 2 || len(set.FencingTokens) != 1 {
				t.Fatalf("%+v, %v", set, err)
			}
			if it := set.Items[0]; it.Version != version || string(it.Value) != "v" || set.Items[1].Version != 0 || set.Revision < version {
				t.Errorf("%+v", set)
			}
			st, err := n.txns.TxnState(t.Context(), p, command.TxnID{Node: 1, Incarnation: 1, Seq: 1})
			if err != nil || st.State != command.TxnAbsent {
				t.Errorf("an unknown transaction: %+v, %v", st, err)
			}
			if answer, err := n.txns.StoredAnswer(t.Context(), p, &command.IdempotencyKey{}); err != nil || answer != nil {
				t.Errorf("an unknown token: %x, %v", answer, err)
			}
		}
		// What is no command of the protocol must not get a way on which it is repeated.
		cmd := command.Append(nil, &command.Command{Kind: command.KindPut, Key: []byte("k"), Value: []byte("w")})
		if _, err := nodes[0].txns.Transact(t.Context(), nodes[0].Ring().Partition([]byte("k")), cmd); err == nil {
			t.Error("a put was taken for a transaction")
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		abort := command.Append(nil, &command.Command{Kind: command.KindAbort, Txn: &command.Txn{ID: command.TxnID{Node: 1, Seq: 1}, Attempt: 1}})
		if _, err := nodes[0].txns.Transact(ctx, 0, abort); !errors.Is(err, router.ErrUnavailable) || errors.Is(err, router.ErrUnknownOutcome) {
			t.Errorf("what was never sent: %v", err)
		}
	})
}

// TestReadKeysOfTooMuch: it is refused by the leader itself and over the stream, which must bear it.
func TestReadKeysOfTooMuch(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		var keys [][]byte
		for i := range 9 {
			key := fmt.Sprintf("{one}/%d", i)
			put(t, nodes[0], key, strings.Repeat("v", 1<<20))
			keys = append(keys, []byte(key))
		}
		for i, n := range nodes {
			p := n.Ring().Partition(keys[0])
			if set, err := n.txns.ReadKeys(t.Context(), p, keys[:8], nil); err != nil || len(set.Items) != 8 {
				t.Errorf("8 MiB from node %d: %d items, %v", i, len(set.Items), err)
			}
			if _, err := n.txns.ReadKeys(t.Context(), p, keys, nil); !errors.Is(err, engine.ErrTooLarge) || errors.Is(err, router.ErrUnavailable) {
				t.Errorf("9 MiB from node %d: %v", i, err)
			}
		}
	})
}

// begin waits for the end of a first attempt.
func begin(n *Node, p ring.PartitionID, cmd []byte, within time.Duration) (res command.Result, err error) {
	ended := make(chan struct{})
	n.txns.BeginTransact(p, cmd, time.Now().Add(within), func(r command.Result, e error) {
		res, err = r, e
		close(ended)
	})
	<-ended
	return res, err
}

// TestBeginTransact: a first attempt reaches the leader, here or elsewhere, and says when it certainly had no effect.
func TestBeginTransact(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		abort := func(seq uint64) []byte {
			return command.Append(nil, &command.Command{
				Kind: command.KindAbort, Txn: &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1, Seq: seq}, Attempt: 1, Final: true},
			})
		}
		const within = time.Minute
		for i, n := range nodes {
			for p := range ring.PartitionID(n.Ring().Partitions()) {
				cmd := abort(uint64(i + 1))
				var res command.Result
				err := router.ErrUnavailable
				for ; errors.Is(err, router.ErrUnavailable); time.Sleep(time.Millisecond) { // who leads may not have come round yet
					res, err = begin(n, p, slices.Clone(cmd), within)
				}
				if err != nil || res.Txn == nil || res.Txn.Kind != command.ReplyAck || !res.Txn.Sealed {
					t.Fatalf("node %d, partition %d: %+v, %v", i+1, p, res.Txn, err)
				}
			}
			put := command.Append(nil, &command.Command{Kind: command.KindPut, Key: []byte("k"), Value: []byte("w")})
			for p := range ring.PartitionID(n.Ring().Partitions()) {
				if _, err := begin(n, p, slices.Clone(put), within); err == nil {
					t.Errorf("node %d, partition %d: a put was taken for a transaction", i+1, p)
				}
				if _, err := begin(n, p, abort(9), 0); !errors.Is(err, router.ErrUnavailable) {
					t.Errorf("node %d, partition %d: what was never sent: %v", i+1, p, err)
				}
			}
		}
	})
}

func TestIncarnationsAreSwept(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		for _, n := range nodes {
			if _, err := n.Incarnation().Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		leaders := 0
		for _, n := range nodes {
			if n.LeadsMeta() {
				leaders++
			}
		}
		if leaders != 1 {
			t.Errorf("%d nodes lead the metadata group", leaders)
		}
		err := nodes[1].SetForgotten(t.Context(), 2, 2)
		if !errors.Is(err, meta.ErrAlive) {
			t.Errorf("a live incarnation was swept: %v", err)
		}
		if err := nodes[1].SetForgotten(t.Context(), 2, 1); err != nil {
			t.Fatal(err)
		}
		want := []membership.Incarnations{{Node: 1, Live: 1, ForgottenBelow: 1}, {Node: 2, Live: 1, ForgottenBelow: 1}}
		eventually(t, func() error {
			ins, err := nodes[0].Incarnations()
			if err == nil && !slices.Equal(ins, want) {
				err = fmt.Errorf("incarnations %+v", ins)
			}
			return err
		})
	})
}
