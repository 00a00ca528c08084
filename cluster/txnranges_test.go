package cluster

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// A prepared range may be deleted as far as its client knows. So GETs and listings of both nodes wait for it (T4).
func TestReadersWaitForAnExclusiveRange(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		for _, key := range []string{"{t}1", "{t}2", "{t}3"} {
			put(t, nodes[0], key, "v")
		}
		n, p := nodes[0], nodes[0].Ring().Partition([]byte("{t}"))
		c := command.Txn{ID: command.TxnID{Node: n.ID(), Incarnation: 1, Seq: 1}, Attempt: 1, Primary: p}
		pop := prepared{t, n, p, c}
		c.Prepare = &command.Prepare{
			Protocol: command.Auto, Participants: []ring.PartitionID{p}, Partitions: 8,
			Then: []command.TxnOp{{Kind: command.OpDeleteRange, Key: []byte("{t}"), Range: &command.Range{Limit: 2}}},
		}
		if reply := pop.send(command.KindPrepare, c); reply.Kind != command.ReplyYes {
			t.Fatalf("prepare: %+v", reply)
		}
		done := make(chan struct{})
		start := func(read func()) {
			go func() {
				read()
				done <- struct{}{}
			}()
		}
		for _, n := range nodes {
			start(func() {
				if _, err := n.Get(t.Context(), []byte("{t}2"), false); !errors.Is(err, engine.ErrNotFound) {
					t.Errorf("get: %v", err)
				}
			})
			start(func() {
				if page, err := n.List(t.Context(), listing.List{Limit: 9, MaxBytes: 1 << 20}); err != nil || len(page.Items) != 1 {
					t.Errorf("listed %d keys: %v", len(page.Items), err)
				}
			})
		}
		waiting(t, nodes, 4)
		pop.commit()
		for range 4 {
			<-done
		}
	})
}
