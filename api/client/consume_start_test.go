package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// Somebody erases a name from the last entry. Only the journal's id identifies it, so that stops no group.
func TestEntryAtThePositionMayBeWrittenAgain(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, m.fill(1, 2))
		m.commit(client.NewTxn().Put(client.EntryKey("ledger/{0}", 2), []byte("erased")))
		m.wantPoints(time.Second, m.fill(1, 1))
		m.wantReported()
	})
}

// G2: the first worker lists the journals before it joins.
func TestFirstWorkerThatCannotListSaysSo(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.fill(1, 1)
		m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			damaged := r.URL.Path == api.PathKV && r.URL.Query().Get(api.QueryPrefix) == pointsGroup.Journals
			if damaged {
				clienttest.WriteProblem(w, r, api.ErrCorrupt)
			}
			return damaged
		})
		m.start(m.c, pointsGroup, countEntry)
		time.Sleep(10 * time.Minute)
		m.wantReported(" failing")
	})
}

// G6: the other folder begins as the positions do.
func TestFolderThatBeginsLikeThePositionsIsRefused(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.start(m.c, client.Group{Journals: "orders/", Positions: "billing/at/"}, countEntry)
		time.Sleep(time.Second)
		for _, other := range []string{"billing-orders/", "borders/", "billing/orders/"} {
			ctx, stop := context.WithTimeout(t.Context(), time.Second)
			if err := m.c.Consume(ctx, client.Group{Journals: other, Positions: "billing/at/"}, countEntry); !errors.Is(err, client.ErrInvalid) {
				t.Errorf("a worker for %s has joined the group of orders/: %v", other, err)
			}
			stop()
		}
		m.start(m.c, client.Group{Journals: "orders/", Positions: "eu-billing/at/"}, countEntry)
		time.Sleep(time.Second)
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		if err := m.c.Consume(ctx, client.Group{Journals: "eu-orders/", Positions: "eu-billing/at/"}, countEntry); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("a worker for eu-orders/ has joined the group of orders/: %v", err)
		}
	})
}

// G5: a worker with one turn needs the entries of one journal at a time.
func TestSharedReadOfLargeEntriesIsBounded(t *testing.T) {
	tier.Search(t)
	testnet.Virtual(t, func(t *testing.T) {
		const journals, size = 65, 1 << 20
		m := newMarket(t)
		for i := range journals {
			m.commit(client.NewTxn().Append(fmt.Sprintf("ledger/{%d}", i), make([]byte, size)))
		}
		heap := func() int64 {
			var stats runtime.MemStats
			runtime.GC()
			runtime.GC() // empties the pools
			runtime.ReadMemStats(&stats)
			return int64(stats.HeapAlloc)
		}
		g := pointsGroup
		g.Concurrency = 1
		var mu sync.Mutex
		before, most := heap(), int64(0)
		m.start(m.c, g, func(context.Context, *client.Tx, client.GroupEntry) error {
			time.Sleep(time.Second)
			mu.Lock()
			defer mu.Unlock()
			most = max(most, heap()-before)
			return nil
		})
		time.Sleep(4 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		if most > 24*size {
			t.Errorf("the worker has held %d MiB during a call", most/size)
		}
	})
}

// The key of the journal is allowed, but that of its problem is too long.
func TestJournalWithALongNameIsHandledOrStopped(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		g := client.Group{Journals: "ledger/", Positions: "billing/notifier/at/"}
		name := "{" + strings.Repeat("x", 995) + "}"
		m.append(name, 1)
		others := m.fill(20, 1)
		m.start(m.c, g, func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
			tx.Add("points/"+e.Name, 1)
			return nil
		})
		m.wantPoints(10*time.Minute, others)
		for j, err := range m.c.Journals(t.Context(), g) {
			if err != nil || j.Backlog() > 0 && j.Problem == nil {
				t.Errorf("a journal has a backlog of %d and no problem: %v", j.Backlog(), err)
			}
		}
		if _, err := m.c.JournalStatus(t.Context(), g, name); err != nil && !errors.Is(err, client.ErrNotFound) {
			t.Errorf("no command can resume or delete it: %v", strings.ReplaceAll(err.Error(), name, "NAME"))
		}
	})
}

// The name leaves room for the key of its problem, but not for the longer key with which Resume wakes the workers.
func TestJournalWithTheLongestNameCanBeResumed(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		g := client.Group{Journals: "ledger/", Positions: "billing/notifier/at/"}
		name := "{" + strings.Repeat("x", 993) + "}"
		m.append(name, 2)
		m.commit(client.NewTxn().Delete(client.EntryKey("ledger/"+name, 1)).Add("points/"+name, 1))
		m.start(m.c, g, countEntry)
		time.Sleep(time.Second)
		m.wantReported(name + " trimmed")
		status, err := m.c.JournalStatus(t.Context(), g, name)
		if err := errors.Join(err, m.c.Resume(t.Context(), g, status, client.JournalPosition{Number: 1})); err != nil {
			t.Fatal(err)
		}
		m.wantPoints(10*time.Second, map[string]int64{name: 2})
	})
}
