package systemtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
)

var bankFor = flag.Duration("bank-for", 20*time.Second, "how long TestBank moves money and kills nodes, at least")

const (
	bankAccounts = 1000
	bankClients  = 32
	bankOpening  = 1000 // opening balance of each account
)

// bank runs clients that transfer money between accounts. The sum of all accounts must not change.
type bank struct {
	f                           *fleet.Fleet
	moved, refused, lost, reads atomic.Int64
	cut                         atomic.Int64 // transfers whose outcome is unknown because a node of the released build stopped
	releasedStops               atomic.Bool  // a node of the released build is stopping
	failure                     chan error   // capacity 1: the first violation
	mu                          sync.Mutex
	errs                        map[string]int
}

func newBank(f *fleet.Fleet) *bank {
	return &bank{f: f, failure: make(chan error, 1), errs: make(map[string]int)}
}

func account(i int) string { return fmt.Sprintf("bank/%d", i) }

// TestBank transfers money between 1,000 accounts with 32 clients while random nodes are killed. It shows that every
// snapshot of all accounts has the same total, during the test and at the end.
func TestBank(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	fleet.InWay(t, testBank, fleet.Today, fleet.Mixed, fleet.Secured)
}

func testBank(t *testing.T) {
	f := fleet.New(t, 3)
	for i := range 3 {
		f.Start(i)
		f.Ready(i)
	}
	b := newBank(f)
	b.open(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var wg sync.WaitGroup
	for id := range bankClients {
		wg.Go(func() { b.work(ctx, id) })
	}
	wg.Go(func() { b.audit(ctx) })
	kills, begun := 0, time.Now()
	enough := func() bool { return kills >= 3 && b.moved.Load() >= 100 && b.reads.Load() >= 1 }
	for ; time.Since(begun) < *bankFor || !enough() && time.Since(begun) < fleet.Patience; kills++ {
		b.killOne()
	}
	cancel()
	wg.Wait()
	f.Ready(0, 1, 2)
	b.finalAudit(t)
	select {
	case err := <-b.failure:
		t.Error(err)
	default:
	}
	t.Logf("%d kills; %d transfers, %d refused, %d of unknown outcome; %d snapshots of all accounts; errors %v",
		kills, b.moved.Load(), b.refused.Load(), b.lost.Load(), b.reads.Load(), b.errs)
	if !enough() {
		t.Errorf("too little happened to show anything")
	}
}

func (b *bank) open(t *testing.T) {
	t.Helper()
	c := b.f.Client()
	defer c.Close()
	for i := 0; i < bankAccounts; i += 250 {
		tx := client.NewTxn()
		for j := i; j < i+250; j++ {
			tx.Put(account(j), fmt.Append(nil, bankOpening))
		}
		if _, err := c.Transact(t.Context(), tx); err != nil {
			t.Fatalf("open accounts: %v", err)
		}
	}
}

// killOne kills and restarts a random node, after a pause.
func (b *bank) killOne() {
	b.f.Pause(4 * time.Second)
	i := rand.IntN(3)
	b.f.Nodes[i].Kill()
	b.f.Pause(time.Duration(rand.IntN(3000)) * time.Millisecond)
	b.f.Start(i)
	b.f.Ready(i)
}

func (b *bank) work(ctx context.Context, id int) {
	c := b.f.Client()
	defer c.Close()
	rng := rand.New(rand.NewPCG(uint64(id), 7))
	for ctx.Err() == nil {
		from, to := rng.IntN(bankAccounts), rng.IntN(bankAccounts)
		if rng.IntN(4) == 0 {
			from, to = rng.IntN(8), rng.IntN(8) // some accounts are used more often
		}
		if from == to {
			continue
		}
		b.note(b.transfer(c, rng, from, to, int64(1+rng.IntN(20))))
	}
}

// transfer moves an amount with a randomly chosen kind of transaction. once reports whether it had an idempotency
// key, with which the client repeats a transfer of unknown outcome.
func (b *bank) transfer(c *client.Client, rng *rand.Rand, from, to int, amount int64) (once bool, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if rng.IntN(4) == 0 {
		return false, c.Txn(ctx, func(tx *client.Tx) error { return readAndWrite(ctx, tx, from, to, amount) })
	}
	protocols := []api.TxnProtocol{api.ProtocolAuto, api.ProtocolAuto, api.Protocol2PC, api.Protocol3PC}
	opts := []client.TxnOption{client.Protocol(protocols[rng.IntN(len(protocols))])}
	if once = rng.IntN(3) == 0; once {
		opts = append(opts, client.ExactlyOnce())
	}
	_, err = c.Transact(ctx, client.NewTxn(opts...).Add(account(from), -amount, client.AtLeast(0)).Add(account(to), amount))
	return once, err
}

var errPoor = errors.New("not enough money")

func readAndWrite(ctx context.Context, tx *client.Tx, from, to int, amount int64) error {
	var have [2]int64
	for i, key := range []string{account(from), account(to)} {
		v, err := tx.Get(ctx, key)
		if err != nil {
			return err
		}
		if _, err := fmt.Sscan(string(v), &have[i]); err != nil {
			return fmt.Errorf("account %s: %w", key, err)
		}
	}
	if have[0] < amount {
		return errPoor
	}
	tx.Put(account(from), fmt.Append(nil, have[0]-amount))
	tx.Put(account(to), fmt.Append(nil, have[1]+amount))
	return nil
}

func (b *bank) note(once bool, err error) {
	var failed *client.TxnFailedError
	switch {
	case err == nil:
		b.moved.Add(1)
	case errors.As(err, &failed), errors.Is(err, errPoor):
		b.refused.Add(1)
	case errors.Is(err, client.ErrUnknownOutcome) && b.releasedStops.Load() && !once:
		b.cut.Add(1)
	case errors.Is(err, client.ErrUnknownOutcome):
		b.lost.Add(1)
		b.remember(err.Error())
	default:
		b.refused.Add(1)
		b.remember(err.Error())
	}
}

// remember keeps the first errors for the log.
func (b *bank) remember(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.errs) < 10 {
		b.errs[text]++
	}
}

