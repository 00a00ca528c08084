package client_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// letters returns a client of a cluster with the keys {t}/b, {t}/d and {t}/f. Each value is the letter in capitals.
func letters(t *testing.T) *client.Client {
	t.Helper()
	c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs(), Direct: true})
	for _, letter := range []string{"b", "d", "f"} {
		mustPut(t, c, "{t}/"+letter, strings.ToUpper(letter))
	}
	return c
}

func showItems(items []client.Item) string {
	var words []string
	for _, it := range items {
		words = append(words, fmt.Sprintf("%s=%s", strings.TrimPrefix(it.Key, "{t}/"), it.Value))
	}
	return strings.Join(words, " ")
}

func TestRanges(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c, all := letters(t), client.Range{Prefix: "{t}/"}
		pop := client.NewTxn().IdempotencyKey("pop").IfCount(all, 3, client.NoMax).IfEmpty(client.Range{Prefix: "{t}/", Start: "{t}/c", End: "{t}/d"}).
			ListKeys(all, 5).List(all, 2).List(client.Range{Prefix: "{u}"}, 1).DeleteFirst(all, 2)
		for _, replayed := range []bool{false, true} {
			r, err := c.Transact(t.Context(), pop)
			if err != nil {
				t.Fatal(err)
			}
			keys, items, none := r.Results[0].Items, r.Results[1].Items, r.Results[2].Items
			if showItems(keys) != "b= d= f=" || keys[0].Value != nil || showItems(items) != "b=B d=D" || items[0].Version == 0 ||
				none == nil || len(none) > 0 || r.Results[3].Deleted != 2 || r.Replayed != replayed {
				t.Errorf("%+v", r)
			}
		}
		_, err := c.Transact(t.Context(), client.NewTxn().IfEmpty(all).DeleteRange(all))
		if e, ok := errors.AsType[*client.TxnFailedError](err); !ok || string(e.Failed[0].Prefix) != "{t}/" || e.Failed[0].Count != 1 {
			t.Errorf("a false count: %v", err)
		}
		if _, err := c.Transact(t.Context(), client.NewTxn().DeleteFirst(all, 0)); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("a limit of 0: %v", err)
		}
		r, err := c.Transact(t.Context(), client.NewTxn().IfEmpty(all).ElseList(all, 9).ElseListKeys(all, 9).ElseDeleteRange(all))
		if err != nil || showItems(r.Results[0].Items) != "f=F" || showItems(r.Results[1].Items) != "f=" || r.Results[2].Deleted != 1 {
			t.Errorf("else: %+v, %v", r, err)
		}
	})
}

