package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestGroupFindsOldAndNewJournals(t *testing.T) {
	for _, prefix := range []string{"", "team/"} {
		testnet.Run(t, "prefix "+prefix, func(t *testing.T) {
			m := newMarket(t)
			m.c = withOptionalPrefix(m.c, prefix)
			m.append("{1}", 1100) // several pages
			m.append("{1}-old", 2)
			m.start(m.c, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
				if want := fmt.Sprintf("ledger/%s@%s.%d", e.Name, e.Value, e.Position.Version); e.ID() != want {
					t.Errorf("the id is %q, want %q", e.ID(), want)
				}
				return countEntry(ctx, tx, e)
			})
			m.wantPoints(time.Second, map[string]int64{"{1}": 1100, "{1}-old": 2})
			m.append("{1}", 1)
			m.append("{2}", 3)
			m.wantPoints(50*time.Millisecond, map[string]int64{"{1}": 1101, "{2}": 3})
			m.wantListed("{1} 0", "{1}-old 0", "{2} 0")
			m.wantReported()
		})
	}
}

// Reading a key after an Add fails in a shared transaction, but not in one for a single entry.
func TestEntriesThatCannotShareATransaction(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(3, 20)
		g := pointsGroup
		g.Concurrency = 1
		m.start(m.c, g, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if _, err := tx.Get(ctx, "points/"+e.Name); err != nil {
				time.Sleep(time.Second) // longer than a turn
				return err
			}
			return countEntry(ctx, tx, e)
		})
		m.wantPoints(2*time.Minute, want)
		m.wantReported()
	})
}

// docs/consumer-reference.md gives these factors.
func TestCallsOfAFunctionThatReadsItsEffect(t *testing.T) {
	const entries = 300
	for write, factor := range map[string]int64{"add": 3, "put": 1} {
		testnet.Run(t, write, func(t *testing.T) {
			m := newMarket(t)
			want := m.fill(1, entries)
			var calls atomic.Int64
			m.start(m.c, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
				calls.Add(1)
				value, err := tx.Get(ctx, "points/"+e.Name)
				if points, _ := strconv.Atoi(string(value)); write == "put" {
					tx.Put("points/"+e.Name, fmt.Append(nil, points+1))
				} else {
					tx.Add("points/"+e.Name, 1)
				}
				return err
			})
			m.wantPoints(time.Minute, want)
			if got := calls.Load(); got > factor*entries || got < factor*entries*9/10 {
				t.Errorf("%d calls for %d entries, want about %d for each", got, entries, factor)
			}
		})
	}
}

func TestFunctionThatIgnoresAFailedReadSeesEachEntryAlone(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{1}", 3)
		m.start(m.c, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if points, _ := tx.Get(ctx, "points/{1}"); points == nil {
				tx.Add("points/welcome", 1)
			}
			return countEntry(ctx, tx, e)
		})
		m.wantPoints(time.Second, map[string]int64{"{1}": 3, "welcome": 1})
	})
}

func TestProblemsAreContained(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{changed}", 3)
		var runs atomic.Int64
		fn := func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			switch {
			case e.Position.Number != 3:
			case e.Name == "{failing}":
				runs.Add(1)
				return errors.New("no such customer")
			case e.Name == "{panics}":
				panic("nil map")
			}
			return countEntry(ctx, tx, e)
		}
		stop := m.start(m.c, pointsGroup, fn)
		time.Sleep(time.Second)
		stop()
		m.commit(client.NewTxn(client.Managed()).DeleteRange(client.Range{Prefix: "ledger/{changed}"}))
		m.append("{changed}", 3)
		for _, name := range []string{"{changed}", "{failing}", "{fine}", "{panics}", "{trimmed}"} {
			m.append(name, 5)
		}
		m.commit(client.NewTxn().Delete(client.EntryKey("ledger/{trimmed}", 1)))

		m.start(m.c, pointsGroup, fn)
		m.wantPoints(100*time.Millisecond, map[string]int64{"{changed}": 3, "{failing}": 2, "{fine}": 5, "{panics}": 2, "{trimmed}": 0})
		m.wantReported("{changed} changed", "{failing} failing", "{panics} failing", "{trimmed} trimmed")
		m.wantListed("{changed} changed", "{failing} failing", "{fine} 0", "{panics} failing", "{trimmed} trimmed")
		status, err := m.c.JournalStatus(t.Context(), pointsGroup, "{failing}")
		if err != nil || status.Problem.Reason != "entry 3: no such customer" || status.Backlog() != 3 {
			t.Errorf("got %+v, %v", status, err)
		}
		for range 100 { // appends end no pause, and repeat no report
			m.append("{failing}", 1)
			m.append("{trimmed}", 1)
			time.Sleep(3 * time.Second)
		}
		if n := runs.Load(); n < 10 || n > 25 {
			t.Errorf("the failing entry ran %d times in five minutes", n)
		}
		m.wantReported("{failing} failing", "{panics} failing")

		m.resume("{changed}", 3)
		m.resume("{failing}", 3)
		m.resume("{panics}", 3)
		m.resume("{trimmed}", 1)
		m.wantPoints(100*time.Millisecond, map[string]int64{"{changed}": 8, "{failing}": 105, "{panics}": 5, "{trimmed}": 105})
		m.wantStored(map[string]string{"points/at/group/ended": "3"}) // the entries of the first {changed}
		m.wantListed("{changed} 0", "{failing} 0", "{fine} 0", "{panics} 0", "{trimmed} 0")
		if err := m.c.Resume(t.Context(), pointsGroup, status, client.JournalPosition{Number: 3}); !errors.Is(err, client.ErrConditionFailed) {
			t.Errorf("Resume with an old status returned %v", err)
		}
	})
}

