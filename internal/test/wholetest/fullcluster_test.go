//go:build unix

package wholetest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// Free bytes at fullness 1 and 2.
const (
	freeWhenLow   = minFreeBytes * 3 / 4
	freeWhenTight = minFreeBytes * 3 / 8
)

// setFree gives all disks so many free bytes, and waits until gossip has spread that.
func (w *world) setFree(free int64) {
	w.event("all nodes have %d MiB free", free>>20)
	for _, n := range w.nodes {
		n.disk.free.Store(free)
	}
	w.pass(5 * time.Second)
}

// fillCluster fills all disks of a whole cluster, beside the workload. Puts must be refused, an ephemeral key must outlive fullness 1, and
// each way to delete must work at fullness 1 or 2.
func (w *world) fillCluster() bool {
	if w.ruined || w.flipped != nil || !w.makeWhole() {
		return false
	}
	c, dir := w.any((*node).running).admin, fmt.Sprintf("full/%d/", w.now().Milliseconds())
	if err := w.await(func() error { return w.putLogs(c, dir) }); err != nil {
		w.fail("a whole cluster takes no puts: %v", err)
		return true
	}
	const ttl = 20 * time.Second // a renewal outlasts a change of leaders
	service, err := c.PutEphemeral(w.within(patience), dir+"service", nil, ttl)
	w.setFree(freeWhenLow) // puts that are under way reach the followers before these refuse them
	if err == nil {
		if w.pass(ttl); service.Err() != nil {
			w.fail("at fullness 1: %v", service.Err())
		}
		_ = service.Close(w.within(patience)) // otherwise it expires
	}
	w.setFree(pick[int64](w.rng, freeWhenLow, freeWhenTight))
	w.emptyLogs(c, dir)
	w.mendDisks()
	return true
}

// putLogs writes the keys that emptyLogs deletes.
func (w *world) putLogs(c *client.Client, dir string) error {
	txn := client.NewTxn()
	for _, name := range []string{"single", "once", "a", "b", "{t}1", "{t}2", "{t}3", "x", "y", "z"} {
		txn.Put(dir+"logs/"+name, []byte("text"))
	}
	_, err := c.Transact(w.within(patience), txn)
	return err
}

// emptyLogs deletes the keys of putLogs from a full cluster, each in another way.
func (w *world) emptyLogs(c *client.Client, dir string) {
	logs := dir + "logs/"
	transact := func(t *client.Txn) error { _, err := c.Transact(w.within(patience), t); return err }
	refused := func(err error) error {
		if errors.Is(err, client.ErrDiskFull) {
			return nil
		}
		return fmt.Errorf("want 507, got %v", err)
	}
	tag, protocol := client.Range{Prefix: logs + "{t}"}, workload.AnyProtocol(w.rng)
	for _, step := range []struct {
		name string
		do   func() error
		left int
	}{
		{"a put", func() error { _, err := c.Put(w.within(patience), logs+"new", nil); return refused(err) }, 10},
		{"a put beside a delete", func() error { return refused(transact(client.NewTxn().Delete(logs+"a").Put(logs+"new", nil))) }, 10},
		{"a delete", func() error { return c.Delete(w.within(patience), logs+"single") }, 9},
		{"a delete with an idempotency key", func() error { return c.Delete(w.within(patience), logs+"once", client.IdempotencyKey(logs)) }, 8},
		{"deletes with a condition", func() error {
			return transact(client.NewTxn(protocol...).IfExists(logs + "x").Delete(logs + "a").Delete(logs + "b"))
		}, 6},
		{"a delete of a range", func() error { return transact(client.NewTxn(protocol...).IfCount(tag, 0, 3).DeleteRange(tag)) }, 3},
		{"DeletePrefix", func() error { _, err := c.DeletePrefix(w.within(patience), logs); return err }, 0},
	} {
		left := -1
		err := w.await(step.do)
		if err == nil {
			err = w.await(func() (err error) { left, err = c.Count(w.within(patience), logs); return err })
		}
		if (err != nil || left != step.left) && !w.failed() {
			w.fail("%s in a full cluster leaves %d keys, want %d: %v", step.name, left, step.left, err)
		}
	}
}

