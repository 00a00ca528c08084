package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/rangecut"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// node is a simulated node: a disk, and a process while it runs.
type node struct {
	w        *world
	index    int
	name     string
	uuid     string
	zone     string
	id       ring.NodeID // 0 until admitted
	disk     *Disk
	diskLost bool // the disk was emptied, or the node has left: it never restarts
	left     bool // the node was removed and has stopped

	slowFsyncTime time.Duration // maximum time of an fsync while the disk is slow, else 0
	starvedUntil  time.Duration // see starve

	votes map[ring.PartitionID]raftlog.HardState // the last ones that it has sent

	// The process.
	pid         int // counts the processes; events planned by an earlier one are ignored
	worker      *worker.Worker
	sched       *scheduler
	log         *raftlog.Log
	engine      engine.Engine // as used by the worker
	memtables   memtables
	diskUsage   worker.DiskUsage
	diskFault   diskFault
	inbox       []func(*worker.Worker) // calls for the next turn of the worker
	turnPlanned bool
	paused      bool
	pauses      int           // how often
	busyUntil   time.Duration // the worker waits for an fsync until then
	plannedWake time.Duration // latest argument of wakeAt
	tickPeriod  time.Duration
	nextTick    time.Duration
	unanswered  int // requests that the worker has not answered
	leaders     map[ring.PartitionID]ring.NodeID
	txns        *txnService // nil if Config.TxnClients is negative
	changes     *changeLog
	cutTurns    *rangecut.Turns
	inTurn      bool    // the worker is running a turn
	unsynced    []Point // points of commands proposed since the last sync of the log
	readService
}

func (w *world) addNode(name string, first bool) *node {
	n := &node{w: w, index: len(w.nodes), name: name, disk: newDisk(), diskFault: diskFault{remaining: -1}}
	n.votes = make(map[ring.PartitionID]raftlog.HardState)
	n.uuid = fmt.Sprintf("uuid-%d", n.index)
	if w.cfg.Zones > 1 {
		n.zone = fmt.Sprintf("zone-%d", w.rng.IntN(w.cfg.Zones))
	}
	if first {
		n.id = 1
	}
	w.nodes = append(w.nodes, n)
	return n
}

func (n *node) joinRequest() meta.JoinRequest {
	addr := fmt.Sprintf("node-%d", n.index)
	a := meta.JoinRequest{UUID: n.uuid, Name: n.name, HTTP: addr, Peer: addr, Gossip: addr, Zone: n.zone, Weight: 1}
	if n.id != 0 {
		a.ClusterID = clusterID
	}
	return a
}

func (n *node) member() meta.Node {
	a := n.joinRequest()
	return meta.Node{UUID: a.UUID, Name: a.Name, HTTP: a.HTTP, Peer: a.Peer, Gossip: a.Gossip, Zone: a.Zone, Weight: a.Weight}
}

// start starts a new process. A failure is a violation: no fault may damage a disk beyond repair.
func (n *node) start() {
	if n.worker != nil || n.diskLost {
		return
	}
	n.pid++
	n.inbox, n.turnPlanned, n.paused, n.unanswered, n.unsynced = nil, false, false, 0, nil
	n.diskFault, n.diskUsage = diskFault{remaining: -1}, worker.Normal // a node does not start on a full disk
	n.busyUntil = 0
	n.leaders = make(map[ring.PartitionID]ring.NodeID)
	n.tickPeriod = tick*9/10 + n.w.randomDuration(0, tick/5)
	n.nextTick = n.w.now + n.w.randomDuration(0, n.tickPeriod)
	n.readService = newReadService(n)
	n.changes = &changeLog{w: n.w, batches: make(map[ring.PartitionID][]change.Batch)}
	n.w.traceEvent("start", uint64(n.index), uint64(n.pid))
	if err := n.open(); err != nil {
		n.w.violate("node %s cannot start: %w", n.name, err)
		return
	}
	n.checkVotes()
	if n.checkIndex(); n.pid%rebuildEvery == 0 {
		n.enqueue((*worker.Worker).RebuildIndex)
	}
	n.sched = newScheduler(n)
	n.cutTurns = rangecut.NewTurns(n.sched, func() time.Duration { return 0 })
	if n.w.cfg.TxnClients > 0 {
		n.txns = newTxnService(n)
	}
	if !n.w.cfg.NoMemtables {
		n.enqueue(n.updateDiskUsage)
		n.crashAfterStart()
	}
	n.scheduleTick(n.pid)
	n.sched.Go(n.runController)
	n.keepAnnouncing()
	n.wake()
}

// bootstrap creates a cluster of one on this node and starts it.
func (n *node) bootstrap(s *meta.State) error {
	l, err := raftlog.Open(n.disk.FS, LogDir, LogOptions())
	if err != nil {
		return err
	}
	if err := n.openEngine(); err != nil {
		return err
	}
	if err := errors.Join(worker.Bootstrap(l, n.engine, s, 1, feature.Newest), n.engine.Close(), l.Close()); err != nil {
		return err
	}
	n.start()
	return nil
}

