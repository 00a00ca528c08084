package service_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

func TestStatusOfAFutureIDWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		coordinator, other := g.start(1, 1), g.start(2, 1)
		defer coordinator.Close()
		defer other.Close()
		id := txn.FormatID(command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, 0, clusterID)
		for _, s := range []*service.Service{coordinator, other} {
			if st, err := s.TxnStatus(t.Context(), id); !errors.Is(err, txn.ErrNotFound) {
				t.Errorf("status %v, %v", st, err)
			}
		}
		if len(g.applied) > 0 {
			t.Errorf("applied %v", g.applied)
		}
	})
}

// Every token can read the cluster's id, and the numbers in the ID of its own transaction.
func TestIDsCannotBeGuessed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its goroutines
		host := memnet.New(1, 100*time.Microsecond).Host(netip.MustParseAddr("127.0.0.1"))
		n, err := wholenode.Start(cluster.Config{
			Name: "n1", DataDir: t.TempDir(), HTTP: "127.0.0.1:1", Peer: "127.0.0.1:0", Gossip: "127.0.0.1:0", Partitions: 1,
			Network: host,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		s := n.Txns
		var o *txn.Outcome
		newGroups(t).eventually("no transaction commits at the newest level", func() bool {
			newest := n.Level() == feature.Newest
			o, err = s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put("k", "v")}})
			return err == nil && newest
		})
		if st, err := s.TxnStatus(t.Context(), o.ID); err != nil || st != txn.StatusCommitted {
			t.Fatalf("status of the real ID: %v, %v", st, err)
		}
		given, _, err := txn.IDKeys{Cluster: n.ClusterID(), Private: n.TxnKey()}.Parse(o.ID)
		if err != nil {
			t.Fatal(err)
		}
		for name, guess := range map[string]command.TxnID{
			"the same numbers":     given,
			"the first number":     {Node: given.Node, Incarnation: given.Incarnation, Seq: 1},
			"number 0":             {Node: given.Node, Incarnation: given.Incarnation},
			"a future incarnation": {Node: given.Node, Incarnation: given.Incarnation + 1, Seq: 1},
			"no such node":         {Node: 9, Incarnation: 1, Seq: 1},
		} {
			if st, err := s.TxnStatus(t.Context(), txn.FormatID(guess, 0, n.ClusterID())); !errors.Is(err, txn.ErrNotFound) {
				t.Errorf("%s: status %v, %v", name, st, err)
			}
		}
	})
}

// The groups may store the outcomes of transactions whose IDs are keyed with the cluster's id. Those IDs stay valid beside a private key.
func TestIDsWithoutPrivateKeyStayValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		var (
			s   *service.Service
			ids []string
		)
		for i, key := range []string{"", "private"} {
			s = service.New(service.Config{Groups: g, Identify: func(context.Context, uint32) (service.Identity, error) {
				return service.Identity{Node: 1, Incarnation: uint32(i + 1), ClusterID: clusterID, PrivateKey: key, Ring: g.ring}, nil
			}})
			defer s.Close()
			o, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put("k", "v")}})
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, o.ID)
		}
		before, _, err := txn.IDKeys{Cluster: clusterID}.Parse(ids[0])
		if err != nil {
			t.Fatalf("the first ID is not keyed with the cluster's id: %v", err)
		}
		if _, _, err := (txn.IDKeys{Cluster: clusterID}).Parse(ids[1]); err == nil {
			t.Error("the second ID follows from the cluster's id")
		}
		g.eventually("the first record is not removed", func() bool { return g.forgotten([]string{"k"}, before) })
		for _, id := range ids {
			if st, err := s.TxnStatus(t.Context(), id); err != nil || st != txn.StatusCommitted {
				t.Errorf("status of %s: %v, %v", id, st, err)
			}
		}
	})
}
