package client_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

var errRefusal = errors.New("not enough money")

// outcomeOf returns the error of fn, or the error that it has panicked with.
func outcomeOf(fn func() error) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = reason.(error)
		}
	}()
	return fn()
}

// TestTxnErrorCountsOnlyAfterConsistentReads has a function that always fails. Another client writes {q}/2 during its first run.
func TestTxnErrorCountsOnlyAfterConsistentReads(t *testing.T) {
	get := func(keys ...string) func(*testing.T, *client.Tx) error {
		return func(t *testing.T, tx *client.Tx) (err error) {
			for _, key := range keys {
				err = errors.Join(err, errorOf(tx.Get(t.Context(), key)))
			}
			return err
		}
	}
	for _, test := range []struct {
		name string
		read func(*testing.T, *client.Tx) error
		runs int
	}{
		{"one read", get("{q}/2"), 1},
		{"one key twice", get("{q}/2", "{q}/2"), 1},
		{"one snapshot", func(t *testing.T, tx *client.Tx) error { return errorOf(tx.GetAll(t.Context(), "acct/1", "{q}/2")) }, 1},
		{"unchanged keys", get("acct/1", "acct/2"), 1},
		{"a changed key", get("acct/1", "{q}/2"), 2},
		{"a range", func(t *testing.T, tx *client.Tx) error {
			return errorOf(tx.List(t.Context(), client.Range{Prefix: "{q}/"}, 10))
		}, 2},
	} {
		for how, fail := range map[string]func() error{"returns": func() error { return errRefusal }, "panics": func() error { panic(errRefusal) }} {
			testnet.Run(t, test.name+" and "+how, func(t *testing.T) {
				_, c := bank(t, 1)
				runs := 0
				err := outcomeOf(func() error {
					return c.Txn(t.Context(), func(tx *client.Tx) error {
						if err := test.read(t, tx); err != nil {
							return err
						}
						if runs++; runs == 1 {
							mustPut(t, c, "{q}/2", "new")
						}
						tx.Delete("acct/1")
						return fail()
					})
				})
				if err != errRefusal || runs != test.runs || balances(t, c) != "150 -7" {
					t.Errorf("%v after %d runs, want %d; balances %s", err, runs, test.runs, balances(t, c))
				}
			})
		}
	}
}

func TestTxnErrorIsThatOfItsFailedCheck(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		onTxn(cluster.Nodes[0], map[int]http.HandlerFunc{1: problem(api.ErrForbidden)})
		err := c.Txn(t.Context(), func(tx *client.Tx) error {
			if err := errors.Join(errorOf(tx.Get(t.Context(), "acct/1")), errorOf(tx.Get(t.Context(), "acct/2"))); err != nil {
				return err
			}
			return errRefusal
		})
		if errors.Is(err, errRefusal) || !errors.Is(err, client.ErrForbidden) || !strings.Contains(err.Error(), errRefusal.Error()) {
			t.Error(err)
		}
	})
}

// A proxy loses the answer of each commit, and refuses its repetition. A check of the unconfirmed reads would meet the commit's own writes.
func TestTxnDoesNotRunAgainAfterUnknownOutcome(t *testing.T) {
	withRig(t, client.Config{}, func(t *testing.T, r *rig) {
		var seen sync.Map
		node := r.node
		r.node = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			key := req.Header.Get(api.HeaderIdempotencyKey)
			if key == "" {
				node.ServeHTTP(w, req)
				return
			}
			if _, again := seen.LoadOrStore(key, true); again {
				plain(http.StatusTooManyRequests)(w, req)
				return
			}
			node.ServeHTTP(httptest.NewRecorder(), req)
			plain(http.StatusBadGateway)(w, req)
		})
		extend := func(key string) func() error {
			return func() error {
				return r.Txn(t.Context(), func(tx *client.Tx) error {
					value, err := tx.Get(t.Context(), key)
					tx.Put(key, append(value, 'x'))
					return err
				}, client.ExactlyOnce())
			}
		}
		errs := r.together(extend("a"), extend("b"), extend("c"), extend("d"))
		r.want(errs, client.ErrUnknownOutcome, client.ErrUnknownOutcome, client.ErrUnknownOutcome, client.ErrUnknownOutcome)
		r.saw("GET a", "GET b", "batch c d")
		for _, key := range []string{"a", "b", "c", "d"} {
			if item, err := r.Get(t.Context(), key); err != nil || string(item.Value) != "x" {
				t.Errorf("%s is %q after one call: %v", key, item.Value, err)
			}
		}
	})
}

// A deposed leader has given the reservation, so its item is outdated. No result of the run with that item may count.
func TestUpdateDoesNotEndWithAnOutdatedItem(t *testing.T) {
	for name, outdated := range map[string]func() ([]byte, error){
		"an error":        func() ([]byte, error) { return nil, errRefusal },
		"a panic":         func() ([]byte, error) { panic(errRefusal) },
		"a refused write": func() ([]byte, error) { return make([]byte, api.DefaultMaxValueBytes+1), nil },
	} {
		testnet.Run(t, name, func(t *testing.T) {
			cluster, c := bank(t, 1)
			onTxn(cluster.Nodes[0], map[int]http.HandlerFunc{1: func(w http.ResponseWriter, _ *http.Request) {
				_, _ = io.WriteString(w, `{"items":[{"key":"acct/1","value":"150","version":1}]}`)
			}})
			var seen []string
			err := outcomeOf(func() error {
				return c.Update(t.Context(), "acct/1", func(old []byte) ([]byte, error) {
					switch seen = append(seen, string(old)); len(seen) {
					case 1:
						mustPut(t, c, "acct/1", "200")
					case 2:
						return outdated()
					}
					return append(old, '0'), nil
				})
			})
			if got := strings.Join(seen, " "); err != nil || got != "150 150 200" || balances(t, c) != "2000 -7" {
				t.Errorf("%v after the values %s; balances %s", err, got, balances(t, c))
			}
		})
	}
}