func TestFailureThatPassesLeavesNoProblem(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{1}", 5)
		healed := time.Now().Add(time.Second)
		m.start(m.c, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if time.Now().Before(healed) {
				return context.DeadlineExceeded // of the function's own call
			}
			return countEntry(ctx, tx, e)
		})
		m.wantPoints(5*time.Second, map[string]int64{"{1}": 5})
		m.wantReported("{1} failing")
		if n, err := m.c.Count(t.Context(), "points/at/problems/"); n != 0 || err != nil {
			t.Errorf("%d problems are stored: %v", n, err)
		}
	})
}

// The journal keeps its id, so only the stored stop shows that entries 2 and 3 are new.
func TestJournalThatReachesThePositionAgainStaysStopped(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, m.fill(1, 3))
		m.commit(client.NewTxn().Delete(client.EntryKey("ledger/{0}", 2)).Delete(client.EntryKey("ledger/{0}", 3)))
		m.setCounter("{0}", 1)
		time.Sleep(time.Second)
		m.append("{0}", 4)
		m.wantPoints(time.Minute, map[string]int64{"{0}": 3})
		m.wantReported("{0} changed")
		m.wantListed("{0} changed")
		m.resume("{0}", 1)
		m.wantPoints(time.Second, map[string]int64{"{0}": 5})
	})
}

func TestPositionWhoseCounterIsAbsentCanBeRemoved(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, m.fill(1, 3))
		m.commit(client.NewTxn(client.Managed()).DeleteRange(client.Range{Prefix: "ledger/{0}"}))
		time.Sleep(time.Second)
		m.wantReported("{0} changed")
		m.resume("{0}", 0)
		m.wantListed()
		m.wantStored(map[string]string{"points/at/group/ended": "3", "points/at/problems/{0}": ""})
		m.wantPoints(time.Second, m.fill(1, 2))
	})
}

func TestResumeRefusesToRepeatOrToSkipAhead(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, m.fill(1, 3))
		for number, want := range map[int64]string{2: "group rollback", 4: "from 0 to 3", -1: "from 0 to 3"} {
			err := m.c.Resume(t.Context(), pointsGroup, m.status("{0}"), client.JournalPosition{Number: number})
			wantError(t, err, client.ErrInvalid, want)
		}
		m.wantStored(map[string]string{"points/at/{0}": "3@"})
	})
}

func TestTrimmedJournalContinuesWhenItsEntryIsBack(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{1}", 3)
		m.commit(client.NewTxn().Delete(client.EntryKey("ledger/{1}", 2)))
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Minute, map[string]int64{"{1}": 1})
		m.wantListed("{1} trimmed")
		m.commit(client.NewTxn().Put(client.EntryKey("ledger/{1}", 2), nil))
		m.wantPoints(time.Second, map[string]int64{"{1}": 3})
		m.wantListed("{1} 0")
	})
}

// The journal is deleted, and begins again, while the function runs for its first entry.
func TestCommitWithoutAPositionRequiresTheSameJournal(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.start(m.c, pointsGroup, func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
			time.Sleep(2 * time.Second)
			tx.Add("points/"+string(e.Value), 1)
			return nil
		})
		time.Sleep(time.Second)
		m.commit(client.NewTxn().Append("ledger/{1}", []byte("old")))
		time.Sleep(time.Second)
		m.commit(client.NewTxn(client.Managed()).DeleteRange(client.Range{Prefix: "ledger/{1}"}))
		m.commit(client.NewTxn().Append("ledger/{1}", []byte("new")))
		m.wantPoints(time.Minute, map[string]int64{"old": 0, "new": 1})
	})
}

