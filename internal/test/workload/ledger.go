package workload

import (
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/ringkv/ringkv/txn/serial"
)

const transferPrefix = "transfer/"

// ledger is all transfers of a bank. A total does not show a transfer that was lost or doubled as a whole. So each transfer also adds 1 to
// a key of its own, and these keys determine every balance.
type ledger struct {
	mu  sync.Mutex // guards all, and the outcome and end of each
	all []*transfer
}

// transfer moves an amount between two accounts.
type transfer struct {
	from, to   string
	amount     int64
	key        string   // its own. The tag puts it into the partition of from, so that the transaction gets no further participant
	counters   []string // it adds 1 to each: key, and perhaps the bank's counter
	outcome    serial.Outcome
	began, end time.Duration
}

func (t *transfer) String() string {
	return fmt.Sprintf("%s (%d from %s to %s)", t.key, t.amount, t.from, t.to)
}

// begin adds a transfer, whose outcome is unknown until end.
func (l *ledger) begin(from, to string, amount int64, now time.Duration) *transfer {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := fmt.Sprintf("%s{%s}%d", transferPrefix, from, len(l.all))
	t := &transfer{from: from, to: to, amount: amount, key: key, counters: []string{key}, outcome: serial.Unknown, began: now}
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
		switch times, happened := values[t.key]; {
		case !happened && t.outcome == serial.Committed && t.end < began:
			return fmt.Errorf("an acknowledged transfer is missing: %v", t)
		case !happened:
		case string(times) != "1":
			return fmt.Errorf("a transfer has happened %s times: %v", times, t)
		case t.outcome == serial.Aborted:
			return fmt.Errorf("a transfer that was reported as failed has happened: %v", t)
		case t.began > end:
			return fmt.Errorf("the state of %v has a transfer that began at %v: %v", end, t.began, t)
		default:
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
