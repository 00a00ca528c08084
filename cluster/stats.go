package cluster

import (
	"context"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/repair/scrub"
	"github.com/ringkv/ringkv/cluster/repair/selfcheck"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/reports"
	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
)

// Stats is a node's state for operators.
type Stats struct {
	Groups     []worker.GroupStatus // the metadata group is ring.MetaPartition
	Alive      int                  // members that gossip believes alive and this node reaches, this node among them
	Suspect    int                  // members that gossip believes alive and this node cannot reach
	Dead       int                  // members that gossip believes dead
	Epoch      uint32
	Expired    uint64         // keys that have expired, in partitions that this node led
	Fsync      metric.Latency // of the raft log
	Apply      metric.Latency // of batches of committed entries, engine commit included
	EngineDisk int64          // bytes
	LogDisk    int64          // bytes
	DiskFree   int64          // bytes
	DiskSpace  worker.DiskUsage
	Scrub      scrub.Stats
	Replicas   selfcheck.Stats

	// In partitions that this node leads:
	LocksHeld     int
	LockWaiters   int
	ExpiryOverdue time.Duration // delay of the oldest expiry that is not applied yet
}

// roleLeader is the worker.GroupStatus.Role of a leader.
const roleLeader = "leader"

// Metrics returns the metrics of the node and its partitions.
func (st *Stats) Metrics() []metric.Sample {
	var all []metric.Sample
	replicas, leaders := 0, 0
	for i := range st.Groups {
		if g := &st.Groups[i]; g.Partition != ring.MetaPartition {
			all = append(all, g.Metrics()...)
			if replicas++; g.Role == roleLeader {
				leaders++
			}
		}
	}
	for p, n := range st.Replicas.Unequal {
		label := strconv.Itoa(int(p))
		if p == ring.MetaPartition {
			label = "metadata"
		}
		all = append(all, metric.Gauge("ringkv_replicas_unequal", n,
			"Replicas that differ from the majority, or all if there is none, when they were compared last; 0: all are equal. "+
				"The partition's leader has it.", "partition", label))
	}
	for state, n := range map[string]int{"alive": st.Alive, "suspect": st.Suspect, "dead": st.Dead} {
		all = append(all, metric.Gauge("ringkv_gossip_members", n,
			"Members by state. suspect: gossip reports them as alive, but this node cannot reach them.", "state", state))
	}
	return append(all,
		metric.Gauge("ringkv_leaders", leaders, "Partitions that this node leads."),
		metric.Gauge("ringkv_replicas", replicas, "Replicas that this node holds."),
		metric.Gauge("ringkv_metadata_epoch", st.Epoch, "Epoch of the cluster metadata that this node knows."),
		metric.Histogram("ringkv_raftlog_fsync_seconds", st.Fsync, "Duration of fsyncs of the raft log."),
		metric.Histogram("ringkv_apply_seconds", st.Apply,
			"Time to apply a batch of committed entries, including the commit in the storage engine."),
		metric.Gauge("ringkv_engine_disk_bytes", st.EngineDisk, "Disk space used by the storage engine in bytes."),
		metric.Gauge("ringkv_raftlog_disk_bytes", st.LogDisk, "Disk space used by the raft log in bytes."),
		metric.Gauge("ringkv_disk_free_bytes", st.DiskFree, "Free space on the file system of the data directory in bytes."),
		metric.Gauge("ringkv_disk_fullness", st.DiskSpace,
			"0: enough space; 1: the node leads no partition, and puts are refused if too few replicas have space; "+
				"2: the node stores no puts; 3: it stores no writes."),
		metric.Counter("ringkv_scrub_passes_total", st.Scrub.Passes, "Complete scrubs of all data on disk since the start."),
		metric.Gauge("ringkv_scrub_last_end_seconds", max(st.Scrub.LastEnd.Unix(), 0),
			"End of the last scrub in Unix time; 0 before the first."),
		metric.Counter("ringkv_refilled_replicas_total", st.Scrub.Restored,
			"Replicas that were damaged on disk and replaced by a snapshot from another node."),
		metric.Gauge("ringkv_damaged_replicas", st.Scrub.Damaged,
			"Replicas that are damaged on disk and not replaced yet. If this stays above 0, see the log."),
		metric.Counter("ringkv_replicas_replaced_total", st.Replicas.Replaced,
			"Replicas of this node that differed from the others and were replaced."),
		metric.Counter("ringkv_expired_keys_total", st.Expired, "Keys that expired in partitions while this node led them."),
		metric.Gauge("ringkv_expiry_overdue_seconds", st.ExpiryOverdue.Seconds(),
			"Delay of the oldest expiry that is due but not applied yet, in partitions that this node leads."),
		metric.Gauge("ringkv_locks_held", st.LocksHeld, "Client locks that are held, in partitions that this node leads."),
		metric.Gauge("ringkv_lock_waiters", st.LockWaiters, "Requests that wait for a client lock, in partitions that this node leads."),
	)
}

