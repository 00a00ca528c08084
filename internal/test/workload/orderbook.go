package workload

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/test/serial"
)

// order changes some stocks, takes 1 from a wallet, and sets its own key to 1. Stocks and wallets begin absent, which counts as 0.
type order struct {
	entry
	stocks []string
	by     int64 // is added to each stock: negative, except in a restock
	wallet string
	left   []int64 // of each stock, as the answer says; nil without one
}

func (o *order) String() string {
	return fmt.Sprintf("%s (%+d at %v, %s)", o.key, o.by, o.stocks, o.wallet)
}

func (o *order) cannotPay() bool { return strings.HasPrefix(o.wallet, emptyWallet) }

// orderBook is all orders of a sale. As in a ledger, the keys of the orders determine all other keys.
type orderBook struct {
	mu  sync.Mutex // guards all, and the outcome, end and left of each
	all []*order
}

// begin adds an order, whose outcome is unknown until end. The tag of its key may be empty.
func (b *orderBook) begin(stocks []string, by int64, wallet, tag string, now time.Duration) *order {
	b.mu.Lock()
	defer b.mu.Unlock()
	o := &order{stocks: stocks, by: by, wallet: wallet}
	o.entry = entry{key: fmt.Sprintf("%sorder/{%s}%d", salePrefix, tag, len(b.all)), outcome: serial.Unknown, began: now}
	b.all = append(b.all, o)
	return o
}

func (b *orderBook) end(o *order, outcome serial.Outcome, left []int64, now time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	o.outcome, o.end = outcome, now
	if outcome == serial.Committed {
		o.left = left
	}
}

// compare returns the first contradiction between the orders and the values that the keys had at some time between began and end.
func (b *orderBook) compare(values map[string][]byte, began, end time.Duration) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	sums, sales := map[string]int64{}, map[string][]*order{}
	for _, o := range b.all {
		happened, err := o.happened(values, began, end)
		if err != nil {
			return fmt.Errorf("%w: %v", err, o)
		}
		if happened && o.cannotPay() {
			return fmt.Errorf("an order has happened without payment: %v", o)
		}
		var times int64
		if happened {
			times = 1
		}
		sums[o.wallet] -= times
		for _, stock := range o.stocks {
			sums[stock] += times * o.by
			if happened {
				sales[stock] = append(sales[stock], o)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(sums)) {
		if got := cmp.Or(string(values[key]), "0"); got != strconv.FormatInt(sums[key], 10) {
			return fmt.Errorf("%s has %s, but its orders make %d", key, got, sums[key])
		}
	}
	for _, stock := range slices.Sorted(maps.Keys(sales)) {
		if err := checkAnswers(stock, sales[stock], sums[stock]); err != nil {
			return err
		}
	}
	return nil
}

// checkAnswers checks what the orders that have happened were told about a stock, which has gone from 0 to last. In a serial history each
// order finds the level that another has left. So if two buyers are told that 4 of 5 are left, a restock must have come between them. An
// order without an answer can explain one such gap.
func checkAnswers(stock string, orders []*order, last int64) error {
	surplus := map[int64]int{0: 1} // how much more often a level was reached than found
	surplus[last]--
	lowest, gaps := last, 0
	for _, o := range orders {
		if o.left == nil {
			gaps--
			continue
		}
		left := o.left[slices.Index(o.stocks, stock)]
		lowest = min(lowest, left)
		surplus[left]++
		surplus[left-o.by]--
	}
	for _, n := range surplus {
		gaps += max(n, 0)
	}
	switch {
	case lowest < 0:
		return fmt.Errorf("%s was oversold, to %d", stock, lowest)
	case gaps > 0:
		return fmt.Errorf("the answers about %s fit no serial history: its levels were reached more often than found by %v", stock, surplus)
	}
	return nil
}
