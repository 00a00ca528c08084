package sim

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/internal/test/serial"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// simBackup is an attempt to back up the cluster. The history of lists has it as a transaction that reads all of them.
type simBackup struct {
	w       *world
	id      uint64
	gateway *node
	pid     int
	then    func()
	ended   bool

	cut    *consistentcut.Cut
	asked  int // shares whose views are not open yet
	views  map[ring.PartitionID]*backupView
	read   *serial.Handle
	ranges datasetBackup
	placed bool // the item existed before the attempt
	began  time.Duration

	viewedAt time.Duration // when the last view was reported
}

// backupView is a node's view of a partition.
type backupView struct {
	n     *node
	pid   int
	view  engine.View
	clock command.Millis
}

const (
	backupHold   = 250 * time.Millisecond
	backupClient = 2000
)

// startBackups takes one backup after the other, through random nodes.
func (w *world) startBackups() {
	if w.cfg.TxnClients <= 0 || w.cfg.NoBackups {
		return
	}
	var next func()
	next = func() {
		again := func() { w.after(w.randomDuration(10*time.Millisecond, 300*time.Millisecond), next) }
		switch {
		case w.clientsStopped:
		case w.suspender.allSuspended(): // it takes backups itself, and the holds of two would make both void
			again()
		default:
			w.backup(again)
		}
	}
	w.after(w.randomDuration(time.Second, 3*time.Second), next)
}

func (w *world) backup(then func()) {
	gateway := w.randomNode()
	if gateway == nil {
		then()
		return
	}
	w.backups++
	b := &simBackup{w: w, id: w.backups, gateway: gateway, pid: gateway.pid, then: then, views: make(map[ring.PartitionID]*backupView)}
	b.cut = consistentcut.NewCut(w.cfg.Partitions)
	b.placed, b.ranges, b.began = w.workload.itemExists, w.ranges.beginBackup(), w.now
	var reads []serial.Op
	for i := range listKeys {
		reads = append(reads, serial.Read(serial.Key(listKey(i))))
	}
	b.read, _ = w.workload.begin(backupClient, reads)
	w.after(2*backupHold, func() {
		if len(b.views) < w.cfg.Partitions {
			b.void()
		}
	})
	for _, n := range w.runningNodes() {
		w.after(b.delay(), func() { b.hold(n) })
	}
}

// delay returns how late a round reaches a node. Whole transactions fit between an early node and a late one.
func (b *simBackup) delay() time.Duration {
	if b.w.chance(0.3) {
		return b.w.randomDuration(0, backupHold/2)
	}
	return 0
}

// void ends an attempt without a result.
func (b *simBackup) void() {
	if !b.ended {
		b.w.stats.BackupsVoid++
		b.end()
		b.read.Abort()
	}
}

func (b *simBackup) end() {
	b.ended = true
	closed := make(map[engine.View]bool)
	for _, v := range b.views {
		if !closed[v.view] {
			closed[v.view] = true
			v.view.Close()
		}
	}
	b.w.after(0, b.then)
}

// hold is the first round.
func (b *simBackup) hold(n *node) {
	if b.ended {
		return
	}
	b.w.sendOnce(b.gateway, n, func() {
		n.enqueue(func(wk *worker.Worker) {
			led, ok := wk.Hold(b.id, backupHold)
			if !ok {
				return
			}
			if b.w.cfg.Bugs.OneRoundBackup {
				if len(led) > 0 {
					b.asked++
					b.confirm(n, led)
				}
				return
			}
			b.w.sendOnce(n, b.gateway, func() { b.held(n, led) })
		})
	})
}

func (b *simBackup) held(n *node, led []worker.Led) {
	if b.ended || b.gateway.pid != b.pid {
		return
	}
	shares := b.cut.Held(n.id, led)
	b.asked += len(shares)
	for _, id := range slices.Sorted(maps.Keys(shares)) {
		to := b.w.nodeByID(id)
		b.w.after(b.delay(), func() {
			b.w.sendOnce(b.gateway, to, func() { to.runConcurrently(0, func() { b.confirm(to, shares[id]) }) })
		})
	}
}

// confirm is the second round: a node confirms its leaderships, and then opens its view.
func (b *simBackup) confirm(n *node, led []worker.Led) {
	waiting := len(led)
	for _, l := range led {
		q := &pendingRead{confirmed: func(term uint64, err error) {
			if waiting--; err != nil || term != l.Term {
				waiting = -1
			}
			if waiting == 0 {
				n.enqueue(func(wk *worker.Worker) { b.view(n, wk, led) })
			}
		}}
		if !n.readIndex.Read(l.Partition, q) {
			return
		}
	}
	n.processReadIndex()
}

func (b *simBackup) view(n *node, wk *worker.Worker, led []worker.Led) {
	v := wk.ViewHeld(b.id, led)
	if v == nil {
		return
	}
	pid := n.pid
	b.w.sendOnce(n, b.gateway, func() {
		if b.ended || b.gateway.pid != b.pid || n.pid != pid {
			v.Close()
			return
		}
		for _, l := range led {
			b.views[l.Partition] = &backupView{n, pid, v, l.Clock}
		}
		if b.asked--; b.asked == 0 && len(b.views) == b.w.cfg.Partitions {
			b.viewedAt = b.w.now
			b.w.after(b.w.randomDuration(0, time.Second), b.settle) // transactions go on meanwhile
		}
	})
}

