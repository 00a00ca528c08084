package workload

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/serial"
)

// A restock of 2 and a sale of 1 have happened. The cases describe a third order, and the keys after it.
func TestOrderBook(t *testing.T) {
	for name, c := range map[string]struct {
		outcome     serial.Outcome
		by          int64
		wallet      string
		left        []int64
		exists      bool
		stock, paid int
		want        string
	}{
		"acknowledged":            {serial.Committed, -1, "w", []int64{0}, true, 0, 1, "<nil>"},
		"unknown, and done":       {serial.Unknown, -1, "w", nil, true, 0, 1, "<nil>"},
		"unknown, and not done":   {serial.Unknown, -1, "w", nil, false, 1, 0, "<nil>"},
		"aborted":                 {serial.Aborted, -1, "w", nil, false, 1, 0, "<nil>"},
		"lost":                    {serial.Committed, -1, "w", []int64{0}, false, 1, 0, "is missing"},
		"doubled":                 {serial.Committed, 4, "w", []int64{9}, true, 9, 2, "stock has 9, but its orders make 5"},
		"aborted, and done":       {serial.Aborted, -1, "w", nil, true, 0, 1, "reported as failed"},
		"only the stock is taken": {serial.Unknown, -1, "w", nil, false, 0, 0, "stock has 0, but its orders make 1"},
		"only the money is taken": {serial.Aborted, -1, "w", nil, false, 1, 1, "w has -1, but its orders make 0"},
		"oversold":                {serial.Unknown, -2, "w", nil, true, -1, 1, "oversold"},
		"oversold before":         {serial.Committed, -1, "w", []int64{-1}, true, 0, 1, "oversold"},
		"from the empty wallet":   {serial.Committed, -1, emptyWallet, []int64{0}, true, 0, 1, "without payment"},
		"another buyer's answer":  {serial.Committed, -1, "w", []int64{1}, true, 0, 1, "no serial history"},
	} {
		var b orderBook
		stocks := []string{"stock"}
		values := map[string][]byte{"stock": fmt.Append(nil, c.stock), "other": []byte("-2"), c.wallet: fmt.Append(nil, -c.paid)}
		for by, left := range map[int64]int64{2: 2, -1: 1} {
			o := b.begin(stocks, by, "other", "", 1)
			b.end(o, serial.Committed, []int64{left}, 2)
			values[o.key] = []byte("1")
		}
		o := b.begin(stocks, c.by, c.wallet, "", 1)
		b.end(o, c.outcome, c.left, 2)
		if c.exists {
			values[o.key] = []byte("1")
		}
		if err := b.compare(values, 3, 3); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %s", name, err, c.want)
		}
	}
}
