package bench

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// Names of the workloads.
const (
	workloadPut       = "put"
	workloadGet       = "get"
	workloadMix       = "mix"
	workloadTxn1      = "txn1"
	workloadTxn2      = "txn2"
	workloadTxnAdd    = "txn-add"
	workloadOrder     = "order"
	workloadExpire    = "expire"
	workloadBackup    = "backup"
	workloadImport    = "import"
	workloadRebalance = "rebalance"
	workloadLock      = "lock"
)

// workload is a kind of load: its keys, and the operation that the workers repeat.
type workload struct {
	name    string
	filled  bool // write all keys before the measurement
	numbers bool // values are numbers; otherwise text if txn is set, or random bytes
	txn     bool
	run     func(l *load, ctx context.Context) (*Result, error) // measures the load beside another job; nil: the load alone
	names   func(k *keySet, i int) []string                     // returns the keys with number i
	step    func(w *worker, ctx context.Context) (*opStats, error)
}

// workloadTable lists all workloads.
var workloadTable = [...]workload{
	{name: workloadPut, names: (*keySet).plain, step: (*worker).put},
	{name: workloadGet, filled: true, names: (*keySet).plain, step: (*worker).get},
	{name: workloadMix, filled: true, names: (*keySet).plain, step: (*worker).getOrPut},
	{name: workloadTxn1, filled: true, numbers: true, txn: true, names: (*keySet).tagged, step: (*worker).transferInOne},
	{name: workloadTxn2, filled: true, txn: true, names: (*keySet).plain, step: (*worker).readAndWriteBoth},
	{name: workloadTxnAdd, filled: true, numbers: true, txn: true, names: (*keySet).plain, step: (*worker).transfer},
	{name: workloadOrder, filled: true, numbers: true, txn: true, names: (*keySet).plain, step: (*worker).order},
	{name: workloadExpire, filled: true, run: (*load).runExpiry, names: (*keySet).plain, step: (*worker).getOrPut},
	{name: workloadBackup, run: (*load).runBackups, names: (*keySet).plain, step: (*worker).getOrPut},
	{name: workloadRebalance, run: (*load).runRebalance, names: (*keySet).plain, step: (*worker).getOrPut},
	{name: workloadImport, run: (*load).runImports, names: (*keySet).plain, step: (*worker).getOrPut},
	{name: workloadLock, names: (*keySet).plain, step: (*worker).lockAndUnlock},
}

// findWorkload returns the workload called name. The error for an unknown name lists all workloads.
func findWorkload(name string) (*workload, error) {
	names := make([]string, len(workloadTable))
	for i := range workloadTable {
		if workloadTable[i].name == name {
			return &workloadTable[i], nil
		}
		names[i] = workloadTable[i].name
	}
	return nil, fmt.Errorf("workload %q: want %s or %s", name, strings.Join(names[:len(names)-1], ", "), names[len(names)-1])
}

// startingBalance is high enough for every benchmark.
const startingBalance = "1000000000000"

// value returns the value that the keys have at first, and that writes store.
func (w *workload) value(n int) []byte {
	switch {
	case w.numbers:
		return []byte(startingBalance)
	case w.txn:
		return newText(n)
	default:
		return newValue(n)
	}
}

// newValue returns n random bytes, which do not compress.
func newValue(n int) []byte {
	value := make([]byte, n)
	for i := range value {
		value[i] = byte(rand.Uint32())
	}
	return value
}

// newText returns n random letters, which need no escapes in JSON.
func newText(n int) []byte {
	value := make([]byte, n)
	for i := range value {
		value[i] = byte('a' + rand.IntN(26))
	}
	return value
}

func (w *worker) get(ctx context.Context) (*opStats, error) {
	_, err := w.client.Get(ctx, w.keys.plainKey(w.rand.IntN(w.keys.n)))
	return &w.gets, err
}

func (w *worker) put(ctx context.Context) (*opStats, error) {
	_, err := w.client.Put(ctx, w.keys.plainKey(w.rand.IntN(w.keys.n)), w.value)
	return &w.puts, err
}

func (w *worker) getOrPut(ctx context.Context) (*opStats, error) {
	if w.rand.Uint32()&1 == 0 {
		return w.get(ctx)
	}
	return w.put(ctx)
}

// transferInOne moves 1 between two keys in the same partition.
func (w *worker) transferInOne(ctx context.Context) (*opStats, error) {
	names := w.keys.tagged(w.rand.IntN(w.keys.n))
	return &w.txns, w.move(ctx, names[0], names[1])
}

// transfer moves 1 between two keys in different partitions.
func (w *worker) transfer(ctx context.Context) (*opStats, error) {
	from, to := w.keys.pair(w.rand)
	return &w.txns, w.move(ctx, from, to)
}

func (w *worker) move(ctx context.Context, from, to string) error {
	return w.transact(ctx, client.NewTxn(w.opts...).Add(from, -1, client.AtLeast(0)).Add(to, 1))
}

// order takes 1 from a stock key, and writes a new key in another partition.
func (w *worker) order(ctx context.Context) (*opStats, error) {
	stock := w.keys.plainKey(w.rand.IntN(w.keys.n))
	txn := client.NewTxn(w.opts...).Add(stock, -1, client.AtLeast(0)).Put(w.keys.elsewhere(stock), w.text)
	return &w.txns, w.transact(ctx, txn)
}

// transact runs a transaction, and counts its retries.
func (w *worker) transact(ctx context.Context, txn *client.Txn) error {
	r, err := w.client.Transact(ctx, txn)
	if err == nil && !r.Lost {
		w.conflicts += int64(r.Attempts - 1)
	}
	return err
}

// readAndWriteBoth reads two keys in different partitions at the same time, and writes both if they are unchanged. It
// retries until that succeeds.
func (w *worker) readAndWriteBoth(ctx context.Context) (*opStats, error) {
	one, other := w.keys.pair(w.rand)
	var began, read time.Time // of the last attempt
	runs := int64(0)
	err := w.client.Txn(ctx, func(tx *client.Tx) error {
		runs++
		began = time.Now()
		err := readBoth(ctx, tx, one, other)
		read = time.Now()
		tx.Put(one, w.value)
		tx.Put(other, w.value)
		return err
	}, w.opts...)
	if err == nil {
		w.part(&w.reads, began, read)
		w.part(&w.commits, read, time.Now())
	}
	w.conflicts += runs - 1
	return &w.txns, err
}

func readBoth(ctx context.Context, tx *client.Tx, one, other string) error {
	var wg sync.WaitGroup
	var otherErr error
	wg.Go(func() { _, otherErr = tx.Get(ctx, other) })
	_, err := tx.Get(ctx, one)
	wg.Wait()
	return cmp.Or(err, otherErr)
}

// part records a part of an operation.
func (w *worker) part(s *opStats, from, to time.Time) {
	if phase(w.load.phase.Load()) == measuring {
		s.record(to.Sub(from), nil)
	}
}
