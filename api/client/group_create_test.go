package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

const definitionKey = "points/at/group/journals"

// sumEntry adds the number of an entry to "points/" + its name, so the sum shows where the group has begun.
func sumEntry(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
	tx.Add("points/"+e.Name, e.Position.Number)
	return nil
}

func fromNowGroup() client.Group {
	g := pointsGroup
	g.FromNow = true
	return g
}

// writesFirstPositions reports whether r is a batch of a creation.
func writesFirstPositions(r *http.Request) bool {
	body := peekBody(r)
	return r.URL.Path == api.PathTxn && bytes.Contains(body, []byte(definitionKey)) && bytes.Contains(body, []byte(keyformat.TypePosition))
}

// scansJournals reports whether r lists the counters.
func scansJournals(r *http.Request) bool {
	return r.URL.Path == api.PathKV && r.URL.Query().Get(api.QueryPrefix) == pointsGroup.Journals
}

// oldJournal writes a journal as a node of 0.9.0 has stored it. It returns the position at its last entry.
func (m *market) oldJournal(name string, entries int64) client.JournalPosition {
	m.t.Helper()
	var last client.JournalPosition
	for last.Number < entries {
		last.Number++
		write := client.NewTxn().Add("ledger/"+name, 1).Put(client.EntryKey("ledger/"+name, last.Number), nil)
		result, err := m.c.Transact(m.t.Context(), write)
		if err != nil {
			m.t.Fatal(err)
		}
		last.Version = result.Results[1].Version
	}
	return last
}

func wantError(t *testing.T, err, want error, text string) {
	t.Helper()
	if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %v with %q", err, want, text)
	}
}

func TestGroupBeginsWhereItsCreationSays(t *testing.T) {
	for name, c := range map[string]struct {
		oldest, now bool
		want        map[string]int64
	}{
		"first":  {want: map[string]int64{"{whole}": 1 + 2 + 3 + 4, "{cut}": 0, "{old}": 1 + 2 + 3, "{later}": 1}},
		"oldest": {oldest: true, want: map[string]int64{"{whole}": 1 + 2 + 3 + 4, "{cut}": 2 + 3 + 4, "{old}": 1 + 2 + 3, "{later}": 1}},
		"now":    {now: true, want: map[string]int64{"{whole}": 4, "{cut}": 4, "{old}": 3, "{later}": 1}},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			m := newMarket(t)
			m.append("{whole}", 3)
			m.append("{cut}", 3)
			m.oldJournal("{old}", 2)
			m.commit(client.NewTxn().Delete(client.EntryKey("ledger/{cut}", 1)).Put("ledger/{balance}", []byte("500")))
			g := pointsGroup
			g.FromFirstLeft, g.FromNow = c.oldest, c.now
			stop := m.start(m.c, g, sumEntry)
			time.Sleep(time.Second)
			stop()
			for name := range c.want {
				m.append(name, 1)
			}
			m.start(m.c, fromNowGroup(), sumEntry) // the option matters only to the creation
			m.wantPoints(time.Second, c.want)
			m.wantStored(map[string]string{"points/at/{balance}": "", "points/at/group/ended": "0"})
		})
	}
}

func TestFromNowKeepsTheEntriesOfALongCreation(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.fill(3, 3)
		var scans atomic.Int64
		m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if !scansJournals(r) {
				return false
			}
			switch scans.Add(1) {
			case 1: // the check before the creation
			case 2:
				time.Sleep(500 * time.Millisecond)
			default: // the worker's own scan, which a new entry must not wait for
				<-r.Context().Done()
			}
			return false
		})
		m.start(m.c, fromNowGroup(), sumEntry)
		time.Sleep(200 * time.Millisecond)
		m.append("{0}", 2)
		m.append("{0}", 1)
		m.append("{new}", 1)
		m.commit(client.NewTxn().Put(client.EntryKey("ledger/{1}", 3), nil))
		m.commit(client.NewTxn().Put(client.EntryKey("ledger/{2}", 1), nil).Append("ledger/{2}", nil))
		m.wantPoints(time.Second, map[string]int64{"{0}": 4 + 5 + 6, "{1}": 0, "{2}": 4, "{new}": 1})
	})
}

func TestWorkersThatStartTogetherWriteEachPositionOnce(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(50, 1)
		var written atomic.Int64
		m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if writesFirstPositions(r) {
				written.Add(int64(bytes.Count(peekBody(r), []byte(keyformat.TypePosition))))
				time.Sleep(time.Second)
			}
			return false
		})
		for range 4 {
			m.start(m.newClient(), pointsGroup, countEntry)
		}
		m.wantPoints(time.Minute, want)
		m.wantReported()
		if written.Load() != 50 {
			t.Errorf("the workers have sent %d first positions for 50 journals", written.Load())
		}
	})
}

