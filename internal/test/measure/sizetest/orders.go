package sizetest

import (
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api"
)

// The measurements of indexes share their orders. scripts/tools/compare/sales.sql has the same sellers, times and indexes for PostgreSQL.
const (
	OrderSellers = 1000   // is the number of sellers, who get the orders in turn
	OrderState   = "paid" // is the state of every OrderValue
)

// OrderIndexes returns three indexes of the orders below a prefix.
func OrderIndexes(prefix string) []api.Index {
	seller, state := api.IndexField{Field: "/seller"}, api.IndexField{Field: "/state"}
	return []api.Index{
		{Name: "by-seller", Prefix: prefix, Fields: []api.IndexField{seller, state, {Field: "/created", Type: "time"}}},
		{Name: "by-customer", Prefix: prefix, Fields: []api.IndexField{{Field: "/customer"}, {Field: "/total", Type: "number"}}},
		{Name: "by-due", Prefix: prefix, Fields: []api.IndexField{state, {Field: "/due", Type: "time"}}},
	}
}

// OrderSeller returns the seller of order i.
func OrderSeller(i int) string { return fmt.Sprint("s", i%OrderSellers) }

// OrderCreated returns the time of order i.
func OrderCreated(i int) time.Time { return time.Date(2027, 1, 1, 0, 0, i, 0, time.UTC) }

// OrderValue returns a record of about 250 bytes. Another delay moves one of its three entries.
func OrderValue(i int, delay time.Duration) []byte {
	const format = `{"number":"DE%010d","seller":%q,"customer":"c%d","state":%q,"total":%d.%02d,"created":%q,"due":%q,` +
		`"items":[{"article":"a%d","count":1},{"article":"a%d","count":2}],"note":"%x"}`
	created, random := OrderCreated(i), Scatter(i)
	return fmt.Appendf(nil, format, i, OrderSeller(i), random%100_000, OrderState, random%500, random%100, created.Format(time.RFC3339),
		created.Add(48*time.Hour+delay).Format(time.RFC3339), random%9973, random%7919, random>>40)
}
