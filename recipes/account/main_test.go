package main

import (
	"strconv"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

func newClient(t *testing.T) (*clienttest.Cluster, *client.Client) {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	c, err := client.New(client.Config{Nodes: cluster.Addrs(), ReadTimeout: time.Minute, WriteTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return cluster, c
}

func TestBalanceOfEachDay(t *testing.T) {
	const day = 24 * time.Hour
	cluster, c := newClient(t)
	start := time.Now()
	if got, err := balanceAt(t.Context(), c, "7", start); got != 0 || err != nil {
		t.Errorf("a new account has %d: %v", got, err)
	}
	rent := booking{Reference: "rent", Amount: -60}
	for _, bookings := range [][]booking{{{Reference: "salary", Amount: 100}}, {rent, rent}, {{Reference: "car", Amount: -41}}} {
		for _, b := range bookings {
			if err := book(t.Context(), c, "7", b); err != nil {
				t.Fatal(err)
			}
		}
		cluster.Advance(day)
	}
	for days, want := range []int64{0, 100, 40, 40} {
		if got, err := balanceAt(t.Context(), c, "7", start.Add(time.Duration(days)*day-day/2)); got != want || err != nil {
			t.Errorf("after %d days: %d, %v; want %d", days, got, err, want)
		}
	}
}

func TestReferenceIsBookedOnce(t *testing.T) {
	cluster, c := newClient(t)
	for _, duplicate := range []struct {
		amount int64
		after  time.Duration
	}{{100, 0}, {101, 0}, {100, 48 * time.Hour}} {
		cluster.Advance(duplicate.after)
		if err := book(t.Context(), c, "7", booking{Reference: "salary", Amount: duplicate.amount}); err != nil {
			t.Fatal(err)
		}
		if balance, err := c.Get(t.Context(), balanceKey("7")); string(balance.Value) != "100" || err != nil {
			t.Fatalf("after %+v the balance is %s: %v", duplicate, balance.Value, err)
		}
	}
}

func TestRefusedReferenceStaysRefused(t *testing.T) {
	_, c := newClient(t)
	rent := booking{Reference: "rent", Amount: -60}
	for _, b := range []booking{rent, {Reference: "salary", Amount: 100}, rent} {
		if err := book(t.Context(), c, "7", b); err != nil {
			t.Fatal(err)
		}
	}
	if balance, err := c.Get(t.Context(), balanceKey("7")); string(balance.Value) != "100" || err != nil {
		t.Errorf("the balance is %s: %v", balance.Value, err)
	}
}

func TestBalanceWithStampsOutOfOrder(t *testing.T) {
	_, c := newClient(t)
	start := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	seconds := []int{5, 3, 12, 13, 14, 15, 16, 17, 18, 8, 30, 39, 40, 31, 30, 60}
	for i, s := range seconds {
		b := booking{Balance: int64(i + 1), At: start.Add(time.Duration(s) * time.Second)}
		if _, err := c.Transact(t.Context(), client.NewTxn().AppendJSON(statementKey("7"), b)); err != nil {
			t.Fatal(err)
		}
	}
	for asked := -12; asked < 62; asked++ {
		want := int64(0)
		for i, s := range seconds {
			if s <= asked {
				want = int64(i + 1)
			}
		}
		if got, err := balanceAt(t.Context(), c, "7", start.Add(time.Duration(asked)*time.Second)); got != want || err != nil {
			t.Errorf("at second %d: entry %d, %v; want %d", asked, got, err, want)
		}
	}
}

func TestBalanceIsNotGuessedIfItsEntryIsDeleted(t *testing.T) {
	_, c := newClient(t)
	start := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, deleted := range []int64{1, 2} {
		account := strconv.FormatInt(deleted, 10)
		txn := client.NewTxn()
		for i, s := range []time.Duration{0, 2, 4, 5, 6, 7, 8} {
			txn.AppendJSON(statementKey(account), booking{Balance: int64(i + 1), At: start.Add(s * time.Second)})
		}
		if _, err := c.Transact(t.Context(), txn.Delete(client.EntryKey(statementKey(account), deleted))); err != nil {
			t.Fatal(err)
		}
		if got, err := balanceAt(t.Context(), c, account, start.Add(time.Duration(2*deleted-1)*time.Second)); err == nil {
			t.Errorf("without entry %d the balance is %d, but it was %d", deleted, got, deleted)
		}
	}
}

// The oldest entries are trimmed, as the manual allows. The balance at a recent time does not need them.
func TestBalanceAfterTrimming(t *testing.T) {
	_, c := newClient(t)
	start := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	txn := client.NewTxn()
	for i := range 10 {
		txn.AppendJSON(statementKey("7"), booking{Balance: int64(i + 1), At: start.Add(time.Duration(i) * time.Hour)})
	}
	for n := range int64(6) {
		txn.Delete(client.EntryKey(statementKey("7"), n+1))
	}
	if _, err := c.Transact(t.Context(), txn); err != nil {
		t.Fatal(err)
	}
	if got, err := balanceAt(t.Context(), c, "7", start.Add(24*time.Hour)); got != 10 || err != nil {
		t.Errorf("today's balance is %d, %v; want 10", got, err)
	}
}

// After a trim, the present balance needs only the last entry, which exists.
func TestZZBalanceAfterTrim(t *testing.T) {
	_, c := newClient(t)
	for i := range 6 {
		if err := book(t.Context(), c, "7", booking{Reference: strconv.Itoa(i), Amount: 10}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Transact(t.Context(), client.NewTxn().DeleteFirst(client.Range{Prefix: statementKey("7") + "/"}, 4)); err != nil {
		t.Fatal(err)
	}
	if got, err := balanceAt(t.Context(), c, "7", time.Now().Add(time.Minute)); got != 60 || err != nil {
		t.Errorf("got %d, %v; want 60", got, err)
	}
}

// Entry n is stamped n hours after the start, and leaves the balance n.
func TestBalanceAtEachHourAfterEachTrim(t *testing.T) {
	const entries = 6
	_, c := newClient(t)
	start := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	hour := func(n int64) time.Time { return start.Add(time.Duration(n) * time.Hour) }
	for n := int64(1); n <= entries; n++ {
		if _, err := c.Transact(t.Context(), client.NewTxn().AppendJSON(statementKey("7"), booking{Balance: n, At: hour(n)})); err != nil {
			t.Fatal(err)
		}
	}
	for trimmed := int64(1); trimmed <= entries; trimmed++ {
		if err := c.Delete(t.Context(), client.EntryKey(statementKey("7"), trimmed)); err != nil {
			t.Fatal(err)
		}
		for asked := range int64(entries + 1) {
			got, err := balanceAt(t.Context(), c, "7", hour(asked))
			if known := asked > trimmed; known != (err == nil) || known && got != asked {
				t.Errorf("without entries 1 to %d, the balance at hour %d is %d, %v", trimmed, asked, got, err)
			}
		}
	}
}

// All bookings with an unset variable as their reference would count as duplicates of the first.
func TestEmptyReferenceIsRefused(t *testing.T) {
	_, c := newClient(t)
	if err := book(t.Context(), c, "7", booking{Amount: 100}); err == nil {
		t.Error("it was booked")
	}
}
