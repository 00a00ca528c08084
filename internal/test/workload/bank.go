package workload

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/serial"
)

// BankPrefix begins the keys of the accounts.
const BankPrefix = "bank/"

const (
	hotAccounts    = 6 // the first ones. At least a quarter of the transfers are among them
	openingBalance = 100
	counterKey     = "bank/transfers" // counts the transfers among the hot accounts, so that an audit shows whether it is current
)

// bank checks that transfers keep the total, overdraw no account, and happen exactly once.
type bank struct {
	*run
	keys   []string // the accounts, and the counter at the end
	ledger ledger

	committed atomic.Int64 // counted transfers that were acknowledged
	possible  atomic.Int64 // counted transfers that have begun and were not reported as failed
}

func newBank(r *run) *bank {
	b := &bank{run: r}
	for i := range r.Accounts {
		b.keys = append(b.keys, fmt.Sprint(BankPrefix, i))
	}
	b.keys = append(b.keys, counterKey)
	return b
}

func (b *bank) accounts() []string { return b.keys[:b.Accounts] }

// setUp has conditions, because an attempt of unknown outcome may take effect after the first transfers.
func (b *bank) setUp(ctx context.Context, c *worker) error {
	for keys := range slices.Chunk(b.accounts(), 250) {
		txn := client.NewTxn().IfAbsent(keys[0]).Add(counterKey, 0)
		for _, key := range keys {
			txn.Put(key, []byte(strconv.Itoa(openingBalance)))
		}
		if _, err := c.Transact(ctx, txn.Else()); err != nil {
			return err
		}
	}
	return nil
}

func (b *bank) step(ctx context.Context, c *worker) {
	switch {
	case c.drawVolley():
		b.volley(ctx, c)
	case c.rng.IntN(3+b.Accounts/100) == 0: // less often in a large bank, where an audit holds up many transfers
		_, _ = b.audit(ctx, c)
	case c.rng.IntN(4) == 0:
		b.transfer(c, "interactive transfer", func(t *transfer) error {
			return c.Txn(ctx, func(tx *client.Tx) error { return b.readAndWrite(ctx, tx, t) })
		})
	default:
		b.transfer(c, "transfer", func(t *transfer) error { return b.add(ctx, c, t) })
	}
}

// volley makes several transfers from one account together. The amounts are small, so that an account can mostly pay for all.
func (b *bank) volley(ctx context.Context, c *worker) {
	const transfers = 5
	among, from := b.drawPayer(c)
	b.together(c, transfers, func(c *worker, _ int) {
		b.transferFrom(c, "transfer of a volley", among, from, openingBalance/transfers, func(t *transfer) error { return b.add(ctx, c, t) })
	})
}

func (b *bank) transferAndAudit(ctx context.Context, c *worker) (err error) {
	for range 10 { // a transfer may overdraw its account
		b.transfer(c, "transfer", func(t *transfer) error {
			err = b.add(ctx, c, t)
			return err
		})
		if err == nil {
			_, err = b.audit(ctx, c)
			break
		}
	}
	return err
}

// add makes a transfer in one request.
func (b *bank) add(ctx context.Context, c *worker, t *transfer) error {
	once := c.rng.IntN(3) == 0
	txn := client.NewTxn(drawProtocol(c.rng, once)...).Add(t.from, -t.amount, client.AtLeast(0)).Add(t.to, t.amount)
	for _, key := range t.counters {
		txn.Add(key, 1)
	}
	_, err := c.Transact(ctx, txn)
	return err
}

func (b *bank) readAndWrite(ctx context.Context, tx *client.Tx, t *transfer) error {
	values, err := tx.GetAll(ctx, t.from, t.to)
	if err != nil {
		return err
	}
	from, to := b.number(t.from, values[0]), b.number(t.to, values[1])
	if from < t.amount {
		return client.ErrConditionFailed
	}
	tx.Put(t.from, fmt.Append(nil, from-t.amount))
	tx.Put(t.to, fmt.Append(nil, to+t.amount))
	for _, key := range t.counters {
		tx.Add(key, 1)
	}
	return nil
}

