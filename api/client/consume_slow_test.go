package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func (m *market) status(name string) client.JournalStatus {
	m.t.Helper()
	status, err := m.c.JournalStatus(m.t.Context(), pointsGroup, name)
	if err != nil {
		m.t.Fatal(err)
	}
	return status
}

// wantReason requires a reported problem whose reason contains text.
func (m *market) wantReason(text string) {
	m.t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.ContainsFunc(m.problems, func(p client.JournalProblem) bool { return strings.Contains(p.Reason, text) }) {
		m.t.Errorf("workers have reported %+v, want the reason %q", m.problems, text)
	}
}

// Entry 1 has no position yet, so storing its problem writes one.
func TestFunctionThatTakesAMinuteStillCommits(t *testing.T) {
	for _, slow := range []int64{1, 2} {
		testnet.Run(t, fmt.Sprint("entry ", slow), func(t *testing.T) {
			m := newMarket(t)
			var runs atomic.Int64
			m.start(m.c, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
				runs.Add(1)
				if e.Position.Number == slow {
					time.Sleep(time.Minute + time.Second)
				}
				return errors.Join(ctx.Err(), countEntry(ctx, tx, e))
			})
			time.Sleep(time.Second) // after its start, the worker lets the first entries share a transaction
			want := m.fill(1, 3)
			time.Sleep(31 * time.Second)
			p := m.status("{0}").Problem
			if p == nil || p.Reason != fmt.Sprintf("entry %d: the function has run for 30s", slow) || (p.Entry == 2) != (slow == 2) {
				t.Errorf("the stored problem is %+v", p)
			}
			m.wantPoints(31*time.Second, want)
			m.wantReported("{0} failing")
			m.wantListed("{0} 0")
			if runs.Load() != 3 {
				t.Errorf("the function has run %d times for 3 entries", runs.Load())
			}
		})
	}
}

func TestHangingCallsAreBounded(t *testing.T) {
	for concurrency, want := range map[int]int64{0: 16 + 64, 3: 3} {
		testnet.Run(t, fmt.Sprint("concurrency ", concurrency), func(t *testing.T) {
			m := newMarket(t)
			points := m.fill(100, 1)
			g := pointsGroup
			g.Concurrency = concurrency
			var calls atomic.Int64
			healed := time.Now().Add(5 * time.Minute)
			m.start(m.c, g, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
				calls.Add(1)
				time.Sleep(time.Until(healed))
				return countEntry(ctx, tx, e)
			})
			time.Sleep(4 * time.Minute)
			m.wantReason("The worker is at its concurrency")
			if workers, err := m.c.Workers(t.Context(), g); calls.Load() != want || workers != 1 || err != nil {
				t.Errorf("%d calls hang, want %d; the group has %d workers: %v", calls.Load(), want, workers, err)
			}
			m.wantPoints(2*time.Minute, points)
		})
	}
}

// The only turn of the worker hangs, so the journal can go on only if the call is canceled.
func TestHangingEntryCanBeSkipped(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		g := pointsGroup
		g.Concurrency = 1
		m.start(m.c, g, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if e.Position.Number == 2 {
				<-ctx.Done()
			}
			return countEntry(ctx, tx, e)
		})
		time.Sleep(time.Second)
		m.append("{1}", 3)
		m.wantPoints(40*time.Second, map[string]int64{"{1}": 0})
		m.resume("{1}", 0) // as "resume --skip" advises, because entry 1 shares the transaction
		m.wantPoints(40*time.Second, map[string]int64{"{1}": 1})
		if p := m.status("{1}").Problem; p == nil || p.Entry != 0 {
			t.Errorf("the stored problem is %+v", p)
		}
		m.resume("{1}", 2)
		m.wantPoints(time.Second, map[string]int64{"{1}": 3})
	})
}

func TestEntryThatKeepsLosingIsReported(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(1, 1)
		healed := time.Now().Add(2 * time.Minute)
		m.start(m.c, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			_, err := tx.Get(ctx, "balance")
			if time.Now().Before(healed) {
				m.commit(client.NewTxn().Add("balance", 1))
			}
			return errors.Join(err, countEntry(ctx, tx, e))
		})
		m.wantPoints(4*time.Minute, want)
		m.wantReason("other writers keep changing what the function reads")
	})
}

// Entry 12 fails. A transaction is written as its first and last entry.
func TestTransactionsDoubleAfterAStartAndAfterAFailure(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{1}", 20)
		var last *client.Tx
		var spans [][2]int64
		stop := m.start(m.c, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if tx != last {
				last, spans = tx, append(spans, [2]int64{e.Position.Number})
			}
			spans[len(spans)-1][1] = e.Position.Number
			if e.Position.Number == 12 {
				return errors.New("no such parcel")
			}
			return countEntry(ctx, tx, e)
		})
		m.wantPoints(time.Second, map[string]int64{"{1}": 11})
		stop()
		if got, want := fmt.Sprint(spans), "[[1 1] [2 3] [4 7] [8 12] [8 8] [9 10] [11 12] [11 11] [12 12] [12 12]"; !strings.HasPrefix(got, want) {
			t.Errorf("the transactions were %s, want %s…", got, want)
		}
	})
}