func TestGroupThatBeginsAtWhatIsLeft(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.fill(2, 5)
		m.commit(client.NewTxn().DeleteFirst(client.Range{Prefix: "ledger/{0}/"}, 2).DeleteFirst(client.Range{Prefix: "ledger/{1}/"}, 2))
		g := firstLeftGroup()
		m.create(g)
		m.commit(client.NewTxn().Put("points/{0}", []byte("2"))) // so entry 3 of {1} fails
		m.start(m.c, g, countEntry)
		m.wantPoints(time.Second, map[string]int64{"{0}": 5})
		m.commit(client.NewTxn().Delete(client.EntryKey("ledger/{1}", 3)))
		time.Sleep(time.Minute)
		m.commit(client.NewTxn().Append("ledger/{later}", nil).Append("ledger/{later}", nil).Delete(client.EntryKey("ledger/{later}", 1)))
		time.Sleep(time.Second)
		m.wantListed("{0} 0", "{1} trimmed", "{later} trimmed")
	})
}

func TestWhatIsNoJournalIsReported(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.create(pointsGroup)
		m.fill(2, 1)
		m.commit(client.NewTxn().Put("ledger/{balance}", []byte("500")))
		m.commit(client.NewTxn().Put("ledger/README", nil).Put("ledger/{text}", []byte("x")).Append("ledger/eu/{1}", nil).
			Append("ledger/{2}/eur", nil).Put("points/at/{1}", []byte("soon")).Put("points/at/notes", nil))
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, map[string]int64{"{0}": 1, "{1}": 0})
		m.wantListed("README invalid", "eu/ invalid", "{0} 0", "{1} invalid", "{2}/ invalid", "{balance} invalid", "{text} invalid")
		m.wantReported("README invalid", "eu/ invalid", "{1} invalid", "{2}/ invalid", "{balance} invalid", "{text} invalid")

		m.commit(client.NewTxn().Put("ledger/NOTES", nil).Append("ledger/{0}/usd", nil).Put("ledger/README", nil))
		time.Sleep(time.Second)
		m.wantReported("NOTES invalid", "{0}/ invalid")
		m.append("{3}", 1)
		m.commit(client.NewTxn().Append("ledger/{3}/refunds", nil))
		time.Sleep(time.Second)
		m.wantReason(`"ledger/{3}/refunds" belongs to no journal`)
	})
}

func TestConsumeRefusesBadInput(t *testing.T) {
	for want, g := range map[string]client.Group{
		"separate folders":          {Journals: "ledger/", Positions: "ledger/at/"},
		"overlap":                   {Journals: "at/ledger/", Positions: "at/"},
		`journals is "": it must`:   {Positions: "at/"},
		`positions is "at": it`:     {Journals: "ledger/", Positions: "at"},
		"one folder deeper":         {Journals: "ledger/", Positions: "at/"},
		"MaxLag is 14s: must be":    {Journals: "a/", Positions: "at/", MaxLag: 14 * time.Second},
		"exclude each other":        {Journals: "a/", Positions: "at/", FromNow: true, FromFirstLeft: true},
		`prefix "" is empty`:        {Journals: "a/", Positions: "at/", Effects: []string{""}},
		"within the group's":        {Journals: "a/", Positions: "at/", Effects: []string{"at/sum/"}},
		"must be UTF-8":             {Journals: "a\xff/", Positions: "at/"},
		`no folder ".."`:            {Journals: "a/", Positions: "at/x/", Effects: []string{"at/../b/"}},
		"Concurrency is -1":         {Journals: "a/", Positions: "at/", Concurrency: -1},
		"Takeover is 15ns: must be": {Journals: "a/", Positions: "at/", Takeover: 15},
	} {
		testnet.Run(t, want, func(t *testing.T) {
			m := newMarket(t)
			m.append("eu/{1}", 1)
			g.OnProblem = func(client.JournalProblem) {}
			if err := m.c.Consume(t.Context(), g, countEntry); !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v", err)
			}
			if n, err := m.c.Count(t.Context(), "at"); n != 0 || err != nil {
				t.Errorf("it has left %d keys: %v", n, err)
			}
		})
	}
}

