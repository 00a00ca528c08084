package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
)

const (
	wallets = 10_000
	// plenty is the first value of each stock and wallet. No measurement uses it up.
	plenty = 1_000_000_000
)

// trade is a transaction that all clients repeat, on keys of its own. It changes stocks, which stand for accounts too.
type trade struct {
	name   string // in -rows, and in front of its keys
	what   string
	stocks int     // number of stocks
	by     []int64 // what it adds to each of len(by) random stocks
	order  bool    // it also takes 1 from a random wallet, and writes a new key

	noWallet bool // the order charges no wallet; draw does not support that
}

// The trades of the table shop.
var (
	spreadTransfer = trade{name: "spread", what: "transfer among 10,000 accounts", stocks: 10_000, by: []int64{-1, 1}}
	spreadOrder    = trade{name: "order", what: "order of 1 of 100,000 articles", stocks: 100_000, by: []int64{-1}, order: true}
	hotOrder       = trade{name: "hot", what: "order of one article", stocks: 1, by: []int64{-1}, order: true}
	fewTransfer    = trade{name: "few", what: "transfer among 20 accounts", stocks: 20, by: []int64{-1, 1}}
	cart           = trade{name: "cart", what: "cart with 3 of 100 articles", stocks: 100, by: []int64{-1, -1, -1}, order: true}
)

// The trades of Client.Txn.
var (
	txnOneKey  = trade{name: "txn-hot", what: "Txn on one key", stocks: 1, by: []int64{-1}}
	txnTwoKeys = trade{name: "txn-few", what: "Txn on 2 of 20 keys", stocks: 20, by: []int64{-1, -1}}
)

// The kinds of keys of a trade.
const (
	kindStock  = "stock"
	kindWallet = "wallet"
	kindOrder  = "order"
)

func (tr *trade) prefix(kind string) string { return tr.name + "/" + kind + "/" }

func (tr *trade) key(kind string, i int) string { return fmt.Sprint(tr.prefix(kind), i) }

func (tr *trade) wallets() int {
	if tr.order && !tr.noWallet {
		return wallets
	}
	return 0
}

// draw returns the operations of one transaction.
func (tr *trade) draw(w *worker) []api.TxnOp {
	add := func(key string, by int64) api.TxnOp {
		return api.TxnOp{Kind: api.OpAdd, Key: []byte(key), By: by, Min: new(int64(0))}
	}
	var ops []api.TxnOp
	for len(ops) < len(tr.by) {
		key := tr.key(kindStock, w.rand.IntN(tr.stocks))
		if !slices.ContainsFunc(ops, func(op api.TxnOp) bool { return string(op.Key) == key }) {
			ops = append(ops, add(key, tr.by[len(ops)]))
		}
	}
	if !tr.order {
		return ops
	}
	order := api.TxnOp{Kind: api.OpPut, Key: []byte(tr.key(kindOrder, w.rand.Int())), Value: []byte("1")}
	return append(ops, add(tr.key(kindWallet, w.rand.IntN(wallets)), -1), order)
}

// outcomes counts how requests have ended, also outside the measured time.
type outcomes struct{ committed, refused, unknown int }

func (o *outcomes) count(err error) {
	switch {
	case err == nil:
		o.committed++
	case errors.Is(err, api.ErrUnknownOutcome):
		o.unknown++
	default:
		o.refused++
	}
}

func (o *outcomes) add(other outcomes) {
	o.committed += other.committed
	o.refused += other.refused
	o.unknown += other.unknown
}

func (o *outcomes) percent(part int) float64 {
	return 100 * float64(part) / float64(o.committed+o.refused+o.unknown)
}

// totals are the sums of a trade's stocks and wallets, and the number of its orders.
type totals struct{ stocks, wallets, orders int64 }

// after returns the totals after n commits.
func (tr *trade) after(n int) totals {
	sum := totals{stocks: plenty * int64(tr.stocks), wallets: plenty * int64(tr.wallets())}
	for _, by := range tr.by {
		sum.stocks += int64(n) * by
	}
	if tr.wallets() > 0 {
		sum.wallets -= int64(n)
	}
	if tr.order {
		sum.orders = int64(n)
	}
	return sum
}

// check requires that found is the effect of all committed requests, and of some with unknown outcomes.
func (tr *trade) check(found totals, o outcomes) error {
	for n := o.committed; n <= o.committed+o.unknown; n++ {
		if found == tr.after(n) {
			return nil
		}
	}
	return fmt.Errorf("the totals are %+v, but the outcomes %+v give %+v", found, o, tr.after(o.committed))
}

// audit checks the totals of a trade in s. A request with an unknown outcome may commit while they are read, so then it tries again.
func (tr *trade) audit(ctx context.Context, s shop, o outcomes) error {
	patience := time.Now().Add(2 * api.DefaultTxnTimeout)
	for {
		found, err := s.totals(ctx, tr)
		if err == nil {
			err = tr.check(found, o)
		}
		if err == nil {
			say(fmt.Sprintf("%-6s  %s: the totals agree with %d commits and %d unknown outcomes", s.name(), tr.what, o.committed, o.unknown))
			return nil
		}
		if o.unknown == 0 || time.Now().After(patience) || !sleep(ctx, time.Second) {
			return fmt.Errorf("%s, %s: %w", s.name(), tr.what, err)
		}
	}
}
