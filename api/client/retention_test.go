package client_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

const retained = "ledger/{1}"

func managedTxn() *client.Txn { return client.NewTxn(client.Managed()) }

// defined returns a transaction that gives a group of the folder "ledger/" this state.
func defined(positions string, state keyformat.GroupState) *client.Txn {
	text, _ := json.Marshal(keyformat.Definition{ID: "g", Journals: keyformat.RelativePath(positions, "ledger/"), State: state})
	return managedTxn().PutAs(positions+keyformat.GroupJournals, keyformat.TypeGroup, text)
}

// placeGroup writes a group with its position in the journal retained, if that is not empty. A position such as 9.0 gives a group of 0.9.0.
func (m *market) placeGroup(positions, position string) {
	m.t.Helper()
	if position != "" && !strings.Contains(position, "@") {
		path := keyformat.RelativePath(positions, "ledger/")
		m.commit(client.NewTxn().Put(positions+keyformat.GroupJournals, []byte(path)).Put(positions+"{1}", []byte(position)))
		return
	}
	t := defined(positions, keyformat.Active).PutAs(positions+keyformat.GroupEnded, keyformat.TypeGroup, []byte("0"))
	if position != "" {
		t.PutAs(positions+"{1}", keyformat.TypePosition, []byte(position))
	}
	m.commit(t)
}

// beforeRequest runs fn once, before the n-th request with this path is served.
func (m *market) beforeRequest(path string, n int64, fn func()) {
	var seen atomic.Int64
	m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == path && seen.Add(1) == n {
			fn()
		}
		return false
	})
}

func everyEntry(int64) bool { return true }

// bothRetentions runs a test with a Trim and with a DeleteJournal that would delete as much as they may of a journal with five entries.
func bothRetentions(t *testing.T, name string, run func(t *testing.T, m *market, retain func(client.TrimOptions) error)) {
	for _, method := range []string{"Trim", "DeleteJournal"} {
		testnet.Run(t, method+"/"+name, func(t *testing.T) {
			m := newMarket(t)
			m.c = m.c.WithPrefix("team/")
			m.stampedJournal(retained, 5, everyEntry)
			run(t, m, func(o client.TrimOptions) (err error) {
				if method == "Trim" {
					o.Keep = 1
					_, err = m.c.Trim(t.Context(), retained, o)
				} else {
					opts := client.DeleteJournalOptions{Positions: o.Positions, NoConsumers: o.NoConsumers, Batch: o.Batch}
					_, err = m.c.DeleteJournal(t.Context(), retained, opts)
				}
				return err
			})
		})
	}
}

func (m *market) wantEntriesFrom(first, last int64) {
	m.t.Helper()
	for n := int64(1); n <= last; n++ {
		if exists, err := m.c.Exists(m.t.Context(), client.EntryKey(retained, n)); exists != (n >= first) || err != nil {
			m.t.Errorf("entry %d exists: %v, %v; want the entries from %d on", n, exists, err, first)
			return
		}
	}
}

