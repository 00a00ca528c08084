package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// Each tenth entry fails once, as a call of another service may.
func TestPausesDoNotGrowWhileAJournalAdvances(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(1, 150)
		var runs sync.Map
		m.start(m.c, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			n, _ := runs.LoadOrStore(e.ID(), new(atomic.Int64))
			if e.Position.Number%10 == 0 && n.(*atomic.Int64).Add(1) <= 2 { // the first run may be in a shared transaction
				return errors.New("try again")
			}
			return countEntry(ctx, tx, e)
		})
		m.wantPoints(15*time.Second, want)
	})
}

// The function waits for a timeout in 40 journals, as it does for keys of an unavailable partition.
func TestSlowFailuresDelayNoOtherJournal(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(40, 1)
		g := pointsGroup
		g.Concurrency = 4
		healed := time.Now().Add(5 * time.Minute)
		m.start(m.c, g, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if e.Name != "{fine}" && time.Now().Before(healed) {
				time.Sleep(10 * time.Second)
				return context.DeadlineExceeded
			}
			return countEntry(ctx, tx, e)
		})
		time.Sleep(2 * time.Minute)
		m.append("{fine}", 1)
		m.wantPoints(time.Second, map[string]int64{"{fine}": 1})
		m.wantPoints(5*time.Minute, want)
	})
}

func TestWorkerThatCannotWatchLeavesItsJournalsToTheOthers(t *testing.T) {
	for _, prefix := range []string{"ledger/", "points/at/live/"} {
		testnet.Run(t, prefix, func(t *testing.T) {
			m := newMarket(t)
			m.start(m.c, pointsGroup, countEntry)
			time.Sleep(time.Second)
			m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				refused := r.URL.Path == api.PathWatch && r.URL.Query().Get(api.QueryPrefix) == prefix
				if refused {
					clienttest.WriteProblem(w, r, api.ErrTooManyRequests)
				}
				return refused
			})
			m.start(m.newClient(), pointsGroup, countEntry)
			time.Sleep(time.Second)
			want := m.fill(30, 1)
			for range 13 {
				time.Sleep(time.Second)
				m.cluster.Advance(time.Second)
			}
			m.wantPoints(time.Second, want)

			m.cluster.Nodes[0].Intercept(nil)
			time.Sleep(10 * time.Second)
			if n, err := m.c.Count(t.Context(), "points/at/live/workers/"); n != 2 || err != nil {
				t.Errorf("the group has %d workers: %v", n, err)
			}
		})
	}
}

// Nodes serve the first page of a listing, but no second one. A scan that began anew after each error would never reach the last journal.
func TestScanContinuesAfterAnError(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		for i := range 3 {
			empty := client.NewTxn(client.Managed())
			for j := range 500 {
				empty.PutAs(fmt.Sprintf("ledger/{%d-%d}", i, j), keyformat.AdoptedID.CounterType(), []byte("0"))
			}
			m.commit(empty)
		}
		m.create(pointsGroup)
		m.append("{last}", 1)
		m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			refused := r.URL.Query().Has(api.QueryCursor)
			if refused {
				clienttest.WriteProblem(w, r, api.ErrTooManyRequests)
			}
			return refused
		})
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Minute, map[string]int64{"{last}": 1})
		m.wantReported()
	})
}
