package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/internal/tier"
)

// Somebody erases a name from the last entry. The counter and the position then still agree.
func TestNewWorkerFindsAStopAtTheLastEntry(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		stop := m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, m.fill(1, 2))
		m.commit(client.NewTxn().Put(client.EntryKey("ledger/{0}", 2), []byte("erased")))
		time.Sleep(time.Second)
		stop()
		m.wantReported("{0} changed")

		m.start(m.c, pointsGroup, countEntry)
		time.Sleep(time.Minute)
		m.wantListed("{0} changed")
		m.wantReported("{0} changed")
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
