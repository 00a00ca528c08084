package demo

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
)

// shop is a flash sale of one article. Each transaction takes one piece from the stock and writes an order, so all of them change
// the same key. The sale ends early when the article is sold out.
//
// The order's own key makes its transaction idempotent, instead of an idempotency key. That would be one more group in every
// transaction, and orders would wait for each other's locks on the stock.
type shop struct {
	prefix string
	pieces int64 // in stock at the start
}

// piecesPerSize is the number of pieces for each unit of Config.Size.
const piecesPerSize = 1000

// orders are the orders of a worker.
type orders struct {
	sent    int                 // their number
	aborted map[string]struct{} // keys of those that must not exist
	unknown map[string]struct{} // keys of those with an unknown outcome
}

func newShop(prefix string, size int) *shop {
	return &shop{prefix: prefix, pieces: int64(size) * piecesPerSize}
}

func (s *shop) stock() string { return s.prefix + "stock" }

func (s *shop) order(worker, n int) string { return fmt.Sprintf("%sorder/%d-%d", s.prefix, worker, n) }

func (s *shop) initial() map[string][]byte { return map[string][]byte{s.stock(): number(s.pieces)} }

// step sells one piece to a new buyer.
func (s *shop) step(ctx context.Context, w *worker) error {
	if w.state == nil {
		w.state = &orders{aborted: make(map[string]struct{}), unknown: make(map[string]struct{})}
	}
	mine := w.state.(*orders)
	key := s.order(w.number, mine.sent)
	mine.sent++
	err := s.buy(ctx, w, key)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, client.ErrUnknownOutcome):
		mine.unknown[key] = struct{}{}
		return err
	case errors.Is(err, errRefused):
		w.run.stop.Store(true) // sold out
	}
	mine.aborted[key] = struct{}{}
	return err
}

// buy sells one piece for the order key. If the outcome is unknown, it sends the transaction again, which fails if the order exists.
func (s *shop) buy(ctx context.Context, w *worker, key string) error {
	order := client.NewTxn(w.run.cfg.Options...).IfAbsent(key).Add(s.stock(), -1, client.AtLeast(0)).Put(key, []byte("1 piece"))
	first := w.transact(ctx, order)
	if !errors.Is(first, client.ErrUnknownOutcome) {
		return first
	}
	for {
		err := w.transact(ctx, order)
		var refused *client.TxnFailedError
		switch {
		case errors.As(err, &refused) && len(refused.Failed) > 0 && string(refused.Failed[0].Key) == key:
			w.run.tally.replayed.Add(1)
			return nil
		case err == nil, errors.Is(err, errRefused):
			return err
		}
		if !routine.Sleep(ctx, failurePause) {
			return first // any other error says nothing about the first attempt
		}
	}
}

func (s *shop) check(data snapshot, workers []*worker) []Check {
	found := data.count(s.prefix + "order/")
	left, err := data.number(s.stock())
	sold := s.pieces - left
	stock := Check{Name: "stock", Kept: err == nil && left >= 0 && sold == int64(found)}
	stock.Detail = fmt.Sprintf("%d pieces at the start, %d left, %d orders", s.pieces, left, found)
	if err != nil {
		stock.Detail = err.Error()
	}
	var wrong []string
	for _, w := range workers {
		if mine, ok := w.state.(*orders); ok {
			wrong = append(wrong, s.mismatches(data, w.number, mine)...)
		}
	}
	return []Check{
		stock,
		newCheck("orders", "every confirmed order exists, and no aborted one", wrong),
		checkCommits("orders", sold, workers),
	}
}

// mismatches returns the orders of a worker that contradict the outcome that it saw.
func (s *shop) mismatches(data snapshot, worker int, mine *orders) []string {
	var wrong []string
	for n := range mine.sent {
		key := s.order(worker, n)
		_, exists := data[key]
		_, aborted := mine.aborted[key]
		_, unknown := mine.unknown[key]
		switch {
		case exists && aborted:
			wrong = append(wrong, key+" was aborted but exists")
		case !exists && !aborted && !unknown:
			wrong = append(wrong, key+" was confirmed but is missing")
		}
	}
	return wrong
}
