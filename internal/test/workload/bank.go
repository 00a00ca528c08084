package workload

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/txn/serial"
)

const (
	hotAccounts    = 6
	openingBalance = 100
	transfersKey   = "bank/transfers"
)

// bank checks that transfers keep the total, overdraw no account, and happen once: each also counts itself.
type bank struct {
	*run
	committed atomic.Int64 // transfers that were acknowledged
	possible  atomic.Int64 // transfers that have begun and were not reported as failed
}

func newBank(r *run) *bank { return &bank{run: r} }

// bankKeys returns the accounts, and the counter at the end.
func bankKeys() (keys []string) {
	for i := range hotAccounts {
		keys = append(keys, fmt.Sprint("bank/", i))
	}
	return append(keys, transfersKey)
}

func (b *bank) setUp(ctx context.Context, c *worker) error {
	txn := client.NewTxn().IfAbsent(transfersKey).Put(transfersKey, []byte("0"))
	for _, key := range bankKeys()[:hotAccounts] {
		txn.Put(key, []byte(strconv.Itoa(openingBalance)))
	}
	_, err := c.Transact(ctx, txn.Else())
	return err
}

func (b *bank) step(ctx context.Context, c *worker) {
	if c.rng.IntN(3) == 0 {
		_ = b.readAll(ctx, c)
		return
	}
	b.transfer(c, "transfer", func(from, to string, amount int64) error {
		_, err := c.Transact(ctx, client.NewTxn(AnyProtocol(c.rng)...).Add(from, -amount, client.AtLeast(0)).Add(to, amount).Add(transfersKey, 1))
		return err
	})
}

// transfer draws a transfer, has send make it, and counts it by its outcome.
func (b *bank) transfer(c *worker, kind string, send func(from, to string, amount int64) error) {
	keys, two, amount := bankKeys(), c.rng.Perm(hotAccounts), 1+c.rng.Int64N(openingBalance)
	from, to, began := keys[two[0]], keys[two[1]], b.Now()
	b.possible.Add(1)
	err := send(from, to, amount)
	b.request(c, kind, began, err, "%d from %s to %s", amount, from, to)
	switch outcomeOf(err) {
	case serial.Committed:
		b.committed.Add(1)
	case serial.Aborted:
		b.possible.Add(-1)
	}
}

func (b *bank) readAll(ctx context.Context, c *worker) error {
	began, least := b.Now(), b.committed.Load()
	results, err := getAll(ctx, c, bankKeys())
	values := map[string][]byte{}
	for _, r := range results {
		values[r.Key] = r.Value
	}
	b.request(c, "audit", began, err, "%s", values)
	if err == nil {
		b.audit(values, least)
	}
	return err
}

func (b *bank) audit(values map[string][]byte, leastTransfers int64) {
	var numbers []int64
	var total int64
	for _, key := range bankKeys() {
		n, err := strconv.ParseInt(string(values[key]), 10, 64)
		if err != nil || n < 0 {
			b.Fail("%s is %q", key, values[key])
		}
		numbers, total = append(numbers, n), total+n
	}
	transfers := numbers[hotAccounts]
	if total -= transfers; total != hotAccounts*openingBalance {
		b.Fail("the accounts %v have %d, want %d", numbers[:hotAccounts], total, hotAccounts*openingBalance)
	}
	if most := b.possible.Load(); transfers < leastTransfers || transfers > most {
		b.Fail("the bank counts %d transfers, want %d to %d", transfers, leastTransfers, most)
	}
}

func (b *bank) sawSnapshot(values map[string][]byte, _, _ time.Duration) { b.audit(values, 0) }

func (b *bank) check() {}
