package client_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// A restore or an import can leave the counter absent, or below the highest entry. Entries must then yield all entries, or fail.
func TestEntriesDoesNotEndSilentlyIfTheCounterIsBehind(t *testing.T) {
	const total = 1200
	for name, change := range map[string]*client.Txn{
		"absent": client.NewTxn(client.Managed()).Delete("log/{1}"),
		"behind": setCounter("log/{1}", "3"),
	} {
		testnet.Run(t, name, func(t *testing.T) {
			j := newJournal(t, 1)
			for n := 0; n < total; {
				txn := client.NewTxn()
				for range 16 {
					n++
					txn.Append(j.key, []byte(strconv.Itoa(n)))
				}
				j.transact(txn)
			}
			j.transact(change)
			got, err := read(j.c.Entries(t.Context(), j.key, client.JournalPosition{}), 0)
			if n := len(strings.Fields(got)); err == nil && n != total {
				t.Errorf("Entries has yielded %d of %d entries, and ended without an error", n, total)
			}
		})
	}
}

// putEntries writes entries as a restore does, without the counter.
func (j *journal) putEntries(from, to int64) {
	txn := client.NewTxn()
	for n := from; n <= to; n++ {
		txn.Put(j.entry(n), []byte("restored"))
	}
	j.transact(txn)
}

func TestEntriesFailsIfEntriesFollowTheCounter(t *testing.T) {
	for name, c := range map[string]struct {
		counter, restoredFrom int64
		want                  error
	}{
		"at the end of a page": {1000, 2, client.ErrJournalChanged},
		"before a hole":        {1, 31, client.ErrTrimmed},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			j := newJournal(t, 1)
			j.append(1)
			j.putEntries(c.restoredFrom, 1020)
			j.putEntries(1021, 2020)
			j.transact(setCounter(j.key, strconv.FormatInt(c.counter, 10)).Put(j.key+"/9", nil))
			if got, err := read(j.c.Entries(t.Context(), j.key, client.JournalPosition{}), 0); !errors.Is(err, c.want) {
				t.Errorf("%d entries, and then %v", len(strings.Fields(got)), err)
			}
		})
	}
}

func TestEntriesEndsBesideAFasterWriter(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		j := newJournal(t, 1)
		var last, yielded int64
		write := func() {
			j.putEntries(last+1, last+1020)
			last += 1020
			j.transact(client.NewTxn().Put(j.key, strconv.AppendInt(nil, last, 10)))
		}
		write()
		for e, err := range j.c.Entries(t.Context(), j.key, client.JournalPosition{}) {
			yielded++
			if err != nil || e.Position.Number != yielded || yielded > 10_000 {
				t.Fatalf("element %d is entry %v, %v", yielded, e.Position, err)
			}
			if yielded%800 == 0 {
				write()
			}
		}
		if yielded < 1020 {
			t.Errorf("only %d entries", yielded)
		}
	})
}

func TestChangedJournalOffersAPosition(t *testing.T) {
	for name, change := range map[string]*client.Txn{
		"copied":        client.NewTxn().Put(client.EntryKey("log/{1}", 2), []byte("2")),
		"touched":       client.NewTxn().Touch(client.EntryKey("log/{1}", 2), 0),
		"lower counter": setCounter("log/{1}", "1"),
	} {
		testnet.Run(t, name, func(t *testing.T) {
			j := newJournal(t, 1)
			j.append(3)
			j.transact(change)
			_, err := read(j.c.Entries(t.Context(), j.key, j.positions[2]), 0)
			changed, ok := errors.AsType[*client.JournalChangedError](err)
			if !ok || changed.Position != j.positions[2] || !strings.Contains(err.Error(), "only copied, continue after 2.0.") {
				t.Fatal(err)
			}
			j.transact(setCounter(j.key, "3"))
			if got, err := read(j.c.Entries(t.Context(), j.key, client.JournalPosition{Number: 2}), 0); got != "3" || err != nil {
				t.Errorf("after 2.0: %q, %v", got, err)
			}
		})
	}
}