// usable ends the attempt if a node with a view has died.
func (b *simBackup) usable() bool {
	for _, v := range b.views {
		if v.n.pid != v.pid || v.n.worker == nil {
			b.void()
			return false
		}
	}
	return true
}

// settle decides which transactions in doubt belong to the backup.
func (b *simBackup) settle() {
	if b.ended || !b.usable() {
		return
	}
	settled := make(map[ring.PartitionID][]consistentcut.Settled)
	waiting := 1
	done := func() {
		if waiting--; waiting == 0 && !b.ended && b.usable() {
			b.finish(settled)
		}
	}
	for p := range ring.PartitionID(b.w.cfg.Partitions) {
		open, err := consistentcut.InDoubt(b.views[p].view, p)
		if err != nil {
			b.w.violate("backup of partition %d: %w", p, err)
			return
		}
		for _, t := range open {
			waiting++
			b.settleTxn(t, func(d command.Decision) {
				if d.Commits() {
					b.w.stats.BackupsSettled++
					settled[p] = append(settled[p], consistentcut.Settled{ID: t.ID, Attempt: t.Attempt, Primary: t.Primary, Decision: d})
				} else {
					b.w.stats.BackupsLeftOut++
				}
				done()
			})
		}
	}
	done()
}

func (b *simBackup) settleTxn(t *command.InDoubtTxn, then func(command.Decision)) {
	var statuses []command.TxnStatus
	for _, p := range t.Participants {
		st, err := storage.ReadTxn(b.views[p].view, p, t.ID)
		if err != nil {
			b.w.violate("backup of transaction %v: %w", t.ID, err)
			return
		}
		statuses = append(statuses, st)
	}
	fate, decision := consistentcut.Settle(t.Attempt, statuses)
	if fate != consistentcut.AsLive {
		then(decision)
		return
	}
	b.askLive(t, then)
}

// askLive waits until the live cluster has decided a transaction.
func (b *simBackup) askLive(t *command.InDoubtTxn, then func(command.Decision)) {
	if b.ended {
		return
	}
	gateway := b.w.randomNode()
	if gateway == nil || b.w.finished {
		b.void()
		return
	}
	read := func(v engine.View) (any, error) { return readState(v, t.Primary, t.ID) }
	b.w.send(gateway, &request{kind: readRecord, group: t.Primary, read: read, done: func(rep reply) {
		state, _ := rep.record.(command.TxnStatus)
		if rep.outcome == answered && state.Decision != command.Undecided {
			then(state.Decision)
			return
		}
		b.w.after(50*time.Millisecond, func() { b.askLive(t, then) })
	}})
}

// finish reads the backup's data and adds them to the history.
func (b *simBackup) finish(settled map[ring.PartitionID][]consistentcut.Settled) {
	w := b.w
	readers := make(map[ring.PartitionID]engine.Reader)
	for p := range ring.PartitionID(w.cfg.Partitions) {
		r, _, err := consistentcut.Apply(b.views[p].view, p, b.views[p].clock, settled[p])
		if err != nil {
			w.violate("backup of partition %d: %w", p, err)
			return
		}
		readers[p] = r
	}
	get := func(key string) (storage.Item, bool) {
		p := w.ring.Partition([]byte(key))
		item, err := storage.Get(readers[p], p, []byte(key))
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			w.violate("backup of key %s: %w", key, err)
		}
		return item, err == nil
	}
	lists := make([][]serial.Value, listKeys)
	for i := range lists {
		item, _ := get(listKey(i))
		lists[i] = w.workload.readList(listKey(i), item.Value, item.Version)
	}
	var others []command.OpResult
	for i := range accountKeys + itemKeys {
		key := accountKey(i)
		if i >= accountKeys {
			key = itemKey(i - accountKeys)
		}
		item, found := get(key)
		others = append(others, command.OpResult{Kind: command.OpGet, Key: []byte(strings.Clone(key)), Value: item.Value, Exists: found})
	}
	w.workload.checkSnapshot(others, b.placed)
	b.ranges.finish(readers)
	w.journals.checkStored(func(p ring.PartitionID) engine.Reader { return readers[p] }, b.began, &w.stats.Journals.BookBackups)
	if err := w.suspender.recordBackup(b, readers, len(settled) > 0); err != nil {
		w.violate("backup of a suspended cluster: %w", err)
	}
	w.stats.Backups++
	b.end()
	b.read.Commit(lists...)
}

// sendOnce delivers a message that may be lost.
func (w *world) sendOnce(from, to *node, do func()) {
	if to == nil {
		return
	}
	if d, ok := w.net.transmit(from, to); ok {
		pid := to.pid
		w.after(d, func() {
			if to.worker != nil && to.pid == pid {
				do()
			}
		})
	}
}
