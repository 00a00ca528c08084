package client_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// keepAppending gives the journal {1} an entry every 20 ms until the test ends, and lets TTLs run meanwhile.
func (m *market) keepAppending(opts ...client.AppendOption) {
	m.t.Cleanup(routine.Start(context.Background(), func(ctx context.Context) {
		for routine.Sleep(ctx, 20*time.Millisecond) {
			m.cluster.Advance(20 * time.Millisecond)
			_, _ = m.c.Transact(ctx, client.NewTxn().Append("ledger/{1}", nil, opts...))
		}
	}))
}

// distantClient returns a client whose requests take 30 ms. handled may be nil.
func (m *market) distantClient(handled func(http.ResponseWriter, *http.Request) bool) *client.Client {
	proxy := newTunnel(m.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(30 * time.Millisecond)
		if handled == nil || !handled(w, r) {
			m.cluster.Nodes[0].ServeHTTP(w, r)
		}
	}))
	return newClient(m.t, client.Config{Nodes: []string{proxy.addr()}, Direct: true})
}

// The oldest entry expires between any two requests of the worker. The function is ten times as fast as the appends.
func TestGroupBeginsFromNowWhileEntriesExpire(t *testing.T) {
	tier.Long(t)
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.keepAppending(client.TTL(5 * time.Second))
		time.Sleep(6 * time.Second)
		var calls atomic.Int64
		m.start(m.distantClient(nil), fromNowGroup(), func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
			calls.Add(1)
			time.Sleep(2 * time.Millisecond)
			tx.Add("points/"+e.Name, 1)
			return nil
		})
		time.Sleep(40 * time.Second)
		if points := m.number("points/{1}"); points < 1900 {
			t.Errorf("%d calls have had %d effects, want about those of the 2,000 new entries", calls.Load(), points)
		}
		m.wantReported()
	})
}

// The oldest entry expires between the worker's listing and its next request.
func TestNewGroupReportsALossWhileEntriesExpire(t *testing.T) {
	tier.Long(t)
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.keepAppending(client.TTL(time.Second))
		time.Sleep(2 * time.Second)
		m.start(m.distantClient(nil), pointsGroup, countEntry)
		time.Sleep(40 * time.Second)
		m.wantReported("{1} trimmed")
		m.wantListed("{1} trimmed")
	})
}

// As TestJournalWithADamagedEntryIsReported, but the counter changes between any two requests of the worker.
func TestBusyJournalWithADamagedEntryIsReported(t *testing.T) {
	tier.Long(t)
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.keepAppending()
		m.start(m.distantClient(func(w http.ResponseWriter, r *http.Request) bool {
			damaged := r.URL.Query().Get(api.QueryPrefix) == "ledger/{1}/"
			if damaged {
				clienttest.WriteProblem(w, r, api.ErrCorrupt)
			}
			return damaged
		}), pointsGroup, countEntry)
		time.Sleep(2 * time.Minute)
		m.wantReported("{1} failing")
	})
}
