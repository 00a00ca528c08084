package client_test

import (
	"errors"
	"net/http"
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

func TestTxnErrorWrapsThatOfItsCheck(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		onTxn(cluster.Nodes[0], map[int]http.HandlerFunc{1: problem(api.ErrForbidden)})
		err := c.Txn(t.Context(), func(tx *client.Tx) error {
			if err := errors.Join(errorOf(tx.Get(t.Context(), "acct/1")), errorOf(tx.Get(t.Context(), "acct/2"))); err != nil {
				return err
			}
			return errRefusal
		})
		if !errors.Is(err, errRefusal) || !errors.Is(err, client.ErrForbidden) {
			t.Error(err)
		}
	})
}