// audit repeatedly reads all accounts in a read-only transaction.
func (b *bank) audit(ctx context.Context) {
	c := b.f.Client()
	defer c.Close()
	for ctx.Err() == nil {
		err := b.snapshot(c)
		switch {
		case err == nil:
			b.reads.Add(1)
		case errors.Is(err, errWrongTotal):
			b.fail(err)
		default:
			b.remember("snapshot: " + err.Error())
		}
		b.f.Pause(100 * time.Millisecond)
	}
}

var errWrongTotal = errors.New("money was made or lost")

func (b *bank) snapshot(c *client.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	tx := client.NewTxn(client.TxnTimeout(60 * time.Second))
	for i := range bankAccounts {
		tx.Get(account(i))
	}
	res, err := c.Transact(ctx, tx)
	if err != nil {
		return err
	}
	total := int64(0)
	for i := range res.Results {
		n, err := res.Results[i].Int()
		if err != nil || n < 0 {
			return fmt.Errorf("%w: account %s has %q: %w", errWrongTotal, res.Results[i].Key, res.Results[i].Value, err)
		}
		total += n
	}
	if total != bankAccounts*bankOpening {
		return fmt.Errorf("%w: %d in all accounts, not %d", errWrongTotal, total, bankAccounts*bankOpening)
	}
	return nil
}

func (b *bank) fail(err error) {
	select {
	case b.failure <- err:
	default:
	}
}

// finalAudit reads all accounts through every node, and again after unfinished transactions must have ended.
func (b *bank) finalAudit(t *testing.T) {
	t.Helper()
	b.snapshotThroughEachNode(t)
	b.f.Pause(5 * time.Second)
	b.snapshotThroughEachNode(t)
}

func (b *bank) snapshotThroughEachNode(t *testing.T) {
	t.Helper()
	for _, p := range b.f.Nodes {
		c, err := p.Connect(client.Config{})
		if err != nil {
			t.Fatal(err)
		}
		if err := b.snapshot(c); err != nil {
			t.Errorf("final snapshot through %s: %v", p.Name, err)
		}
		c.Close()
	}
}