func TestRetentionRefuses(t *testing.T) {
	inState := func(state keyformat.GroupState) func(*market) {
		return func(m *market) { m.commit(defined("b/", state)) }
	}
	for name, test := range map[string]struct {
		first func(*market)
		opts  client.TrimOptions
		err   error
		text  string
	}{
		"starting":     {first: inState(keyformat.Starting), err: client.ErrConditionFailed, text: `"b/" is starting`},
		"rolling back": {first: inState(keyformat.RollingBack), err: client.ErrConditionFailed, text: `"b/" is rolling_back`},
		"deleting":     {first: inState(keyformat.Deleting), err: client.ErrConditionFailed, text: `"b/" is deleting`},
		"unknown":      {opts: client.TrimOptions{Positions: []string{"a/", "c/"}}, err: client.ErrInvalid, text: "ringkv group create"},
		"no consumers": {opts: client.TrimOptions{NoConsumers: true}, err: client.ErrInvalid, text: `the group "a/" consumes the journal`},
		"both options": {opts: client.TrimOptions{NoConsumers: true, Positions: []string{"a/"}}, err: client.ErrInvalid, text: "exclude"},
		"another folder": {
			first: func(m *market) { m.commit(client.NewTxn().Put("c/group/journals", []byte("../orders/"))) },
			opts:  client.TrimOptions{Positions: []string{"c/"}}, err: client.ErrInvalid, text: `in "orders/", not those in "ledger/"`,
		},
		"beyond the prefix": {
			first: func(m *market) {
				if _, err := m.newClient().Put(m.t.Context(), "audit/group/journals", []byte("../team/ledger/")); err != nil {
					m.t.Fatal(err)
				}
			},
			err: client.ErrInvalid, text: `the group "audit/" consumes the journal, but lies beyond the client's prefix`,
		},
		"forbidden": {
			first: func(m *market) { m.forbid("team/b/") },
			err:   client.ErrForbidden, text: `the token may not read the positions of the group "b/"`,
		},
		"old nodes": {
			first: func(m *market) {
				m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
					return r.URL.Path == api.PathGroups && refuseWith(w, r, api.ErrUpgradePending)
				})
			},
			err: client.ErrUpgradePending,
		},
	} {
		bothRetentions(t, name, func(t *testing.T, m *market, retain func(client.TrimOptions) error) {
			m.placeGroup("a/", "5@0")
			m.placeGroup("b/", "5@0")
			if test.first != nil {
				test.first(m)
			}
			if err := retain(test.opts); !errors.Is(err, test.err) || !strings.Contains(err.Error(), test.text) {
				t.Errorf("got %v; want %v with %q", err, test.err, test.text)
			}
			m.wantEntriesFrom(1, 5)
		})
	}
}

// forbid refuses every request that names a key with this prefix.
func (m *market) forbid(prefix string) {
	m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		return strings.Contains(r.URL.Path+string(body), prefix) && refuseWith(w, r, api.ErrForbidden)
	})
}

func refuseWith(w http.ResponseWriter, r *http.Request, err error) (handled bool) {
	clienttest.WriteProblem(w, r, err)
	return true
}

func TestRetentionIgnoresTheGroupsOfOtherFolders(t *testing.T) {
	bothRetentions(t, "", func(t *testing.T, m *market, retain func(client.TrimOptions) error) {
		m.commit(client.NewTxn().Put("a/group/journals", []byte("../")).Put("b/group/journals", []byte("../ledger/eu/")))
		if err := retain(client.TrimOptions{NoConsumers: true}); err != nil {
			t.Error(err)
		}
		m.wantEntriesFrom(5, 4)
	})
}

// A rollback begins between the plan and its first step, and may even end.
func TestRetentionYieldsToARollback(t *testing.T) {
	for state, want := range map[keyformat.GroupState]error{keyformat.RollingBack: client.ErrConditionFailed, keyformat.Active: nil} {
		bothRetentions(t, string(state), func(t *testing.T, m *market, retain func(client.TrimOptions) error) {
			m.placeGroup("a/", "5@0")
			m.beforeRequest(api.PathTxn, 1, func() { m.commit(defined("a/", state).PutAs("a/{1}", keyformat.TypePosition, []byte("0@0"))) })
			if err := retain(client.TrimOptions{}); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
			m.wantEntriesFrom(1, 5)
		})
	}
}

