package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// One request uses a key both as a balance and as a journal. That must be refused, or leave the balance right.
func TestAppendDoesNotChangeABalance(t *testing.T) {
	testnet.Run(t, "same key", func(t *testing.T) {
		j := newJournal(t, 1)
		const account = "acct/{7}"
		j.transact(client.NewTxn().Add(account, 500))
		_, err := j.c.Transact(t.Context(), client.NewTxn().
			Add(account, -60, client.AtLeast(0)).
			AppendJSON(account, map[string]int{"paid": 60}, client.Include("balance", account)))
		if err != nil {
			return
		}
		if item, _ := j.c.Get(t.Context(), account); string(item.Value) != "440" {
			t.Errorf("500 - 60 has committed, and left a balance of %s", item.Value)
		}
	})
}

func TestFakeRefusesAddAndAppendToOneKey(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newJournal(t, 1).c
		_, direct := c.Transact(t.Context(), client.NewTxn().Append("acct/{7}", []byte("paid")).Add("acct/{7}", -60))
		function := c.Txn(t.Context(), func(tx *client.Tx) error {
			tx.Add("acct/{7}", -60)
			tx.Append("acct/{7}", []byte("paid"))
			return nil
		})
		for _, err := range []error{direct, function} {
			if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "a key of its own") {
				t.Errorf("error: %v", err)
			}
		}
	})
}

func TestErrorsNameAByteOrderMark(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c, ctx, text := newJournal(t, 1).c, t.Context(), json.RawMessage("\ufeff{}")
		errorOf := func(_ any, err error) error { return err }
		for i, err := range []error{
			errorOf(c.Patch(ctx, "k", text)),
			errorOf(c.PutJSON(ctx, "k", text)),
			errorOf(c.Transact(ctx, client.NewTxn().PutJSON("k", text))),
			errorOf(c.Transact(ctx, client.NewTxn().AppendJSON("{k}", text))),
			client.Item{Value: text}.JSON(new(any)),
			client.Entry{Value: text}.JSON(new(any)),
		} {
			if !strings.Contains(fmt.Sprint(err), "byte order mark") {
				t.Errorf("call %d: %v", i, err)
			}
		}
	})
}
