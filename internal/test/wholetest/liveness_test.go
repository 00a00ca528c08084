//go:build unix

package wholetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/ring"
)

// bound is the time in which everything must work again once the faults have ended.
const bound = 2 * time.Minute

// await calls check until it returns nil. After the bound it returns the last error. A large run adds the time to copy all partitions.
func (w *world) await(check func() error) error {
	end := time.Now().Add(bound)
	if w.large {
		end = end.Add(time.Duration(roundTripsOfACopy*w.shape.partitions) * w.roundTrip())
	}
	return w.awaitUntil(end, check)
}

func (w *world) awaitUntil(end time.Time, check func() error) error {
	for ; ; w.pass(time.Second) {
		err := check()
		if err == nil || time.Now().After(end) || w.failed() {
			return err
		}
		w.line("not yet: %.300v", err)
	}
}

// makeWhole ends all faults, and requires that the cluster becomes whole within the bound. It reports whether that is so.
func (w *world) makeWhole() bool {
	w.event("mend everything, start %v", w.filter((*node).down))
	w.mendNetwork()
	w.mendDisks()
	for _, n := range w.filter((*node).down) {
		w.start(n)
	}
	if w.ruined {
		w.pass(20 * time.Second)
		return false
	}
	if err := w.await(w.checkWhole); err != nil {
		if !w.failed() {
			w.fail("%v after the last fault: %v", bound, err)
			w.describe()
		}
		return false
	}
	w.event("the cluster is whole")
	w.changed, w.destroyed, w.maybeReplicas = false, false, nil
	w.suspended, w.limited = false, false
	for _, n := range w.nodes {
		n.spare = nil
	}
	return true
}

// describe prints what each node says of the cluster.
func (w *world) describe() {
	for _, n := range w.sample(w.filter((*node).running)) {
		c, _ := n.admin.Cluster(w.within(patience))
		moves, _ := n.admin.Moves(w.within(patience))
		h, _ := n.admin.Health(w.within(patience))
		w.event("%v: ready: %v; epoch %d; health: %s %s; moves: %+v", n, w.checkReady(n), c.Epoch, h.State, h.Summary, moves[:min(len(moves), 16)])
		w.line("%v: members: %+v; problems: %+v", n, c.Nodes, h.Problems)
	}
}