func TestAnyWorkerContinuesAnInterruptedCreation(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.fill(20, 2)
		creator := m.newClient()
		var batches atomic.Int64
		m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			refused := writesFirstPositions(r) && batches.Add(1) > 1
			if refused {
				clienttest.WriteProblem(w, r, api.ErrUnavailable)
			}
			return refused
		})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := creator.CreateGroup(ctx, fromNowGroup()); err == nil {
			t.Fatal("the creation was not interrupted")
		}
		m.cluster.Nodes[0].Intercept(nil)
		m.start(m.c, pointsGroup, sumEntry)
		time.Sleep(time.Second)
		m.wantPoints(time.Second, m.fill(20, 1)) // each sum is 3
	})
}

func TestCreationLeavesOutAJournalThatIsDeletedMeanwhile(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.fill(20, 2)
		m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if writesFirstPositions(r) && bytes.Contains(peekBody(r), []byte("ledger/{7}")) {
				m.commit(client.NewTxn(client.Managed()).DeleteRange(client.Range{Prefix: "ledger/{7}"}))
				m.append("{7}", 1)
			}
			return false
		})
		m.create(pointsGroup)
		if n, err := m.c.Count(t.Context(), "points/at/{"); n != 19 || err != nil {
			t.Errorf("%d positions: %v", n, err)
		}
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, map[string]int64{"{6}": 2, "{7}": 1})
	})
}

// Somebody else finishes the creation while this one stalls. A journal without a position has then begun later.
func TestStalledCreationWritesNoPosition(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.fill(1, 2)
		m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if writesFirstPositions(r) {
				m.setState(keyformat.Active)
			}
			return false
		})
		m.create(fromNowGroup())
		m.wantStored(map[string]string{"points/at/{0}": ""})
	})
}

func TestWorkerCreatesNoGroupThatCouldRepeatEffects(t *testing.T) {
	for key, folder := range map[string]string{"sum/{0}": "sum/", "points/at/{0}": "points/at/"} {
		testnet.Run(t, key, func(t *testing.T) {
			m := newMarket(t)
			g := groupWithEffects([]string{"log/", "sum/"})
			m.commit(client.NewTxn().Put(key, []byte("1.0")))
			m.fill(1, 2)
			want := fmt.Sprintf(`the group "points/at/" does not exist, but %q has keys: check Positions, or run "ringkv group create"`, folder)
			wantError(t, m.c.Consume(t.Context(), g, countEntry), client.ErrInvalid, want)
			m.wantStored(map[string]string{definitionKey: ""})
			m.create(g)
			m.wantStored(map[string]string{"points/at/{0}": map[string]string{"sum/": "0@", "points/at/": "1@"}[folder]})
		})
	}
}

func TestLeftoversBelowThePositionsAreNoEffects(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.commit(client.NewTxn().Put("points/at/problems/{0}", nil))
		want := m.fill(1, 1)
		m.start(m.c, groupWithEffects([]string{"points/"}), countEntry)
		m.wantPoints(time.Second, want)
	})
}

func TestWorkerCreatesAGroupBesideEffectsIfNoJournalHasEntries(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.commit(client.NewTxn().Put("points/rules", nil))
		m.start(m.c, pointsGroup, countEntry)
		time.Sleep(time.Second)
		m.wantPoints(time.Second, m.fill(1, 1))
	})
}

func TestWorkerNeedsNoPermissionToReadItsEffects(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(1, 1)
		m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			refused := r.URL.Query().Get(api.QueryPrefix) == "points/"
			if refused {
				clienttest.WriteProblem(w, r, api.ErrForbidden)
			}
			return refused
		})
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, want)
	})
}