// transfer draws a transfer, has send make it, and records its outcome.
func (b *bank) transfer(c *worker, kind string, send func(*transfer) error) {
	among, from := b.drawPayer(c)
	b.transferFrom(c, kind, among, from, openingBalance, send)
}

// drawPayer returns among how many of the first accounts a transfer takes place, and the one that pays.
func (b *bank) drawPayer(c *worker) (among, from int) {
	among = pick(c.rng, hotAccounts, b.Accounts, b.Accounts, b.Accounts)
	return among, c.rng.IntN(among)
}

// transferFrom is transfer with a given payer and a largest amount.
func (b *bank) transferFrom(c *worker, kind string, among, from int, most int64, send func(*transfer) error) {
	to := (from + 1 + c.rng.IntN(among-1)) % among
	t := b.ledger.begin(b.keys[from], b.keys[to], 1+c.rng.Int64N(most), b.Now())
	var counted int64
	if among == hotAccounts {
		counted, t.counters = 1, append(t.counters, counterKey)
	}
	b.possible.Add(counted)
	err := send(t)
	b.request(c, kind, t.began, err, "%v", t)
	b.ledger.end(t, outcomeOf(err), b.Now())
	switch outcomeOf(err) {
	case serial.Committed:
		b.committed.Add(counted)
	case serial.Aborted:
		b.possible.Add(-counted)
	}
}

// audit reads all accounts and the counter in one transaction, checks them, and returns them.
func (b *bank) audit(ctx context.Context, c *worker) (map[string][]byte, error) {
	began, least := b.Now(), b.committed.Load()
	var opts []client.TxnOption
	if b.Accounts > hotAccounts {
		opts = append(opts, client.TxnTimeout(time.Minute))
	}
	results, err := getAll(ctx, c, b.keys, opts...)
	values := map[string][]byte{}
	for _, r := range results {
		values[r.Key] = r.Value
	}
	b.request(c, "audit", began, err, "%.200s", fmt.Sprintf("%s", values))
	if err == nil {
		b.checkSums(values, least)
	}
	return values, err
}

func (b *bank) number(key string, value []byte) int64 {
	n, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil || n < 0 {
		b.Fail("%s is %q", key, value)
	}
	return n
}

// checkSums checks the total of the accounts, and the counter.
func (b *bank) checkSums(values map[string][]byte, leastTransfers int64) {
	var total int64
	for _, key := range b.accounts() {
		total += b.number(key, values[key])
	}
	if want := int64(b.Accounts) * openingBalance; total != want {
		b.Fail("the accounts have %d, want %d", total, want)
	}
	if transfers, most := b.number(counterKey, values[counterKey]), b.possible.Load(); transfers < leastTransfers || transfers > most {
		b.Fail("the bank counts %d transfers, want %d to %d", transfers, leastTransfers, most)
	}
}

// readAll compares the bank with its ledger. A transfer of unknown outcome may still commit, and old builds have no snapshots. So it
// lists the keys of the transfers before and after an audit. They only grow: if both listings are equal, they held during the audit too.
func (b *bank) readAll(ctx context.Context, c *worker) error {
	began := b.Now()
	before, err := ListValues(ctx, c.Client, transferPrefix)
	if err != nil {
		return err
	}
	values, err := b.audit(ctx, c)
	if err != nil {
		return err
	}
	after, err := ListValues(ctx, c.Client, transferPrefix)
	if err != nil {
		return err
	}
	if !maps.EqualFunc(before, after, slices.Equal) {
		return fmt.Errorf("the transfers still change, from %d to %d", len(before), len(after))
	}
	maps.Copy(values, after)
	b.sawSnapshot(values, began, b.Now())
	return nil
}

func (b *bank) sawSnapshot(values map[string][]byte, began, end time.Duration) {
	b.checkSums(values, 0)
	if err := b.ledger.compare(b.accounts(), values, began, end); err != nil {
		b.Fail("%v", err)
	}
}

func (b *bank) check() {}
