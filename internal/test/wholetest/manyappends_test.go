//go:build unix

package wholetest

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// cartOf pays 1 to each seller, and appends the new balance to that seller's journal. tag returns the tag of a seller's keys.
func cartOf(sellers int, tag func(seller int) string, opts ...client.TxnOption) *client.Txn {
	cart := client.NewTxn(opts...)
	for seller := range sellers {
		balance := fmt.Sprint("acct/", tag(seller), seller)
		cart.Add(balance, 1).AppendJSON(fmt.Sprint("ledger/", tag(seller), seller), struct{}{}, client.Include("balance", balance))
	}
	return cart
}

// Six buyers want the same sellers at once, in all protocols. Entry N of each seller must have the balance N.
func TestCartHasAnEntryForEachSeller(t *testing.T) {
	const buyers = 6
	protocols := []api.TxnProtocol{api.ProtocolAuto, api.Protocol2PC, api.Protocol3PC}
	scriptWithPartitions(t, 3, func(w *world, c *client.Client) {
		for name, shop := range map[string]struct {
			sellers int
			tag     func(int) string
		}{
			"own": {60, func(seller int) string { return fmt.Sprintf("{%d}", seller) }},
			"one": {api.MaxTxnAppends, func(int) string { return "{shop}" }},
		} {
			c, ctx := c.WithPrefix(name+"/"), w.within(patience)
			var carts sync.WaitGroup
			for i := range buyers {
				carts.Go(func() {
					cart := cartOf(shop.sellers, shop.tag, client.Protocol(protocols[i%len(protocols)]), client.ExactlyOnce())
					for range api.MaxTxnRanges {
						cart.IfEmpty(client.Range{Prefix: "{shop}/bans/"})
					}
					if _, err := c.Transact(ctx, cart); err != nil {
						w.fail("a cart with %d sellers: %v", shop.sellers, err)
					}
				})
			}
			carts.Wait()
			entries := 0
			for it, err := range c.List(ctx, client.ListOptions{Prefix: "ledger/"}) {
				_, digits, isEntry := strings.Cut(strings.TrimPrefix(it.Key, "ledger/"), "/")
				want := strconv.Itoa(buyers)
				if isEntry {
					entries++
					want = `{"balance":` + strings.TrimLeft(digits, "0") + "}"
				}
				if err != nil || string(it.Value) != want {
					w.fail("%s is %s, want %s: %v", it.Key, it.Value, want, err)
				}
			}
			if entries != buyers*shop.sellers {
				w.fail("%d sellers have %d entries", shop.sellers, entries)
			}
		}
	})
}

// A random run has few carts, and faults may fail them all.
func TestCheckedWorkloadHasCarts(t *testing.T) {
	tier.Long(t)
	scriptWithPartitions(t, 3, func(w *world, c *client.Client) {
		w.load = w.startWorkload(workload.Journals)
		w.must(w.await(func() error {
			if w.Counts()[workload.CountCarts] == 0 {
				return errors.New("no cart with 60 sellers was acknowledged")
			}
			return nil
		}))
		w.load.Stop()
		w.load.ReadAll(true, c)
		w.load.Check()
	})
}