func TestRangeOfTooManyKeys(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c, all := letters(t), client.Range{Prefix: "{t}/"}
		fill := client.NewTxn()
		for i := range api.MaxRangeKeys - 2 {
			fill.Put(fmt.Sprintf("{t}/%04d", i), nil)
		}
		if _, err := c.Transact(t.Context(), fill); err != nil {
			t.Fatal(err)
		}
		_, err := c.Transact(t.Context(), client.NewTxn().DeleteRange(all))
		if e, ok := errors.AsType[*client.TxnFailedError](err); !ok || e.Failed[0].Code != api.FailedTooMany {
			t.Errorf("delete: %v", err)
		}
		err = c.Txn(t.Context(), func(tx *client.Tx) error {
			items, err := tx.List(t.Context(), all, api.MaxRangeKeys)
			if len(items) != api.MaxRangeKeys {
				t.Errorf("%d items, %v", len(items), err)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
		err = c.Txn(t.Context(), func(tx *client.Tx) error {
			tx.Delete("{t}/b")
			_, err := tx.List(t.Context(), all, api.MaxRangeKeys)
			return err
		})
		if !errors.Is(err, api.ErrTooLarge) {
			t.Errorf("a count above the limit: %v", err)
		}
	})
}

// TestRangesWithPrefix shows that the tag may be in the client's prefix, and that the key which is this prefix is in no range.
func TestRangesWithPrefix(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		whole := letters(t)
		mustPut(t, whole, "{t}/", "outside")
		c, all := whole.WithPrefix("{t}/"), client.Range{}
		err := c.Txn(t.Context(), func(tx *client.Tx) error {
			items, err := tx.List(t.Context(), all, 2)
			if len(items) != 2 || items[0].Key != "b" || items[1].Key != "d" {
				t.Errorf("%+v", items)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
		_, err = c.Transact(t.Context(), client.NewTxn().IfEmpty(client.Range{Prefix: "b"}))
		if e, ok := errors.AsType[*client.TxnFailedError](err); !ok || string(e.Failed[0].Prefix) != "b" {
			t.Errorf("a false count: %v", err)
		}
		r, err := c.Transact(t.Context(), client.TxnFromJSON([]byte(`{"then":[{"op":"list","prefix":"","start":"c","end":"e"},{"op":"delete","prefix":""}]}`)))
		if err != nil || len(r.Results[0].Items) != 1 || r.Results[0].Items[0].Key != "d" || r.Results[1].Deleted != 3 {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestTxListSeesItsOwnWrites(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c, all := letters(t), client.Range{Prefix: "{t}/"}
		err := c.Txn(t.Context(), func(tx *client.Tx) error {
			list := func(r client.Range, limit int, want string) {
				t.Helper()
				items, err := tx.List(t.Context(), r, limit)
				if got := showItems(items); err != nil || got != want {
					t.Fatalf("%q, %v, want %q", got, err, want)
				}
				clear(items[0].Value) // it is ours
			}
			list(all, 9, "b=B d=D f=F")
			if value, _ := tx.Get(t.Context(), "{t}/b"); string(value) != "B" {
				t.Errorf("b is %q", value)
			}
			tx.Delete("{t}/b")
			tx.Put("{u}/a", nil)
			list(all, 2, "d=D f=F")
			tx.Put("{t}/a", []byte("new"))
			tx.Put("{t}/d", []byte("changed"))
			tx.Add("{t}/g", 1)
			list(all, 3, "a=new d=changed f=F")
			list(client.Range{Prefix: "{t}/", Start: "{t}/b", End: "{t}/f"}, 9, "d=changed")
			if _, err := tx.List(t.Context(), all, 4); err == nil {
				t.Error("the value of an Add was told before the commit")
			}
			if _, err := tx.List(t.Context(), client.Range{Prefix: "t/"}, 1); !errors.Is(err, api.ErrInvalid) {
				t.Errorf("a prefix without a tag: %v", err)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// TestTxListRunsAgain shows that a transaction runs again exactly if another one changes what it has listed.
func TestTxListRunsAgain(t *testing.T) {
	for _, c := range []struct {
		name   string
		limit  int
		meddle *client.Txn
		runs   int
	}{
		{"insert", 2, client.NewTxn().Put("{t}/c", nil), 2},
		{"insert after a full page", 2, client.NewTxn().Put("{t}/d\x00", nil), 1},
		{"change after a full page", 2, client.NewTxn().Put("{t}/f", nil), 1},
		{"insert after the last key", 4, client.NewTxn().Put("{t}/z", nil), 2},
		{"change of the oldest key", 4, client.NewTxn().Put("{t}/b", nil), 2},
		{"change of the last key", 2, client.NewTxn().Put("{t}/d", nil), 2},
		{"delete", 4, client.NewTxn().Delete("{t}/d"), 2},
		{"move that keeps the count", 4, client.NewTxn().Delete("{t}/b").Put("{t}/a", nil), 2},
	} {
		for _, writes := range []bool{true, false} {
			testnet.Run(t, c.name, func(t *testing.T) {
				cl, runs := letters(t), 0
				err := cl.Txn(t.Context(), func(tx *client.Tx) error {
					_, err := tx.List(t.Context(), client.Range{Prefix: "{t}/"}, c.limit)
					if runs++; runs == 1 && err == nil {
						_, err = cl.Transact(t.Context(), c.meddle)
					}
					if writes {
						tx.Put("result", nil)
					}
					return err
				})
				if err != nil || runs != c.runs {
					t.Errorf("%d runs, %v", runs, err)
				}
			})
		}
	}
}

// TestTxListContradictsGet lets a key exist only while it is listed. Afterwards the Get and the count are both right again.
func TestTxListContradictsGet(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c, runs := letters(t), 0
		err := c.Txn(t.Context(), func(tx *client.Tx) error {
			if runs++; runs > 1 {
				return nil
			}
			_, getErr := tx.Get(t.Context(), "{t}/c")
			mustPut(t, c, "{t}/c", "C")
			_, listErr := tx.List(t.Context(), client.Range{Prefix: "{t}/"}, 9)
			_, moveErr := c.Transact(t.Context(), client.NewTxn().Delete("{t}/c").Put("{t}/e", nil))
			return errors.Join(getErr, listErr, moveErr)
		})
		if err != nil || runs != 2 {
			t.Errorf("%d runs, %v", runs, err)
		}
	})
}
