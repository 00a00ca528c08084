//go:build unix

package wholetest

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// leaderOf returns the node that leads the partition of key, and the other nodes.
func (w *world) leaderOf(key string) (leader *node, others []*node) {
	at, err := w.nodes[0].admin.Locate(w.within(patience), key)
	w.must(err)
	leader = w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == at.Leader })]
	return leader, w.filter(func(n *node) bool { return n != leader })
}

// A leader is cut off, and still answers unconfirmed reads. No call of Txn may end with what it has read there.
func TestTxnConfirmsReadsAtCutOffLeader(t *testing.T) {
	errEmpty := errors.New("the account is empty")
	for name, end := range map[string]func(tx *client.Tx) error{
		"an error":         func(*client.Tx) error { return errEmpty },
		"no write":         func(*client.Tx) error { return nil },
		"an invalid write": func(tx *client.Tx) error { tx.Put("", nil); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			playScript(t, distantShape(3, 4, time.Millisecond), func(w *world) {
				leader, others := w.leaderOf("account")
				app := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{leader.http()}, Direct: true, MaxAttempts: 100})
				_, err := app.Put(w.within(patience), "account", []byte("0"))
				w.must(err)
				w.cutBetween([]*node{leader}, others)
				var calls sync.WaitGroup
				var oldReads atomic.Int32
				for range 8 {
					ctx := w.within(2 * time.Minute)
					calls.Go(func() {
						var read []byte
						runs := 0
						err := app.Txn(ctx, func(tx *client.Tx) (err error) {
							runs++
							if read, err = tx.Get(ctx, "account"); string(read) != "0" {
								return err
							}
							oldReads.Add(1)
							return end(tx)
						})
						if err != nil || string(read) != "100" || runs > 2 {
							t.Errorf("run %d has read %q, and Txn returns %v", runs, read, err)
						}
					})
				}
				w.pass(10 * time.Second)
				_, err = others[0].admin.Put(w.within(patience), "account", []byte("100"))
				w.must(err)
				w.mendNetwork()
				if calls.Wait(); oldReads.Load() == 0 {
					w.fail("no read was unconfirmed")
				}
			})
		})
	}
}

// Each caller changes its own two keys. Their commits are still on their way to the partitions when it reads them again.
func TestTxnReadsItsClientsWritesInOneRun(t *testing.T) {
	playScript(t, distantShape(3, 4, time.Millisecond), func(w *world) {
		app := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[0].http()}})
		const callers, each = 24, 10
		var calls sync.WaitGroup
		var runs atomic.Int32
		ctx := w.within(time.Minute)
		for i := range callers {
			calls.Go(func() {
				for range each {
					err := app.Txn(ctx, func(tx *client.Tx) error {
						runs.Add(1)
						for _, key := range []string{fmt.Sprint("a", i), fmt.Sprint("b", i)} {
							value, err := tx.Get(ctx, key)
							if err != nil {
								return err
							}
							tx.Put(key, append(value, 'x'))
						}
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		if calls.Wait(); runs.Load() != callers*each {
			w.fail("%d runs for %d calls", runs.Load(), callers*each)
		}
	})
}