// workerStats are the Stats that only the worker knows.
type workerStats struct {
	groups  []worker.GroupStatus
	expired uint64
	logDisk int64
}

// Stats returns the node's present state. If the worker does not answer before ctx ends, its part is that of the last call, so that
// counters never fall.
func (n *Node) Stats(ctx context.Context) Stats {
	st := Stats{
		Fsync: n.timings.fsync.snapshot(), Apply: n.timings.apply.snapshot(),
		EngineDisk: n.engine.DiskBytes(), DiskFree: n.disk.FreeBytes(), DiskSpace: n.disk.Usage(),
		Scrub: n.scrubber.Stats(), Replicas: n.checker.Stats(),
	}
	if s := n.router.State(); s != nil {
		st.Epoch = s.Epoch
	}
	for _, m := range n.gossip.Members() {
		switch {
		case !m.Alive:
			st.Dead++
		case n.reached(m):
			st.Alive++
		default:
			st.Suspect++
		}
	}
	if w := n.workerStats(ctx); w != nil {
		st.Groups, st.Expired, st.LogDisk = w.groups, w.expired, w.logDisk
	}
	for i := range st.Groups {
		if g := &st.Groups[i]; g.Role == roleLeader && g.Partition != ring.MetaPartition {
			st.LocksHeld += g.Leases
			st.LockWaiters += g.ClientLockWaiters
			st.ExpiryOverdue = max(st.ExpiryOverdue, g.Overdue)
		}
	}
	return st
}

// Metrics returns all metrics of the node but those of Local and WatchStats. Append a new one here if Stats does not need it.
func (n *Node) Metrics(ctx context.Context) []metric.Sample {
	st := n.Stats(ctx)
	v := n.engine.View()
	defer v.Close()
	all := append(st.Metrics(), n.traffic.Gate.Metrics()...)
	all = append(all, reports.GroupMetrics(n.consumers.List())...)
	all = append(all, n.indexes.Metrics(ctx)...)
	all = append(all, n.vacuums.Metrics()...)
	return append(all, metric.Flag("ringkv_key_index_complete", storage.IndexComplete(v),
		"1 if the node's index of keys is complete. Otherwise listings read each partition."),
		metric.Counter("ringkv_misfits_met_total", n.traffic.MisfitsMetTotal(),
			"Totals and pages that have met misfits that might match. They have failed, or reported these."),
		metric.Counter("ringkv_peer_frames_sent_total", n.peers.Stats().FramesSent,
			"Frames sent to other nodes. A frame has one or more messages."))
}

// workerStats returns nil until the worker has answered once.
func (n *Node) workerStats(ctx context.Context) *workerStats {
	if !n.proc.IsMember() {
		return nil
	}
	now, err := executor.Ask(ctx, n.executor, func(w *worker.Worker) *workerStats {
		return &workerStats{groups: w.Status(), expired: w.Expired(), logDisk: n.log.Stats().DiskBytes}
	})
	if err != nil {
		return n.lastStats.Load()
	}
	n.lastStats.Store(now)
	return now
}

// reached reports whether this node has a stream to a member, or had one in the last 3 s. It is true for nodes that are no
// members yet.
func (n *Node) reached(m gossip.Member) bool { return m.Node == 0 || n.liveness.Connected(m.Node) }
