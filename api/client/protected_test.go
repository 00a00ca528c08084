package client_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestOnlyAppendsAndManagedTransactionsChangeACounter(t *testing.T) {
	testnet.Virtual(t, onlyAppendsAndManagedTransactionsChangeACounter)
}

func onlyAppendsAndManagedTransactionsChangeACounter(t *testing.T) {
	ctx, c := t.Context(), newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs()})
	if _, err := c.Transact(ctx, client.NewTxn().Append("ledger/{7}", []byte("a")).Put("acct/{7}", []byte("500"))); err != nil {
		t.Fatal(err)
	}
	counter, err := c.Get(ctx, "ledger/{7}")
	id, marked := keyformat.JournalOf(counter.ContentType)
	if err != nil || !marked || id == keyformat.AdoptedID {
		t.Fatalf("the counter is %+v, %v; want a random ID", counter, err)
	}
	_, err = c.Put(ctx, "ledger/{7}", []byte("0"))
	if !errors.Is(err, client.ErrProtected) || !strings.Contains(err.Error(), `"ledger/{7}" is a journal's counter: use append`) {
		t.Errorf("a put: %v", err)
	}
	if _, err := c.Transact(ctx, client.NewTxn().Delete("ledger/{7}")); !errors.Is(err, client.ErrProtected) {
		t.Errorf("a delete: %v", err)
	}
	if _, err := c.Transact(ctx, client.NewTxn().Append("acct/{7}", []byte("a"))); !errors.Is(err, client.ErrNotAJournal) {
		t.Errorf("an append to a balance: %v", err)
	}
	end := func(id keyformat.JournalID) error {
		_, err := c.Transact(ctx, client.NewTxn(client.Managed()).IfContentType("ledger/{7}", id.CounterType()).Delete("ledger/{7}"))
		return err
	}
	if err := end(keyformat.AdoptedID); !errors.Is(err, client.ErrConditionFailed) {
		t.Errorf("a managed delete of another journal: %v", err)
	}
	if err := end(id); err != nil {
		t.Errorf("a managed delete: %v", err)
	}
}
