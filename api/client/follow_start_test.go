package client_test

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// A follower has started on a journal without entries. Entries that are appended later and expire during an outage are a gap.
func TestFollowReportsAGapBeforeItsFirstEntry(t *testing.T) {
	testnet.Run(t, "outage", func(t *testing.T) {
		j := newJournal(t, 1)
		next, _ := j.follow(client.JournalPosition{})
		go func() {
			time.Sleep(time.Second)
			synctest.Wait() // the follower has seen the empty journal, and waits
			node := j.cluster.Nodes[0]
			node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodGet {
					clienttest.WriteProblem(w, r, api.ErrUnavailable)
				}
				return r.Method == http.MethodGet
			})
			j.append(3, client.TTL(time.Hour))
			j.cluster.Advance(time.Hour)
			j.append(1)
			node.Intercept(nil)
		}()
		if e, err, _ := next(); !errors.Is(err, client.ErrTrimmed) {
			t.Errorf("entries 1 to 3 were skipped silently: got entry %v, error %v; want ErrTrimmed", e.Position, err)
		}
	})
}

// A consumer has stored the position before the first entry as text. It must learn that entries 1 to 3 are gone.
func TestZZStoredStartPositionNoticesLostEntries(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs()})
		for i := range 4 {
			if i == 3 {
				cluster.Advance(2 * time.Hour)
			}
			if _, err := c.Transact(t.Context(), client.NewTxn().Append("j/{1}", []byte("x"), client.TTL(time.Hour))); err != nil {
				t.Fatal(err)
			}
		}
		stored, err := client.ParseJournalPosition(client.JournalStart().String())
		if err != nil {
			t.Fatal(err)
		}
		got, err := read(c.Entries(t.Context(), "j/{1}", stored), 0)
		if trimmed, ok := errors.AsType[*client.TrimmedError](err); got != "" || !ok || trimmed.First != 4 {
			t.Fatalf("got %q and error %v, want ErrTrimmed before entry 4", got, err)
		}
	})
}

func TestJournalStartYieldsAWholeJournal(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		j := newJournal(t, 1)
		if got, err := read(j.c.Entries(t.Context(), j.key, client.JournalStart()), 0); got != "" || err != nil {
			t.Errorf("an absent journal has %q: %v", got, err)
		}
		j.append(2)
		j.transact(client.NewTxn().Put(j.entry(0), nil).Put(j.entry(1)+"/note", nil))
		if got, err := read(j.c.Entries(t.Context(), j.key, client.JournalStart()), 0); got != "1 2" || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// A follower without a position has started on a journal whose three entries were trimmed. So entry 4 is due.
func TestFollowRemembersWhichEntryIsDue(t *testing.T) {
	for name, c := range map[string]struct {
		change *client.Txn
		want   error
	}{
		"trimmed":       {setCounter("log/{1}", "4").Append("log/{1}", nil), client.ErrTrimmed},
		"started again": {client.NewTxn(client.Managed()).Delete("log/{1}").Append("log/{1}", nil), client.ErrJournalChanged},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			j := newJournal(t, 1)
			j.append(3)
			j.transact(client.NewTxn().DeleteRange(client.Range{Prefix: j.key + "/"}))
			next, _ := j.follow(client.JournalPosition{})
			time.AfterFunc(time.Second, func() { j.transact(c.change) })
			if e, err, _ := next(); !errors.Is(err, c.want) {
				t.Errorf("got entry %v, %v", e.Position, err)
			}
		})
	}
}