// checkWhole returns what keeps the cluster from being whole.
func (w *world) checkWhole() error {
	if err := w.checkWishes(); err != nil {
		return err
	}
	for _, n := range w.filter((*node).present) {
		if err := w.checkReady(n); err != nil {
			return err
		}
	}
	for _, check := range []func(*node) error{w.checkMembers, w.checkHealthy, w.checkTokens, w.checkIndexed, w.probe} {
		for _, n := range w.sample(w.filter((*node).present)) {
			if err := check(n); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *world) checkReady(n *node) error {
	if !n.running() || n.process.node.Load() == nil {
		return fmt.Errorf("%v does not run", n)
	}
	if err := n.process.node.Load().Ready(w.within(patience)); err != nil {
		return fmt.Errorf("%v is not ready: %w", n, err)
	}
	return nil
}

// checkWishes repeats the requests of the operator that have had no effect yet.
func (w *world) checkWishes() error {
	at := w.any(func(n *node) bool { return n.takesReplicas() && w.checkReady(n) == nil })
	if at == nil {
		return errors.New("no node is ready")
	}
	c, err := at.admin.Cluster(w.within(patience))
	if err != nil {
		return err
	}
	if slices.Contains(w.maybeReplicas, c.Replication) {
		w.replicas = c.Replication
	}
	open := errors.Join(w.endSuspension(at), w.endLimit(at))
	for _, n := range w.nodes {
		m, ok := member(c, n.name)
		if !ok || !n.removed && n.drained == (m.State == api.NodeDraining) {
			continue
		}
		open = fmt.Errorf("%v is %s with %d replicas; the operator wants: drained %t, removed %t", n, m.State, m.Replicas, n.drained, n.removed)
		w.tellAt(at, n, m.ID)
	}
	return open
}

// checkMembers requires that n knows exactly the nodes that are present, and that no replica is on the move.
func (w *world) checkMembers(n *node) error {
	if n.removed {
		return fmt.Errorf("%v was removed and still runs", n)
	}
	c, err := n.admin.Cluster(w.within(patience))
	if err != nil {
		return err
	}
	if c.Replication != w.replicas {
		return fmt.Errorf("%v is set to %d replicas, want %d", n, c.Replication, w.replicas)
	}
	replicas := 0
	for _, other := range w.nodes {
		m, ok := member(c, other.name)
		want := api.NodeActive
		if other.drained {
			want = api.NodeDraining
		}
		if ok != other.present() || ok && (!m.Alive || m.State != want || other.drained && m.Replicas > 0) {
			return fmt.Errorf("%v, at epoch %d, knows %v as %+v", n, c.Epoch, other, m)
		}
		replicas += m.Replicas
	}
	if want := w.shape.partitions * min(w.replicas, len(w.filter((*node).takesReplicas))); replicas != want {
		return fmt.Errorf("%v counts %d replicas, want %d", n, replicas, want)
	}
	if moves, err := n.admin.Moves(w.within(patience)); err != nil || len(moves) > 0 {
		return fmt.Errorf("%v lists %d moves: %+v, %v", n, len(moves), moves[:min(len(moves), 16)], err)
	}
	return nil
}

// checkHealthy requires that n reports only problems that are true of a whole cluster.
func (w *world) checkHealthy(n *node) error {
	h, err := n.admin.Health(w.within(patience))
	if err != nil {
		return err
	}
	for _, p := range h.Problems {
		switch {
		case p.Code == "slow_fsync", p.Code == "refused_writes", p.Code == "redis_hangups", p.Code == "misfits_met": // about the last minutes
		case p.Code == "sick_node" && strings.Contains(p.Summary, "on probation"): // which lasts minutes after relapses
		case p.Code == "busy_client" && w.shape.cores == tinyBound:
		case p.Code == "few_replicas" && len(w.filter((*node).takesReplicas)) < w.replicas:
		case p.Code == "vacuum_failed" && w.shape.vacuums: // it lasts until the vacuumer has succeeded
		case p.Code == "vital_zone" && !w.couldSurviveZones():
		default:
			return fmt.Errorf("%v reports %s: %s", n, p.Code, p.Summary)
		}
	}
	return nil
}

// probe writes and reads a key of every partition at n, asks the metadata group, runs a transaction over up to 64 partitions, and
// queries those keys if the run has indexes.
func (w *world) probe(n *node) error {
	keys := w.probeKeys()
	errs := make([]error, len(keys))
	ctx := w.within(patience)
	all := client.NewTxn()
	var wg sync.WaitGroup
	for i, key := range keys {
		if i%max(1, len(keys)/64) == 0 {
			all.Put(key, nil)
		}
		wg.Go(func() {
			if _, errs[i] = n.admin.Put(ctx, key, nil); errs[i] == nil {
				_, errs[i] = n.admin.Get(ctx, key)
			}
		})
	}
	wg.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return fmt.Errorf("%w: partition %d at %v: %w", errGroup, i, n, errs[i])
	}
	if err := n.admin.HoldUpgrade(w.within(patience), false); err != nil { // changes nothing, but needs the group's majority
		return fmt.Errorf("%w: the metadata group at %v: %w", errGroup, n, err)
	}
	if _, err := n.admin.Transact(w.within(patience), all); err != nil {
		return fmt.Errorf("transaction at %v: %w", n, err)
	}
	if err := w.queryProbes(w.within(patience), n.admin); err != nil {
		return fmt.Errorf("query at %v: %w", n, err)
	}
	return nil
}

var errGroup = errors.New("a group is unavailable")

// probeKeys returns a key for each partition.
func (w *world) probeKeys() []string {
	r, err := ring.New(w.shape.partitions)
	w.must(err)
	keys := make([]string, w.shape.partitions)
	for i, missing := 0, len(keys); missing > 0; i++ {
		key := fmt.Sprint("probe/", i)
		p := r.Partition([]byte(key))
		if keys[p] == "" {
			missing--
		}
		keys[p] = key
	}
	return keys
}

// askHealth mends the network and the disks, and leaves down the nodes that are down. Within the bound, health must then agree with
// what requests find. If the nodes that are down cannot be a majority of any group, requests must succeed.
func (w *world) askHealth() bool {
	if len(w.filter((*node).down)) == 0 && !w.killOne() {
		return false
	}
	at := w.any(func(n *node) bool { return n.running() && n.isSettled() && n.process.isMember() })
	if at == nil {
		return true
	}
	w.event("mend the network and the disks, and ask %v for health while %v are down", at, w.filter((*node).down))
	w.mendNetwork()
	w.mendDisks()
	w.pass(20 * time.Second) // until then health may still be what it was
	if err := w.await(func() error { return w.checkHealthIsTrue(at) }); err != nil && !w.failed() {
		w.fail("%v after the last fault: %v", bound, err)
		w.describe()
	}
	return true
}

func (w *world) checkHealthIsTrue(at *node) error {
	if !at.running() {
		return nil // an earlier fault has stopped it
	}
	_ = w.endSuspension(at) // if that fails, so do the requests below
	h, err := at.admin.Health(w.within(patience))
	if err != nil {
		return err
	}
	down := w.filter((*node).down)
	holders := len(w.filter((*node).takesReplicas))
	intact := !w.changed && !w.destroyed && !w.ruined && w.flipped == nil
	switch err := w.probe(at); {
	case err != nil && intact && 2*len(down) < min(w.replicas, holders, 3):
		return fmt.Errorf("only %v are down, but: %w", down, err)
	case errors.Is(err, errGroup) && h.State == api.HealthOK, errors.Is(err, errGroup) && h.State != api.HealthOutage && w.flipped == nil:
		return fmt.Errorf("%v reports %s, %q, but: %w", at, h.State, h.Summary, err)
	case err == nil && h.State == api.HealthOutage:
		return fmt.Errorf("%v reports an outage, %q, but requests succeed", at, h.Summary)
	case intact && h.State == api.HealthOK && slices.ContainsFunc(down, (*node).takesReplicas):
		return fmt.Errorf("%v reports that all is well, but %v are down", at, down)
	}
	w.event("%v reports %s: %s", at, h.State, h.Summary)
	return nil
}

// oneSickNode gives one node of a whole cluster a fault that lasts. Within the bound all other nodes must answer for all partitions.
func (w *world) oneSickNode() bool {
	if w.ruined || w.flipped != nil || w.replicas < 3 || len(w.filter((*node).takesReplicas)) < 3 || !w.makeWhole() || w.replicas < 3 {
		return false
	}
	sick := []*node{w.any((*node).takesReplicas)}
	others := w.filter(func(n *node) bool { return n.present() && n != sick[0] })
	cut := memnet.Link{Cut: true}
	fault := pick(w.rng, "is cut off", "is cut from one node", "cannot send", "cannot receive", "has a stalled disk", "has a full disk")
	switch fault {
	case "is cut off":
		w.setLinks(sick, others, cut)
		w.setLinks(others, sick, cut)
	case "is cut from one node":
		one := []*node{pick(w.rng, others...)}
		w.setLinks(sick, one, cut)
		w.setLinks(one, sick, cut)
		others = append(others, sick...)
	case "cannot send":
		w.setLinks(sick, others, cut)
	case "cannot receive":
		w.setLinks(others, sick, cut)
	case "has a stalled disk":
		sick[0].disk.fsync.Store(int64(8 * time.Second))
	case "has a full disk":
		sick[0].disk.free.Store(minFreeBytes / 8)
	}
	w.event("%v %s", sick[0], fault)
	w.pass(between(w.rng, time.Second, 15*time.Second))
	for _, n := range others {
		if err := w.await(func() error { return w.probe(n) }); err != nil && !w.failed() {
			w.fail("only %v %s, but after %v: %v", sick[0], fault, bound, err)
			w.describe()
		}
	}
	return true
}
