package client_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// setState changes the state in the group's definition.
func (m *market) setState(state keyformat.GroupState) {
	m.t.Helper()
	var d keyformat.Definition
	item, err := m.c.Get(m.t.Context(), definitionKey)
	if err != nil || item.JSON(&d) != nil {
		m.t.Errorf("the definition is %q: %v", item.Value, err)
	}
	d.State = state
	value, _ := json.Marshal(d)
	m.commit(client.NewTxn(client.Managed()).PutAs(definitionKey, keyformat.TypeGroup, value))
}

// rewind writes the position before entry 1, as a rollback does.
func (m *market) rewind(name string) {
	m.t.Helper()
	counter, err := m.c.Get(m.t.Context(), "ledger/"+name)
	if err != nil {
		m.t.Fatal(err)
	}
	id, _ := keyformat.JournalOf(counter.ContentType)
	start := keyformat.Position{Journal: id}
	m.commit(client.NewTxn(client.Managed()).PutAs("points/at/"+name, keyformat.TypePosition, []byte(start.String())))
}

// The appends come before the worker's next look at the definition, so each turn must read it itself.
func TestWorkersWaitWhileTheGroupIsRolledBack(t *testing.T) {
	for _, journals := range []int{2, 12} { // many journals share their reads
		testnet.Run(t, fmt.Sprint(journals), func(t *testing.T) {
			m := newMarket(t)
			g := pointsGroup
			g.Concurrency = 1
			m.start(m.c, g, countEntry)
			time.Sleep(time.Second)
			before := m.fill(journals, 2)
			m.append("{idle}", 1)
			m.wantPoints(time.Second, before)

			m.setState(keyformat.RollingBack)
			appends, want := client.NewTxn(), map[string]int64{"{idle}": 1}
			for name := range before {
				appends.Append("ledger/"+name, nil)
				want[name] = 3
			}
			m.commit(appends)
			m.wantPoints(time.Minute, before)
			m.wantReason("is rolling_back")
			wantError(t, m.c.CreateGroup(t.Context(), groupWithEffects([]string{"x/"})), client.ErrConditionFailed, "ringkv group rollback")
			wantError(t, m.c.Resume(t.Context(), g, m.status("{0}"), client.JournalPosition{Number: 3}), client.ErrConditionFailed, "rolling_back")

			for name := range want {
				m.rewind(name)
				m.commit(client.NewTxn().Delete("points/" + name))
			}
			m.setState(keyformat.Active)
			m.wantPoints(2*time.Second, want)
		})
	}
}

// No entry is appended, but the effects are incomplete.
func TestInterruptedRollbackCountsAsLag(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		report := m.keepReports()
		m.start(m.c, pointsGroup, countEntry)
		time.Sleep(time.Second)
		m.setState(keyformat.RollingBack)
		time.Sleep(time.Minute)
		if lag := report.Load().LagMs; lag < 50_000 {
			t.Errorf("after a minute the reported lag is %d ms", lag)
		}
		m.setState(keyformat.Active)
		time.Sleep(10 * time.Second)
		if lag := report.Load().LagMs; lag != 0 {
			t.Errorf("the active group reports a lag of %d ms", lag)
		}
	})
}

func TestIdleWorkerNoticesARollbackThatItHasNotSeen(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.start(m.c, pointsGroup, countEntry)
		want := m.fill(1, 2)
		m.wantPoints(time.Second, want)
		m.rewind("{0}")
		m.commit(client.NewTxn().Delete("points/{0}"))
		m.setState(keyformat.Active)
		m.wantPoints(5*time.Second, want)
	})
}

func TestDeleteGroupKeepsTheEffectsAndOtherKeys(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.c = m.c.WithPrefix("team/")
		m.fill(2, 1)
		m.commit(client.NewTxn().Delete(client.EntryKey("ledger/{1}", 1)))
		stop := m.start(m.c, pointsGroup, countEntry)
		time.Sleep(time.Second)
		m.create(client.Group{Journals: "none/", Positions: "points/at/inner/"})
		m.commit(client.NewTxn().Put("points/at/{note}", []byte("mine")))
		wantError(t, m.c.DeleteGroup(t.Context(), "points/at/"), client.ErrConditionFailed, "stop them first")
		m.wantListed("{0} 0", "{1} trimmed", "{note} invalid")
		stop()
		if err := m.c.DeleteGroup(t.Context(), "points/at/"); err != nil {
			t.Fatal(err)
		}
		left := slices.DeleteFunc(m.keys(), func(key string) bool { return strings.HasPrefix(key, "ledger/") })
		if got := fmt.Sprint(left); got != "[points/at/inner/group/ended points/at/inner/group/journals points/at/{note} points/{0}]" {
			t.Errorf("it has left %s", got)
		}
		wantError(t, m.c.DeleteGroup(t.Context(), "points/at/"), client.ErrNotFound, "ringkv group list")
	})
}

func TestDeleteGroupDeletesOldAndDamagedGroups(t *testing.T) {
	for name, write := range map[string]*client.Txn{
		"of 0.9.0": client.NewTxn().Put(definitionKey, []byte("../../ledger/")),
		"damaged":  client.NewTxn(client.Managed()).PutAs(definitionKey, keyformat.TypeGroup, []byte("{")),
	} {
		testnet.Run(t, name, func(t *testing.T) {
			m := newMarket(t)
			m.commit(write.Put("points/at/{1}", []byte("2.7")).Put("points/at/{2}", []byte("start")).Put("points/at/problems/{1}", []byte("{}")))
			if err := m.c.DeleteGroup(t.Context(), "points/at/"); err != nil || len(m.keys()) > 0 {
				t.Errorf("it has left %q: %v", m.keys(), err)
			}
		})
	}
}

// A worker that starts in between must not take the journals for new ones.
func TestInterruptedDeleteOfAGroupCanBeRepeated(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		stop := m.start(m.c, pointsGroup, countEntry)
		want := m.fill(3, 1)
		m.wantPoints(time.Second, want)
		stop()
		m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			refused := bytes.Contains(peekBody(r), []byte(`"delete","key":"points/at/group/ended"`))
			if refused {
				clienttest.WriteProblem(w, r, api.ErrForbidden)
			}
			return refused
		})
		wantError(t, m.c.DeleteGroup(t.Context(), "points/at/"), client.ErrForbidden, "")
		m.cluster.Nodes[0].Intercept(nil)
		m.wantStored(map[string]string{"points/at/{0}": ""})

		ended := make(chan error)
		go func() { ended <- m.c.Consume(t.Context(), pointsGroup, sumEntry) }()
		m.wantPoints(10*time.Second, want)
		if err := m.c.DeleteGroup(t.Context(), "points/at/"); err != nil {
			t.Error(err)
		}
		wantError(t, <-ended, client.ErrNotFound, "it was deleted")
		wantError(t, m.c.Consume(t.Context(), pointsGroup, sumEntry), client.ErrInvalid, `"points/" has keys`)
		m.wantPoints(0, want)
	})
}
