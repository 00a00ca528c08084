package client_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// deleteKeys deletes the keys with a prefix. It returns a transaction that restores them.
func (m *market) deleteKeys(prefix string) (restore *client.Txn) {
	m.t.Helper()
	restore, remove := client.NewTxn(), client.NewTxn()
	for item, err := range m.c.List(m.t.Context(), client.ListOptions{Prefix: prefix}) {
		if err != nil {
			m.t.Fatal(err)
		}
		remove.Delete(item.Key)
		if !strings.Contains(item.Key, "/live/") {
			restore.Put(item.Key, item.Value)
		}
	}
	m.commit(remove)
	return restore
}

// A mistaken delete removes the positions and the effects. Appends wake the journals, and the loss of a worker's key starts a scan.
func TestWorkersWaitWhileThePositionsAreDeleted(t *testing.T) {
	for _, c := range []struct{ workers, journals int }{{1, 2}, {1, 12}, {2, 12}} { // many journals share their reads
		testnet.Run(t, fmt.Sprintf("%+v", c), func(t *testing.T) {
			m := newMarket(t)
			g := pointsGroup
			g.Concurrency = 1
			for range c.workers {
				m.start(m.newClient(), g, countEntry)
			}
			want := m.fill(c.journals, 2)
			m.wantPoints(time.Second, want)
			m.commit(client.NewTxn().Delete(client.EntryKey("ledger/{0}", 1))) // without a position it would stop at "start"

			restore, appends := m.deleteKeys("points/"), client.NewTxn()
			want["{new}"] = 0
			for name := range want {
				appends.Append("ledger/"+name, nil)
				want[name]++
			}
			m.commit(appends)
			time.Sleep(time.Minute)
			for _, key := range m.keys() {
				if strings.HasPrefix(key, "points/") && !strings.Contains(key, "/live/") {
					t.Errorf("a worker has written %s", key)
				}
			}
			m.wantReason(`"points/at/group/journals" is gone`)

			m.commit(restore)
			m.wantPoints(5*time.Second, want)
		})
	}
}

// Only journals without a position wait. These have positions, and their worker leaves without handling the second entry.
func TestTakeoverWhileTheFolderKeyIsGone(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.start(m.newClient(), pointsGroup, countEntry)
		stop := m.start(m.newClient(), pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if e.Position.Number > 1 {
				<-ctx.Done()
				return ctx.Err()
			}
			return countEntry(ctx, tx, e)
		})
		want := m.fill(12, 1)
		m.wantPoints(5*time.Second, want)
		m.commit(client.NewTxn().Delete("points/at/group/journals"))
		for _, name := range slices.Sorted(maps.Keys(want)) {
			m.append(name, 1)
			want[name]++
			m.append(name+"new", 1)
			want[name+"new"] = 0
		}
		time.Sleep(time.Second)
		stop()
		m.wantPoints(5*time.Second, want)

		m.commit(client.NewTxn().Put("points/at/group/journals", []byte("../../ledger/")))
		for name := range want {
			want[name] = max(want[name], 1)
		}
		m.wantPoints(5*time.Second, want)
	})
}

// The manual's way to replay: the worker that starts stores the folder again.
func TestWorkerThatStartsAfterADeleteOfThePositionsBeginsAgain(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		stop := m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, m.fill(1, 2))
		m.deleteKeys("points/")
		m.append("{0}", 1)
		m.wantPoints(time.Hour, map[string]int64{"{0}": 0})
		stop()
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, map[string]int64{"{0}": 3})
	})
}

// The delete of a worker's key makes the other workers scan. By then they must be able to see that the group's keys are being deleted.
func TestDeletePrefixBeginsAGroupWithTheKeyOfItsFolder(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		const folderKey = "points/at/group/journals"
		m := newMarket(t)
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, m.fill(50, 1))
		var left atomic.Int64
		m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(body))
			if r.URL.Path == api.PathTxn && bytes.Contains(body, []byte(folderKey)) {
				time.Sleep(time.Second) // its partition is slow
				positions, _ := m.c.Count(t.Context(), "points/at/{")
				left.Store(int64(positions))
			}
			return false
		})
		if _, err := m.c.DeletePrefix(t.Context(), "points/at/"); err != nil || left.Load() != 50 {
			t.Errorf("%d of 50 positions were left at the delete of %s: %v", left.Load(), folderKey, err)
		}
	})
}

// restoreFirst writes what the first transaction of a journal's restore does: the counter, together with the first entry.
func (m *market) restoreFirst(name string, counter int) {
	m.commit(client.NewTxn().Put("ledger/"+name, fmt.Append(nil, counter)).Put(client.EntryKey("ledger/"+name, 1), nil))
}

// The worker restarts between a restore's first transaction and its other entries.
func TestRestoredEntriesOfAnEmptiedJournalAreHandledOrKept(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		stop := m.start(m.c, firstLeftGroup(), countEntry)
		m.restoreFirst("{1}", 2)
		time.Sleep(time.Second)
		stop()
		m.commit(client.NewTxn().Put(client.EntryKey("ledger/{1}", 2), nil))
		m.start(m.c, firstLeftGroup(), countEntry)
		time.Sleep(time.Hour)
		result, err := m.c.DeleteJournal(t.Context(), "ledger/{1}", client.DeleteJournalOptions{Positions: []string{pointsGroup.Positions}})
		m.wantListed("{1} trimmed")
		m.resume("{1}", 1)
		time.Sleep(time.Second)
		if got := m.number("points/{1}"); got != 2 {
			t.Errorf("%d of 2 entries are handled; DeleteJournal returned %+v, %v", got, result, err)
		}
	})
}

// Appends continue while a restore runs. One comes between its first transaction and its other entries, while the worker runs.
func TestAppendDuringARestoreHidesNoEntry(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.start(m.c, firstLeftGroup(), countEntry)
		m.restoreFirst("{1}", 2)
		time.Sleep(time.Second)
		m.append("{1}", 1)
		time.Sleep(time.Second)
		m.commit(client.NewTxn().Put(client.EntryKey("ledger/{1}", 2), nil))
		m.wantPoints(time.Second, map[string]int64{"{1}": 1})
		m.wantListed("{1} trimmed")
		m.resume("{1}", 1)
		m.wantPoints(time.Hour, map[string]int64{"{1}": 3})
	})
}

// A worker of 0.8.0 has begun at the end of a journal without entries, and has stored a mark in place of a problem.
func TestMarkOfAnEmptiedJournalIsNoProblem(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.commit(client.NewTxn().Add("ledger/{1}", 2).Add("points/{1}", 2).
			Put("points/at/{1}", []byte("2.0")).Put("points/at/problems/{1}", []byte(`{"emptied":true}`)))
		m.start(m.c, firstLeftGroup(), countEntry)
		time.Sleep(time.Second)
		m.wantListed("{1} 0")
		m.append("{1}", 1)
		m.wantPoints(time.Second, map[string]int64{"{1}": 3})
		m.wantReported()
		if slices.Contains(m.keys(), "points/at/problems/{1}") {
			t.Error("the commit has left the mark")
		}
	})
}