func TestAdoptionConvertsEachPosition(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		old := client.NewTxn().Put(definitionKey, []byte("../../ledger/"))
		for _, name := range []string{"{behind}", "{gone}", "{low}", "{replaced}", "{stopped}", "{trimmed}"} {
			at := m.oldJournal(name, 2).String()
			old.Put("points/at/"+name, []byte(at)).Add("points/"+name, 2)
			if name == "{stopped}" {
				old.Put("points/at/problems/"+name, fmt.Appendf(nil, `{"kind":"changed","position":%q,"restarted":true}`, at))
			}
		}
		m.oldJournal("{start}", 1)
		m.oldJournal("{unseen}", 1)
		old.Put("points/at/{start}", []byte("start"))
		old.Add("ledger/{emptied}", 2).Put("points/at/{emptied}", []byte("2.0")).Put("points/at/problems/{emptied}", []byte(`{"emptied":true}`))
		m.commit(old)
		m.append("{behind}", 1)
		m.append("{trimmed}", 1)
		m.commit(client.NewTxn().Delete("ledger/{gone}").Add("ledger/{low}", -1).
			Put(client.EntryKey("ledger/{replaced}", 2), nil).Delete(client.EntryKey("ledger/{trimmed}", 2)))
		m.wantListed("{behind} 1", "{emptied} 0", "{gone} changed", "{low} changed", "{replaced} 0", "{start} 1", "{stopped} changed",
			"{trimmed} 1", "{unseen} 1")
		wantError(t, m.c.Resume(t.Context(), pointsGroup, m.status("{behind}"), client.JournalPosition{Number: 3}),
			client.ErrConditionFailed, "ringkv group create")

		members, err := m.c.Watch(t.Context(), "points/at/live/workers/")
		if err != nil {
			t.Fatal(err)
		}
		defer members.Close()
		m.create(fromNowGroup())
		m.wantStored(map[string]string{
			"points/at/{behind}": "2@0", "points/at/{emptied}": "2@0", "points/at/{start}": "0@0", "points/at/{trimmed}": "2@0",
			"points/at/{unseen}": "0@0", "points/at/{gone}": "2@changed", "points/at/{low}": "2@changed",
			"points/at/{replaced}": "2@changed", "points/at/{stopped}": "2@changed",
		})
		for _, want := range []client.EventKind{client.EventPut, client.EventDelete} { // that makes workers of 0.9.0 scan, and exit
			if change, err := members.Next(t.Context()); err != nil || change.Kind != want {
				t.Errorf("got %+v, %v; want a %s", change, err, want)
			}
		}
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, map[string]int64{"{behind}": 3, "{start}": 1, "{trimmed}": 3, "{unseen}": 1})
		m.wantReported("{gone} changed", "{low} changed", "{replaced} changed", "{stopped} changed")
	})
}

// A worker of 0.9.0 begins two journals before it notices the adoption.
func TestTurnConvertsALatePositionOf090(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.create(pointsGroup)
		for _, name := range []string{"{done}", "{replaced}"} {
			m.commit(client.NewTxn().Put("points/at/"+name, []byte(m.oldJournal(name, 2).String())).Add("points/"+name, 2))
		}
		m.commit(client.NewTxn().Put(client.EntryKey("ledger/{replaced}", 2), nil).Append("ledger/{replaced}", nil))
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, map[string]int64{"{done}": 2, "{replaced}": 2})
		m.wantStored(map[string]string{"points/at/{done}": "2@0", "points/at/{replaced}": "2@changed"})
		wantError(t, m.c.Delete(t.Context(), "points/at/{done}"), client.ErrProtected, "")
	})
}

func TestGroupsWaitForTheUpgrade(t *testing.T) {
	for name, c := range map[string]struct{ managed, list error }{
		"a new node":      {api.ErrUpgradePending, api.ErrUpgradePending},
		"a node of 0.9.0": {&api.InvalidError{Where: "/managed", Detail: "is unknown"}, api.ErrMethod},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			m := newMarket(t)
			m.commit(client.NewTxn().Put(definitionKey, []byte("../../ledger/")).Put("points/at/{1}", []byte(m.oldJournal("{1}", 1).String())))
			m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				switch {
				case bytes.Contains(peekBody(r), []byte(`"managed"`)):
					clienttest.WriteProblem(w, r, c.managed)
				case r.Method == http.MethodGet && r.URL.Path == api.PathGroups:
					clienttest.WriteProblem(w, r, c.list)
				default:
					return false
				}
				return true
			})
			before := fmt.Sprint(m.keys())
			wantError(t, m.c.Consume(t.Context(), pointsGroup, countEntry), client.ErrUpgradePending, "")
			wantError(t, m.c.CreateGroup(t.Context(), client.Group{Journals: "ledger/", Positions: "new/"}), client.ErrUpgradePending, "")
			wantError(t, m.c.DeleteGroup(t.Context(), pointsGroup.Positions), client.ErrUpgradePending, "")
			m.wantListed("{1} 0")
			if after := fmt.Sprint(m.keys()); after != before {
				t.Errorf("the keys were %s, and are %s", before, after)
			}
		})
	}
}