func TestFullClusterTakesWhateverOnlyDeletes(t *testing.T) {
	script(t, func(w *world) {
		c := w.nodes[0].admin
		w.must(errors.Join(w.putLogs(c, "1/"), w.putLogs(c, "2/")))
		w.setFree(freeWhenLow)
		w.emptyLogs(c, "1/")
		w.setFree(freeWhenTight)
		w.emptyLogs(c, "2/")
	})
}

func TestFullClusterTakesRenewalsThatDoNotGrow(t *testing.T) {
	script(t, func(w *world) {
		c, hour := w.nodes[0].admin, client.TTL(time.Hour)
		put := func(key, value string, opts ...client.PutOption) error {
			_, err := c.Put(w.within(patience), key, []byte(value), opts...)
			return err
		}
		transact := func(t *client.Txn) error { _, err := c.Transact(w.within(patience), t); return err }
		expect := func(what string, err, want error) {
			if !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", what, err, want)
			}
		}
		w.must(errors.Join(put("session", "123", hour), put("lasting", "123")))
		service, err := c.PutEphemeral(w.within(patience), "service", []byte("10.0.0.7"), 2*time.Second)
		w.must(err)

		w.setFree(freeWhenLow)
		expect("the ephemeral key", service.Err(), nil)
		expect("a renewal", put("session", "456", hour), nil)
		expect("a renewal of another version", put("session", "456", hour, client.IfMatch(1<<40)), client.ErrConditionFailed)
		expect("a touch", transact(client.NewTxn().Touch("lasting", time.Hour).Touch("session", time.Hour)), nil)
		expect("a longer value", put("session", "4567", hour), client.ErrDiskFull)
		expect("a put without a TTL", put("session", "456"), client.ErrDiskFull)
		expect("a new key", put("new", "", hour), client.ErrDiskFull)

		// The leader admits renewals until gossip tells it. They must not block the deletes behind them.
		for _, n := range w.nodes {
			n.disk.free.Store(freeWhenTight)
			for range 20 {
				if err := put("session", "456", hour); err != nil {
					expect("a renewal while the disks fill", err, client.ErrDiskFull)
				}
				w.pass(20 * time.Millisecond)
			}
		}
		w.pass(5 * time.Second)
		expect("the ephemeral key at fullness 2", service.Err(), client.ErrKeyLost)
		expect("a renewal at fullness 2", put("session", "456", hour), client.ErrDiskFull)
		expect("a touch at fullness 2", transact(client.NewTxn().Touch("session", time.Hour)), client.ErrDiskFull)
		expect("a delete at fullness 2", c.Delete(w.within(patience), "session"), nil)
	})
}

// With one node down, each write needs both others. So one at fullness 2 must keep its space for deletes, and get no put that blocks them.
func TestNodeThatIsDownHasNoRoom(t *testing.T) {
	for name, free := range map[string]int64{"beside a node at fullness 0": plenty, "beside a node at fullness 1": freeWhenLow} {
		t.Run(name, func(t *testing.T) {
			script(t, func(w *world) {
				c := w.nodes[0].admin
				renew := func() error { _, err := c.Put(w.within(patience), "session", nil, client.TTL(time.Hour)); return err }
				w.must(renew())
				w.nodes[0].disk.free.Store(free)
				w.nodes[1].disk.free.Store(freeWhenTight)
				w.kill(w.nodes[2], false)
				w.pass(30 * time.Second)
				if err := renew(); !errors.Is(err, client.ErrDiskFull) {
					t.Errorf("a renewal: got %v, want 507", err)
				}
				if err := c.Delete(w.within(patience), "session"); err != nil {
					t.Errorf("a delete: %v", err)
				}
			})
		})
	}
}
