package client_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestTxHasTheMethodsOfTxn(t *testing.T) {
	other := map[string]bool{"Get": true, "List": true, "ListKeys": true, "IdempotencyKey": true} // reads return at once; see ExactlyOnce
	for built := range reflect.TypeFor[*client.Txn]().Methods() {
		if other[built.Name] || strings.HasPrefix(built.Name, "Else") {
			continue
		}
		m, same := reflect.TypeFor[*client.Tx]().MethodByName(built.Name)
		same = same && m.Type.NumIn() == built.Type.NumIn()
		for i := 1; same && i < m.Type.NumIn(); i++ {
			same = m.Type.In(i) == built.Type.In(i)
		}
		if !same {
			t.Errorf("Tx lacks %s, or has other parameters", built.Name)
		}
	}
}

func TestTxWritesDocuments(t *testing.T) {
	testnet.Run(t, "with a prefix", func(t *testing.T) {
		j := newJournal(t, 1)
		j.c = j.c.WithPrefix("app/")
		ctx, jobs := t.Context(), client.Range{Prefix: "{jobs}/"}
		j.transact(client.NewTxn().Put("{jobs}/1", nil).Put("{jobs}/2", nil).Put("{old}/1", nil))
		err := j.c.Txn(ctx, func(tx *client.Tx) error {
			tx.PutJSON("order", map[string]int{"n": 2}, client.TTL(time.Hour))
			if got, err := tx.Get(ctx, "order"); string(got) != `{"n":2}` || err != nil {
				t.Errorf("after PutJSON: %s, %v", got, err)
			}
			tx.AddField("order", "/n", -1, client.AtLeast(0))
			tx.Patch("order", map[string]string{"status": "paid"})
			tx.PutAs("note", "text/plain", []byte("x"))
			tx.DeleteFirst(jobs, 1)
			tx.DeleteRange(client.Range{Prefix: "{old}/"})
			tx.Put("{old}/2", []byte("new"))
			for key, fails := range map[string]bool{"order": true, "{jobs}/2": true, "{old}/1": true, "{old}/2": false, "{old}": false} {
				if _, err := tx.GetAll(ctx, key); (err != nil) != fails {
					t.Errorf("read of %s: %v", key, err)
				}
			}
			if _, err := tx.List(ctx, client.Range{Prefix: "{jobs}"}, 10); err == nil {
				t.Error("listed a range after a delete in it")
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for key, want := range map[string]string{
			"order": api.TypeJSON + ` {"n":1,"status":"paid"}`, "note": "text/plain x", "{jobs}/1": " ", "{old}/1": " ",
			"{jobs}/2": "application/octet-stream ", "{old}/2": "application/octet-stream new",
		} {
			if item, _ := j.c.Get(ctx, key); item.ContentType+" "+string(item.Value) != want {
				t.Errorf("%s is %+v, want %s", key, item, want)
			}
		}
	})
}

func TestTxRejectsArguments(t *testing.T) {
	testnet.Run(t, "all", func(t *testing.T) {
		j := newJournal(t, 1)
		for name, fn := range map[string]func(tx *client.Tx){
			"PutJSON":                   func(tx *client.Tx) { tx.PutJSON("k", t.Error) },
			"Patch":                     func(tx *client.Tx) { tx.Patch("k", []byte("{}")) },
			"AddField":                  func(tx *client.Tx) { tx.AddField("k", "", 1) },
			"DeleteFirst":               func(tx *client.Tx) { tx.DeleteFirst(client.Range{Prefix: "{1}"}, 0) },
			"IfNumber":                  func(tx *client.Tx) { tx.IfNumber("k") },
			"a condition after a write": func(tx *client.Tx) { tx.IfNumber("n{1}", client.AtLeast(0)) },
			"a count after a write":     func(tx *client.Tx) { tx.IfEmpty(client.Range{Prefix: "n{1}"}) },
			"a count after an append":   func(tx *client.Tx) { tx.IfEmpty(client.Range{Prefix: j.key + "/"}) },
			"a test of a deleted range": func(tx *client.Tx) { tx.IfExists("{old}/1") },
		} {
			err := j.c.Txn(t.Context(), func(tx *client.Tx) error {
				tx.Add("n{1}", -1)
				tx.Append(j.key, nil)
				tx.DeleteRange(client.Range{Prefix: "{old}/"})
				fn(tx)
				return nil
			})
			if sent := j.cluster.Nodes[0].Requests(); err == nil || len(sent) > 0 {
				t.Errorf("%s: sent %q: %v", name, sent, err)
			}
		}
	})
}

// A false condition ends the transaction, unless it was made from a read that is out of date.
func TestTxConditions(t *testing.T) {
	for name, changeRead := range map[string]bool{"false": false, "false after a stale read": true} {
		testnet.Run(t, name, func(t *testing.T) {
			j := newJournal(t, 1)
			ctx, runs := t.Context(), 0
			j.transact(client.NewTxn().Put("want", []byte("paid")).PutJSON("order", map[string]string{"status": "new"}))
			err := j.c.Txn(ctx, func(tx *client.Tx) error {
				runs++
				if runs > 2 {
					return errors.New("the function runs too often")
				}
				want, err := tx.Get(ctx, "want")
				if changeRead && runs == 1 {
					mustPut(t, j.c, "want", "new")
				}
				tx.IfExists("order")
				tx.IfField("order", "/status", string(want))
				tx.Put("done", []byte("yes"))
				return err
			})
			failed, refused := errors.AsType[*client.TxnFailedError](err)
			switch done := j.value("done") != ""; {
			case changeRead && (err != nil || runs != 2 || !done):
				t.Errorf("%v after %d runs, want a commit of the second", err, runs)
			case !changeRead && (!refused || failed.Failed[0].Index != 1 || runs != 1 || done):
				t.Errorf("%v after %d runs, want a failure of condition 1 in the first", err, runs)
			}
		})
	}
}

func TestTxDoesNotReadAKeyThatItHasDeletedByARange(t *testing.T) {
	testnet.Run(t, "after a put", func(t *testing.T) {
		j, ctx := newJournal(t, 1), t.Context()
		errNotEmpty := errors.New("the cart is not empty")
		err := j.c.Txn(ctx, func(tx *client.Tx) error {
			tx.Put("{cart}/1", []byte("tea"))
			tx.DeleteRange(client.Range{Prefix: "{cart}/"})
			value, err := tx.Get(ctx, "{cart}/1")
			if value != nil {
				return errNotEmpty
			}
			return err
		})
		if errors.Is(err, errNotEmpty) {
			t.Errorf("Txn returned an error about a state that never existed: %v", err)
		}
	})
}