func TestLongBacklogsDelayNoOtherJournal(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.fill(4, 200)
		g := pointsGroup
		g.Concurrency = 2
		m.start(m.c, g, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			time.Sleep(100 * time.Millisecond)
			return countEntry(ctx, tx, e)
		})
		time.Sleep(time.Second)
		m.append("{new}", 1)
		m.wantPoints(time.Second, map[string]int64{"{new}": 1})
	})
}

func TestWorkersDivideTheJournalsAndTakeOver(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		var runs [3]atomic.Int64
		var clients [3]*client.Client
		var stops [3]func()
		for i := range runs {
			clients[i] = m.newClient()
			stops[i] = m.start(clients[i], pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
				runs[i].Add(1)
				return countEntry(ctx, tx, e)
			})
		}
		time.Sleep(time.Second)
		m.wantPoints(time.Second, m.fill(90, 1))
		if a, b, c := runs[0].Load(), runs[1].Load(), runs[2].Load(); a+b+c != 90 || min(a, b, c) == 0 {
			t.Errorf("the workers ran the function %d, %d and %d times for 90 entries", a, b, c)
		}
		_ = clients[0].Close() // it cannot delete its key
		want := m.fill(90, 1)
		for range 14 {
			time.Sleep(time.Second)
			m.cluster.Advance(time.Second)
		}
		m.wantPoints(time.Second, want)
		want = m.fill(90, 1)
		stops[1]()
		m.wantPoints(time.Second, want)
		m.wantReported()
	})
}

// The workers' keys expire at once, so each takes all journals for its own.
func TestWorkersAtTheSameJournalCostOnlyTime(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		var runs atomic.Int64
		for range 3 {
			m.start(m.newClient(), pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
				runs.Add(1)
				time.Sleep(10 * time.Millisecond)
				return countEntry(ctx, tx, e)
			})
		}
		time.Sleep(1100 * time.Millisecond) // two of them wait for the creation
		m.cluster.Advance(time.Minute)
		m.wantPoints(time.Minute, m.fill(3, 50))
		if runs.Load() <= 150 {
			t.Error("the workers have not met")
		}
		m.wantReported()
	})
}

func TestWorkerOutlastsAnOutageAndLostEvents(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		var refused atomic.Int64
		worker := newClient(t, client.Config{Nodes: m.cluster.Addrs(), Direct: true, Name: "worker"})
		m.start(worker, pointsGroup, countEntry)
		m.wantPoints(time.Second, m.fill(3, 1))
		node := m.cluster.Nodes[0]
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.Header.Get(api.HeaderClient) == "worker" || r.URL.Path == api.PathWatch {
				clienttest.WriteProblem(w, r, api.ErrUnavailable)
				return true
			}
			return false
		})
		node.CloseClientConnections()
		want := m.fill(5, 2)
		time.Sleep(5 * time.Minute) // less than the time between scans
		m.cluster.Advance(5 * time.Minute)
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.Header.Get(api.HeaderLastEventID) != "" {
				refused.Add(1)
				clienttest.WriteProblem(w, r, api.ErrCursorTooOld)
				return true
			}
			return false
		})
		m.wantPoints(10*time.Second, want)
		if refused.Load() == 0 {
			t.Error("no watch has lost its events")
		}
		m.wantReported()
	})
}

func TestIdleWorkerSendsFewRequests(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(200, 1)
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, want)
		before := len(m.cluster.Nodes[0].Requests())
		time.Sleep(11 * time.Minute) // with one scan
		if n := len(m.cluster.Nodes[0].Requests()) - before; n > 11*60/2 {
			t.Errorf("%d requests in eleven minutes", n)
		}
	})
}

func TestHookSeesEachTransactionOfAGroup(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(3, 3) // the second and the third entry share a transaction
		var log callLog
		c := newClient(t, client.Config{Nodes: m.cluster.Addrs(), Hook: log.hook})
		m.start(c, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if e.Name == "{0}" && e.Position.Number == 1 {
				_, _ = c.Exists(ctx, "own call")
			}
			return countEntry(ctx, tx, e)
		})
		m.wantPoints(time.Hour, want)
		for range c.Journals(t.Context(), client.Group{Journals: "ledger/"}) {
		}
		calls, open := log.take()
		ops := make(map[string]int)
		for _, call := range calls {
			ops[call.Op]++
		}
		if fmt.Sprint(ops) != "map[exists:1 list:1 txn:6]" || open != 0 {
			t.Errorf("the hook got %v, and %d calls that have not ended", ops, open)
		}
	})
}