func (n *node) open() (err error) {
	defer recoverPanic(&err)
	w := n.w
	if damage := w.cfg.Bugs.Restart; damage != nil {
		if err := damage(n.disk); err != nil {
			return err
		}
	}
	n.disk.FS.Fail = n.fsFails
	if err := n.openEngine(); err != nil {
		return err
	}
	if err := n.openLog(); err != nil {
		return err
	}
	var changes worker.ChangeLog
	if w.cfg.Ranges || w.cfg.Journals {
		changes = n.changes
	}
	wk, err := worker.Open(worker.Config{
		Node: n.id, Log: n.log, Engine: interleaving(n.engine, n), Outbox: &outbox{n: n, pid: n.pid}, States: stateListener{n},
		OpenSnapshot: n.disk.openSnapshot, OnLead: n.onLead, OnInDoubt: n.onInDoubt, OnCheck: n.onCheck, Logger: w.logger(n),
		ElectionTicks: electionTicks, HeartbeatTicks: heartbeatTicks, Changes: changes,
		KeepEntries: keepEntries * w.style.logScale(), LogBytes: logBytes * int64(w.style.logScale()),
		BatchDelay: n.delay(batchDelay), GroupCommitDelay: n.delay(groupCommitDelay),
	}, n.clock())
	if n.worker = wk; err != nil {
		return err
	}
	return wk.Raise(feature.Newest) // a real node adopts the level in the handshake with another one
}

// openLog opens the raft log like a real node. With injected log bugs it skips the checks that would detect them at once, because
// the simulation's own checks must find them.
func (n *node) openLog() (err error) {
	var fs raftlog.FS = probedFS{n.disk.FS, n}
	opts := LogOptions()
	bugs := &n.w.cfg.Bugs
	if bugs.FS != nil {
		fs = bugs.FS(fs)
		_ = n.disk.FS.Remove(LogDir + "/SYNCED") // the log's witness, which a crash may have removed already
	} else if bugs.Restart == nil {
		v := n.engine.View()
		defer v.Close()
		if opts.MinRecord, err = layout.DurableLogRecord(v); err != nil {
			return err
		}
	}
	n.log, err = raftlog.Open(fs, LogDir, opts)
	return err
}

// crash ends the process at once, without answering requests. A power loss may also lose unsynced data.
func (n *node) crash(power bool) {
	if n.worker == nil {
		return
	}
	n.w.traceEvent("crash", uint64(n.index), uint64(n.pid))
	n.w.stats.LostInstalls += n.worker.Installing()
	n.processEnded()
	n.releaseDisk(power)
	if power {
		n.w.stats.PowerLosses++
	} else {
		n.w.stats.Kills++
	}
}

// stop is a graceful shutdown.
func (n *node) stop() {
	if !n.w.cfg.NoMemtables && n.worker.Sync() != nil { // like the loop of a real node
		if !n.diskFault.triggered {
			n.w.violate("node %s: final sync failed on a good disk", n.name)
		}
		n.close()
		n.releaseDisk(false)
		return
	}
	n.close()
	if err := errors.Join(n.engine.Close(), n.log.Close()); err != nil && !n.diskFault.triggered {
		n.w.violate("node %s: close disk: %w", n.name, err)
	}
	n.releaseDisk(false)
}

// workerFailed ends a process after an error of its worker. Like a real node, it first answers all waiting requests.
func (n *node) workerFailed(error) {
	n.w.stats.DiskErrors++
	n.w.stats.LostInstalls += n.worker.Installing()
	n.close()
	n.releaseDisk(n.w.chance(0.5))
	n.restartLater()
}

// close ends the process in order, but leaves its disk open.
func (n *node) close() {
	n.w.traceEvent("close", uint64(n.index), uint64(n.pid))
	wk := n.worker
	n.processEnded()
	wk.Close()
	if n.unanswered != 0 {
		n.w.violate("node %s: %d requests were never answered", n.name, n.unanswered)
	}
}

// processEnded invalidates all events planned by the process.
func (n *node) processEnded() {
	n.worker = nil
	n.suspended = nil
	n.pid++
	n.w.after(0, n.sched.kill) // one of its goroutines may be the caller
	if n.txns != nil {
		n.txns.processEnded()
	}
}

// releaseDisk closes the disk without a sync. After a power loss, unsynced data may be lost.
func (n *node) releaseDisk(power bool) {
	n.countLostCommits()
	if !power {
		n.disk.Engine.Kill()
		n.disk.FS.Kill()
		return
	}
	n.w.stats.LostBatches += n.disk.Engine.Crash(n.w.rng)
	n.disk.FS.Crash(n.w.rng)
}

func (n *node) restartLater() {
	n.w.after(n.w.randomDuration(10*time.Millisecond, 3*time.Second), n.start)
}