// The worker ends in entry 40 without a commit or a stored problem, as if it were out of memory.
func TestEntryThatKillsItsWorkerIsReached(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{1}", 50)
		for range 6 {
			ctx, kill := context.WithCancel(t.Context())
			_ = m.c.Consume(ctx, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
				if e.Position.Number == 40 {
					kill()
				}
				return countEntry(ctx, tx, e)
			})
			kill()
		}
		m.wantPoints(0, map[string]int64{"{1}": 39})
	})
}

func TestScanThatKeepsFailingIsReported(t *testing.T) {
	for _, exists := range []bool{false, true} {
		testnet.Run(t, fmt.Sprint("the group exists: ", exists), func(t *testing.T) {
			m := newMarket(t)
			if exists {
				m.create(pointsGroup)
			}
			m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				damaged := r.URL.Path == api.PathKV && r.URL.Query().Get(api.QueryPrefix) == pointsGroup.Positions
				if damaged {
					clienttest.WriteProblem(w, r, api.ErrCorrupt)
				}
				return damaged
			})
			m.start(m.c, pointsGroup, countEntry)
			time.Sleep(time.Minute)
			m.wantReason("the scan for journals keeps failing")
		})
	}
}

// The usual journals need no listing. The others get the same result as without shared reads.
func TestWaitingJournalsShareTheirReads(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.fill(200, 1)
		stop := m.start(m.c, pointsGroup, countEntry)
		time.Sleep(time.Second)
		stop()
		want := m.fill(200, 2)
		m.append("{50}", 20)
		m.append("{new}", 1)
		m.commit(client.NewTxn().Delete(client.EntryKey("ledger/{51}", 1)).Delete(client.EntryKey("ledger/{52}", 2)))
		m.setCounter("{54}", 0)
		want["{50}"], want["{new}"], want["{52}"], want["{54}"] = 23, 1, 1, 1
		var listings atomic.Int64
		m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if strings.HasPrefix(r.URL.Query().Get(api.QueryPrefix), "ledger/{") {
				listings.Add(1)
			}
			return false
		})
		g := pointsGroup
		g.Concurrency = 1
		m.start(m.c, g, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			time.Sleep(time.Millisecond) // the scan fills the queue meanwhile
			return countEntry(ctx, tx, e)
		})
		m.wantPoints(5*time.Second, want)
		m.wantReported("{52} trimmed", "{54} changed")
		if listings.Load() > 20 {
			t.Errorf("%d listings for 201 journals", listings.Load())
		}
	})
}

func TestWorkerOutlastsA429AtItsStart(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c, limit := limitedProxy(t, func() string { return "1" })
		limit(time.Minute)
		m := &market{t: t, c: c}
		m.start(c, pointsGroup, countEntry)
		time.Sleep(61 * time.Second)
		m.wantPoints(10*time.Second, m.fill(1, 1))
	})
}

func TestWorkerSaysOnceThatTheClusterTakesNoReports(t *testing.T) {
	for _, refusal := range []error{api.ErrNoRoute, api.ErrForbidden} {
		testnet.Run(t, refusal.Error(), func(t *testing.T) {
			var logged testlog.Log
			defer slog.SetDefault(slog.Default())
			slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
			m := newMarket(t)
			m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == api.PathGroups {
					clienttest.WriteProblem(w, r, refusal)
				}
				return r.URL.Path == api.PathGroups
			})
			g := pointsGroup
			g.MaxLag = time.Minute
			m.start(m.c, g, countEntry)
			m.wantPoints(time.Minute, m.fill(1, 1))
			if strings.Count(logged.String(), "takes no report") != 1 {
				t.Errorf("the log has %s", logged.String())
			}
		})
	}
}

// keepReports returns where the last report of a group is kept.
func (m *market) keepReports() *atomic.Pointer[api.GroupReport] {
	var last atomic.Pointer[api.GroupReport]
	last.Store(&api.GroupReport{})
	m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		var report api.GroupReport
		if r.Method == http.MethodPut && r.URL.Path == api.PathGroups && json.Unmarshal(peekBody(r), &report) == nil {
			last.Store(&report)
		}
		return false
	})
	return &last
}

func TestGroupWithoutMaxLagReportsTheDefault(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		report := m.keepReports()
		m.start(m.c, pointsGroup, countEntry)
		time.Sleep(time.Second)
		if got := report.Load().MaxLagMs; got != (5 * time.Minute).Milliseconds() {
			t.Errorf("the reported MaxLag is %d ms", got)
		}
	})
}
