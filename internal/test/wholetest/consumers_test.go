//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// Workers with a prefix and the least permissions handle each entry once, while each node is killed in turn.
func TestGroupWithLeastPermissions(t *testing.T) {
	for _, replicas := range []int{1, 2, 5} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			securedScript(t, max(replicas, 3), replicas, func(w *world) {
				const journals = 12
				admin := w.nodes[0].admin
				token, err := admin.CreateToken(w.within(patience),
					api.TokenRequest{Name: "points", Read: []string{"shop/ledger/", "shop/points/"}, Write: []string{"shop/points/"}})
				w.must(err)
				var addrs []string
				for _, n := range w.nodes {
					addrs = append(addrs, n.http())
				}
				worker := w.newClient(w.desk, client.Config{Nodes: addrs, Token: token.Token}).WithPrefix("shop/")
				group := client.Group{Journals: "ledger/", Positions: "points/at/", Effects: []string{"points/"}}
				group.OnProblem = func(p client.JournalProblem) {
					if p.Kind != client.ProblemFailing {
						t.Errorf("%+v", p)
					}
				}
				count := func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
					tx.Add("points/"+e.Name, 1, client.AtLeast(e.Position.Number), client.AtMost(e.Position.Number))
					tx.Add("points/total", 1)
					return nil
				}
				other := client.Group{Journals: "orders/", Positions: "points/orders/"}
				if err := worker.Consume(w.within(patience), other, count); !errors.Is(err, client.ErrForbidden) {
					w.fail("journals that the token may not read: %v", err)
				}
				ctx, stop := context.WithCancel(w.t.Context())
				ended := make(chan error)
				for range 2 {
					go func() { ended <- worker.Consume(ctx, group, count) }()
				}
				for _, n := range w.nodes {
					cart := client.NewTxn(client.ExactlyOnce())
					for i := range journals {
						cart.Append(fmt.Sprintf("shop/ledger/{%d}", i), nil)
					}
					_, err := admin.Transact(w.within(patience), cart)
					w.must(err)
					w.pass(8 * time.Millisecond) // the workers are committing
					w.kill(n, false)
					w.pass(20 * time.Second)
					w.start(n)
					w.pass(10 * time.Second)
				}
				w.pass(time.Minute)
				total, err := worker.Get(w.within(patience), "points/total")
				if n, _ := total.Int(); err != nil || n != int64(journals*len(w.nodes)) {
					w.fail("%d of %d entries have taken effect: %v", n, journals*len(w.nodes), err)
				}
				stop()
				for range 2 {
					if err := <-ended; !errors.Is(err, context.Canceled) {
						w.fail("Consume returned %v", err)
					}
				}
			})
		})
	}
}
