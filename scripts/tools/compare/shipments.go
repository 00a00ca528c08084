package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
)

// The tables about totals use shipments, which are JSON documents of about 257 bytes.
const (
	shipments      = 1_000_000
	shipmentPrefix = "ship/"
	customers      = 200_000
	depots         = 20
)

var (
	carriers       = []string{"dhl", "ups", "gls", "dpd", "fedex", "tnt", "hermes", "postnl", "bpost", "colissimo", "correos", "inpost"}
	shipmentStates = []string{"created", "in_transit", "delivered", "returned", "lost"}
)

func shipmentKey(prefix string, i int) string { return fmt.Sprintf("%s%07d", prefix, i) }

func customerName(i int) string { return fmt.Sprintf("c%06d", i) }

// shipmentValue depends only on i, so that all stores get the same shipments.
func shipmentValue(i int) []byte {
	const format = `{"id":%d,"customer":%q,"carrier":%q,"state":%q,"depot":"d%02d","created":%q,"price":%d.%02d,"weight":%d,` +
		`"to":{"street":"%d Harbour Road %x","zip":"%05d","city":"Town %d"},"tracking":"%016x%08x"}`
	r := rand.New(rand.NewPCG(uint64(i), 1))
	created := time.Date(2025, 1, 1, 0, i, r.IntN(60), 0, time.UTC).Format(time.RFC3339)
	return fmt.Appendf(nil, format,
		i, customerName(r.IntN(customers)), carriers[r.IntN(len(carriers))], shipmentStates[r.IntN(len(shipmentStates))], r.IntN(depots),
		created, 1+r.IntN(499), r.IntN(100), r.IntN(30_000),
		r.IntN(200), r.IntN(1<<20), r.IntN(100_000), r.IntN(900), r.Uint64(), r.Uint32())
}

// storeShipments imports all shipments below a prefix. Each indexed member gets an index, such as by-depot.
func (s ringkvShop) storeShipments(ctx context.Context, prefix string, indexed ...string) error {
	var indexes []api.Index
	for _, member := range indexed {
		indexes = append(indexes, api.Index{Name: "by-" + member, Prefix: prefix, Fields: []api.IndexField{{Field: "/" + member}}})
	}
	return s.storeRecords(ctx, indexes, shipments, func(i int) client.Item {
		return client.Item{Key: shipmentKey(prefix, i), Value: shipmentValue(i)}
	})
}

// storeRecords creates indexes, and imports n records. It returns when the background work has ended, and the page cache has the data.
func (s ringkvShop) storeRecords(ctx context.Context, indexes []api.Index, n int, record func(i int) client.Item) error {
	err := s.withClient(func(c *client.Client) error {
		for _, x := range indexes {
			if err := c.CreateIndex(ctx, x); err != nil {
				return err
			}
		}
		_, err := importRecords(ctx, c, n, record)
		return err
	})
	if err != nil {
		return err
	}
	for _, n := range s.nodes {
		sizetest.AwaitQuiet(n.process.Process.Pid, 2*time.Second)
		err = cmp.Or(err, n.cacheTables())
	}
	return err
}

// importRecords imports n records, and returns how many it has written.
func importRecords(ctx context.Context, c *client.Client, n int, record func(i int) client.Item) (int, error) {
	done, err := c.Import(ctx, func(yield func(client.Item, error) bool) {
		for i := range n {
			if !yield(record(i), nil) {
				return
			}
		}
	}, client.ImportOptions{})
	return done.Written, err
}
