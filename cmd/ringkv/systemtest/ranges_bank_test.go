package systemtest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

// The bank of TestRanges. Its accounts have no tag, so they lie in many partitions. Some of them are closed at any time.
const (
	snapshotAccounts = 40
	snapshotTotal    = 1_000_000
)

func anyAccount() string { return account(rand.IntN(snapshotAccounts)) }

// runBank opens, closes and pays accounts, and meanwhile sums them.
func (l *rangeLoad) runBank() {
	if _, err := l.transact(client.NewTxn(client.ExactlyOnce()).Add(account(0), snapshotTotal)); err != nil {
		return
	}
	var tellers sync.WaitGroup
	defer tellers.Wait()
	for range 3 {
		tellers.Go(func() {
			for !l.stop.Load() {
				l.moveMoney(anyAccount(), anyAccount())
			}
		})
	}
	for !l.stop.Load() {
		l.sumAccounts()
	}
}

// moveMoney pays half of an account into another, which it opens if need be; or it pays all, and closes the account. Any outcome
// keeps the total.
func (l *rangeLoad) moveMoney(from, to string) {
	ctx, cancel := context.WithTimeout(l.t.Context(), fleet.Patience)
	defer cancel()
	moved := false
	err := l.c.Txn(ctx, func(tx *client.Tx) error {
		value, err := tx.Get(ctx, from)
		if moved = value != nil && from != to; !moved {
			return err
		}
		amount, err := strconv.ParseInt(string(value), 10, 64)
		if rand.IntN(2) == 0 {
			tx.Delete(from)
		} else {
			amount /= 2
			tx.Add(from, -amount)
		}
		tx.Add(to, amount)
		return err
	})
	switch {
	case err == nil && moved:
		l.payments.Add(1)
	case err != nil && !isTransient(err) && !errors.Is(err, client.ErrUnknownOutcome):
		l.t.Error(err)
		l.stop.Store(true)
	}
}

// sumAccounts checks the total of one snapshot page.
func (l *rangeLoad) sumAccounts() {
	_ = l.untilDecided(func(ctx context.Context) error { // an error fails the test
		var total int64
		for item, err := range l.c.List(ctx, client.ListOptions{Prefix: "bank/", Snapshot: true}) {
			if err != nil {
				return err
			}
			amount, err := item.Int()
			if err != nil {
				return err
			}
			total += amount
		}
		if total != snapshotTotal {
			return fmt.Errorf("%w: a snapshot has %d in all accounts, not %d", errWrongTotal, total, snapshotTotal)
		}
		l.pages.Add(1)
		return nil
	})
}
