//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
)

// order is a command of an operator. send runs beside another one, and must not touch the world. note records the result there.
type order struct {
	name string
	send func(ctx context.Context) error
	note func(err error) // may be nil
}

// atOnce sends two orders within the time of a few log entries, either one first. It returns their errors.
func (w *world) atOnce(a, b order) (errA, errB error) {
	ctx, orders := w.within(20*time.Second), [2]order{a, b}
	var errs [2]error
	var delays [2]time.Duration
	delays[w.rng.IntN(2)] = pick[time.Duration](w.rng, 0, 1, 3, 10) * between(w.rng, 0, w.shape.fsync+2*w.shape.latency)
	var senders sync.WaitGroup
	for i, o := range orders {
		senders.Go(func() {
			time.Sleep(delays[i])
			errs[i] = o.send(ctx)
		})
	}
	senders.Wait()
	for i, o := range orders {
		w.event("at once, after %v: %s: %v", delays[i], o.name, errs[i])
		if errors.Is(errs[i], api.ErrInternal) {
			w.fail("%s beside another command: %v", o.name, errs[i])
		}
		if o.note != nil {
			o.note(errs[i])
		}
	}
	return errs[0], errs[1]
}

// twoCommands has two operators drain or remove a node, change the number of replicas, or take a backup. The cluster may refuse either,
// but must become whole as they want it, with a number of replicas that it has not refused. A backup joins the histories.
func (w *world) twoCommands() bool {
	if w.destroyed || w.flipped != nil || w.any((*node).running) == nil {
		return false
	}
	whole := w.rng.IntN(2) == 0 && w.makeWhole()
	var orders []order
	var taken *node // by the first order
	for len(orders) < 2 {
		at := w.any((*node).running)
		n := w.any(func(n *node) bool { return n != taken && n.isSettled() && (n.drained || w.maySpare()) })
		switch kind := w.rng.IntN(4); {
		case kind == 0:
			orders = append(orders, w.backupOrder(at))
		case kind == 1 || n == nil:
			orders = append(orders, w.replicasOrder(at))
		default:
			orders, taken = append(orders, w.memberOrder(at, n, kind == 2)), n
		}
	}
	w.atOnce(orders[0], orders[1])
	if whole {
		w.makeWhole()
	}
	return true
}

// memberOrder removes n, drains it, or ends its drain. If that fails, makeWhole asks again.
func (w *world) memberOrder(at, n *node, remove bool) order {
	verb, call := "refill", at.admin.RefillNode
	switch w.changed = true; {
	case remove:
		verb, call, n.removed, n.mayLeave = "remove", at.admin.RemoveNode, true, true
	case n.drained:
		n.drained = false
	default:
		verb, call, n.drained = "drain", at.admin.DrainNode, true
	}
	c, _ := at.admin.Cluster(w.within(patience))
	m, known := member(c, n.name)
	return order{name: fmt.Sprintf("%s %v at %v", verb, n, at), send: func(ctx context.Context) error {
		if !known {
			return errors.New("the node does not name this member")
		}
		_, err := call(ctx, m.ID)
		return err
	}}
}

func (w *world) replicasOrder(at *node) order {
	n := pick(w.rng, 1, 2, 3, 3, 4, 5)
	return order{
		name: fmt.Sprintf("%d replicas at %v", n, at),
		send: func(ctx context.Context) error { return at.admin.SetReplicas(ctx, n) },
		note: func(err error) {
			switch {
			case err == nil: // the other order may have come later
				w.replicas, w.maybeReplicas, w.changed = n, append(w.maybeReplicas, n), true
			case errors.Is(err, client.ErrUnknownOutcome):
				w.maybeReplicas, w.changed = append(w.maybeReplicas, w.replicas, n), true
			}
		},
	}
}

func (w *world) backupOrder(at *node) order {
	b := &backup{began: w.now()}
	return order{
		name: fmt.Sprint("backup at ", at),
		send: func(ctx context.Context) error {
			stream, err := at.admin.Backup(ctx, "")
			if err != nil {
				return err
			}
			defer stream.Close()
			if b.file, err = io.ReadAll(stream); err == nil {
				_, _, err = backupfile.Verify(bytes.NewReader(b.file), func(*backupfile.Header, int) {})
			}
			return err
		},
		note: func(err error) {
			if b.end = w.now(); err == nil {
				w.backups = append(w.backups, b)
			}
		},
	}
}

// restoreAndUndo is the name of the action that takes a backup, and has restoreInto draw other commands beside its restore.
const restoreAndUndo = "restore-and-undo"

// restoreInto restores a file into the empty cluster of n. The caller checks the keys.
func (w *world) restoreInto(n *node, file []byte) error {
	restore := order{name: "restore", send: func(ctx context.Context) error {
		_, err := n.admin.Restore(ctx, bytes.NewReader(file))
		return err
	}}
	if !slices.Contains(w.shape.actions, restoreAndUndo) {
		return restore.send(w.within(time.Minute))
	}
	for range 4 {
		if w.rng.IntN(2) == 0 {
			_, err := n.admin.Restore(w.within(time.Minute), bytes.NewReader(file[:len(file)-1]))
			w.event("an interrupted restore: %v", err)
		}
		w.add("restores beside an undo", 1)
		restoreErr, undoErr := w.atOnce(restore, order{name: "undo", send: n.admin.GiveUpRestore})
		if restoreErr == nil {
			return nil
		}
		if err := errors.Join(undoErr, w.checkEmpty(n)); err != nil || !errors.Is(restoreErr, api.ErrNotEmpty) {
			return fmt.Errorf("beside an undo: %w; the undo: %v", restoreErr, err)
		}
	}
	for end := w.now() + 4*time.Minute; ; w.pass(10 * time.Second) { // keys that expired before an undo count until they are purged
		first, second := w.atOnce(restore, restore)
		if first == nil || second == nil {
			return nil
		}
		if w.now() > end || w.failed() || w.checkEmpty(n) != nil {
			return errors.Join(first, second)
		}
	}
}

// checkEmpty returns an error unless the cluster of n serves clients, and has neither keys nor access tokens.
func (w *world) checkEmpty(n *node) error {
	for item, err := range n.admin.List(w.within(patience), client.ListOptions{KeysOnly: true}) {
		return errors.Join(fmt.Errorf("the listing begins with %q", item.Key), err)
	}
	if tokens, err := n.process.node.Load().AccessTokens().List(time.Now()); err != nil || len(tokens) > 0 {
		return errors.Join(fmt.Errorf("%d access tokens are there", len(tokens)), err)
	}
	return nil
}
