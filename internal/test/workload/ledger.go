package workload

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/test/serial"
)

const transferPrefix = "transfer/"

// ledger is all transfers of a bank. A total does not show a transfer that was lost or doubled as a whole. So each transfer also adds 1 to
// a key of its own, and these keys determine every balance.
type ledger struct {
	mu  sync.Mutex // guards all, and the outcome and end of each
	all []*transfer
}

// entry is a transaction that leaves 1 in a key of its own.
type entry struct {
	key        string
	outcome    serial.Outcome
	began, end time.Duration
}

// happened reports whether the values of some time between began and end include the transaction, or how they contradict its outcome.
func (e *entry) happened(values map[string][]byte, began, end time.Duration) (bool, error) {
	switch times, exists := values[e.key]; {
	case !exists && e.outcome == serial.Committed && e.end < began:
		return false, errors.New("an acknowledged transaction is missing")
	case !exists:
		return false, nil
	case string(times) != "1":
		return false, fmt.Errorf("a transaction has happened %s times", times)
	case e.outcome == serial.Aborted:
		return false, errors.New("a transaction that was reported as failed has happened")
	case e.began > end:
		return false, fmt.Errorf("the state of %v has a transaction that began at %v", end, e.began)
	}
	return true, nil
}

// transfer moves an amount between two accounts.
type transfer struct {
	entry    // the tag of its key puts that into the partition of from, so that the transaction gets no further participant
	from, to string
	amount   int64
	counters []string // it adds 1 to each: key, and perhaps the bank's counter
}

func (t *transfer) String() string {
	return fmt.Sprintf("%s (%d from %s to %s)", t.key, t.amount, t.from, t.to)
}

// begin adds a transfer, whose outcome is unknown until end.
func (l *ledger) begin(from, to string, amount int64, now time.Duration) *transfer {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := fmt.Sprintf("%s{%s}%d", transferPrefix, from, len(l.all))
	t := &transfer{from: from, to: to, amount: amount, counters: []string{key}, entry: entry{key: key, outcome: serial.Unknown, began: now}}
	l.all = append(l.all, t)
	return t
}

func (l *ledger) end(t *transfer, outcome serial.Outcome, now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t.outcome, t.end = outcome, now
}

// compare returns the first contradiction between the ledger and the values that the keys had at some time between began and end.
func (l *ledger) compare(accounts []string, values map[string][]byte, began, end time.Duration) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	gains := map[string]int64{}
	for _, t := range l.all {
		happened, err := t.happened(values, began, end)
		if err != nil {
			return fmt.Errorf("%w: %v", err, t)
		}
		if happened {
			gains[t.from] -= t.amount
			gains[t.to] += t.amount
		}
	}
	for _, key := range accounts {
		if want := strconv.FormatInt(openingBalance+gains[key], 10); string(values[key]) != want {
			return fmt.Errorf("%s has %s, but its transfers make %s", key, values[key], want)
		}
	}
	return nil
}