// A group starts from now just after the list of groups was made, and entries follow. If the counter were read later, they would be lost.
func TestRetentionKeepsTheEntriesAfterACreation(t *testing.T) {
	bothRetentions(t, "", func(t *testing.T, m *market, retain func(client.TrimOptions) error) {
		var created atomic.Bool
		m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path != api.PathGroups || created.Swap(true) {
				return false
			}
			list := httptest.NewRecorder()
			m.cluster.Nodes[0].Answer(list, r)
			m.placeGroup("a/", "5@0")
			m.append("{1}", 3)
			maps.Copy(w.Header(), list.Header())
			_, _ = w.Write(list.Body.Bytes())
			return true
		})
		if err := retain(client.TrimOptions{}); err != nil {
			t.Error(err)
		}
		if n := len(slices.DeleteFunc(m.keys(), func(key string) bool { return key < client.EntryKey(retained, 5) })); n != 4 {
			t.Errorf("%d of the entries 5 to 8 are left", n)
		}
	})
}

// The journal is deleted between the plan and its first step, and begins again with more entries.
func TestRetentionSparesTheNextJournalWithTheKey(t *testing.T) {
	for name, mark := range map[string]string{"marked": keyformat.AdoptedID.CounterType(), "unmarked": ""} {
		bothRetentions(t, name, func(t *testing.T, m *market, retain func(client.TrimOptions) error) {
			m.commit(managedTxn().PutAs(retained, mark, []byte("5")))
			m.placeGroup("a/", "5@0")
			m.beforeRequest(api.PathTxn, 1, func() {
				m.commit(managedTxn().DeleteRange(client.Range{Prefix: retained}).Delete("a/{1}"))
				m.append("{1}", 9)
			})
			if err := retain(client.TrimOptions{}); err != nil {
				t.Error(err)
			}
			m.wantEntriesFrom(1, 9)
		})
	}
}

func TestLongTrimNoticesANewGroup(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{1}", 5000)
		m.beforeRequest(api.PathTxn, 2, func() { m.placeGroup("a/", "") })
		got, err := m.c.Trim(t.Context(), retained, client.TrimOptions{Keep: 1})
		if got.Deleted != 4096 || got.HeldBy != "a/" || err != nil {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestJournalsOfABatchShareOneListOfGroups(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.fill(3, 2)
		batch, err := m.c.ReadJournalBatch(t.Context(), []string{"ledger/{0}", "ledger/{1}"})
		if err != nil {
			t.Fatal(err)
		}
		lists := func() int {
			return len(slices.DeleteFunc(m.cluster.Nodes[0].Requests(), func(r string) bool { return !strings.Contains(r, api.PathGroups) }))
		}
		m.append("{0}", 5) // a group that the batch lacks may need these
		trimmed, trimErr := m.c.Trim(t.Context(), "ledger/{0}", client.TrimOptions{Keep: 1, Batch: batch})
		deleted, deleteErr := m.c.DeleteJournal(t.Context(), "ledger/{1}", client.DeleteJournalOptions{Batch: batch})
		if n := lists(); trimmed.Deleted != 1 || !deleted.Deleted || n != 1 {
			t.Errorf("got %+v, %v and %+v, %v, with %d lists", trimmed, trimErr, deleted, deleteErr, n)
		}
		m.placeGroup("a/", "")
		if got, err := m.c.Trim(t.Context(), "ledger/{2}", client.TrimOptions{Keep: 1, Batch: batch}); got.HeldBy != "a/" {
			t.Errorf("a journal that the batch lacks: %+v, %v", got, err)
		}
	})
}

func TestDeleteJournalWithManyGroups(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.stampedJournal(retained, 300, everyEntry)
		for i := range 201 {
			m.placeGroup(fmt.Sprintf("g%d/", i), "300@0")
		}
		got, err := m.c.DeleteJournal(t.Context(), retained, client.DeleteJournalOptions{})
		if !errors.Is(err, client.ErrTooLarge) || got.Entries != 0 {
			t.Errorf("with 201 groups: %+v, %v", got, err)
		}
		m.commit(managedTxn().Delete("g200/group/journals"))
		got, err = m.c.DeleteJournal(t.Context(), retained, client.DeleteJournalOptions{})
		if !got.Deleted || m.number("g199/group/ended") != 300 {
			t.Errorf("with 200 groups: %+v, %v", got, err)
		}
	})
}
