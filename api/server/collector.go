package server

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ringkv/ringkv/ring"
)

// statsCollector exports Store.Stats, which it reads once for each scrape. clusterCollector has what alerts need beside.
type statsCollector struct {
	store Store

	role, term, commit, applied, lag, keys, bytes *prometheus.Desc
	unpurged                                      *prometheus.Desc
	leaders, replicas, epoch, members             *prometheus.Desc
	fsync, apply                                  *prometheus.Desc
	engineDisk, logDisk, diskFree, diskFullness   *prometheus.Desc
	scrubPasses, scrubEnd, refilled, damaged      *prometheus.Desc
	expired, overdue, locks, waiters              *prometheus.Desc
	unequal, replaced                             *prometheus.Desc
}

func newStatsCollector(store Store) *statsCollector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("ringkv_"+name, help, labels, nil)
	}
	return &statsCollector{
		store:        store,
		role:         desc("partition_role", "1 for the current role of this node's replica.", "partition", "role"),
		term:         desc("partition_term", "Raft term.", "partition"),
		commit:       desc("partition_commit_index", "Highest committed log index.", "partition"),
		applied:      desc("partition_applied_index", "Highest applied log index.", "partition"),
		lag:          desc("partition_lag_entries", "On a leader: entries that its slowest replica lacks; on other replicas: entries that they have not applied.", "partition"),
		keys:         desc("partition_keys", "Keys that exist and have not expired.", "partition"),
		bytes:        desc("partition_bytes", "Size of these keys and their values in bytes.", "partition"),
		unpurged:     desc("partition_unpurged_keys", "Expired keys that are not deleted from disk yet.", "partition"),
		leaders:      desc("leaders", "Partitions that this node leads."),
		replicas:     desc("replicas", "Replicas that this node holds."),
		epoch:        desc("metadata_epoch", "Epoch of the cluster metadata that this node knows."),
		members:      desc("gossip_members", "Members by state. suspect: gossip reports them as alive, but this node cannot reach them.", "state"),
		fsync:        desc("raftlog_fsync_seconds", "Duration of fsyncs of the raft log."),
		apply:        desc("apply_seconds", "Time to apply a batch of committed entries, including the commit in the storage engine."),
		engineDisk:   desc("engine_disk_bytes", "Disk space used by the storage engine in bytes."),
		logDisk:      desc("raftlog_disk_bytes", "Disk space used by the raft log in bytes."),
		diskFree:     desc("disk_free_bytes", "Free space on the file system of the data directory in bytes."),
		scrubPasses:  desc("scrub_passes_total", "Complete scrubs of all data on disk since the start."),
		scrubEnd:     desc("scrub_last_end_seconds", "End of the last scrub in Unix time; 0 before the first."),
		refilled:     desc("refilled_replicas_total", "Replicas that were damaged on disk and replaced by a snapshot from another node."),
		damaged:      desc("damaged_replicas", "Replicas that are damaged on disk and not replaced yet. If this stays above 0, see the log."),
		unequal:      desc("replicas_unequal", "Replicas that differ from the majority, or all if there is none, when they were compared last; 0: all are equal. The partition's leader has it.", "partition"),
		replaced:     desc("replicas_replaced_total", "Replicas of this node that differed from the others and were replaced."),
		expired:      desc("expired_keys_total", "Keys that expired in partitions while this node led them."),
		overdue:      desc("expiry_overdue_seconds", "Delay of the oldest expiry that is due but not applied yet, in partitions that this node leads."),
		locks:        desc("locks_held", "Client locks that are held, in partitions that this node leads."),
		waiters:      desc("lock_waiters", "Requests that wait for a client lock, in partitions that this node leads."),
		diskFullness: desc("disk_fullness", "0: enough space; 1: the node leads no partition, and puts are refused if too few replicas have space; 2: the node stores no puts; 3: it stores no writes."),
	}
}

// Describe implements prometheus.Collector.
func (c *statsCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		c.role, c.term, c.commit, c.applied, c.lag, c.keys, c.bytes, c.unpurged, c.leaders, c.replicas, c.epoch, c.members,
		c.fsync, c.apply, c.engineDisk, c.logDisk, c.diskFree, c.diskFullness,
		c.scrubPasses, c.scrubEnd, c.refilled, c.damaged, c.expired, c.overdue, c.locks, c.waiters,
		c.unequal, c.replaced,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *statsCollector) Collect(ch chan<- prometheus.Metric) {
	stats := c.store.Stats()
	leaders := 0
	for i := range stats.Partitions {
		c.partition(ch, &stats.Partitions[i])
		if stats.Partitions[i].Role == RoleLeader {
			leaders++
		}
	}
	gauge(ch, c.leaders, float64(leaders))
	gauge(ch, c.replicas, float64(len(stats.Partitions)))
	gauge(ch, c.epoch, float64(stats.Epoch))
	gauge(ch, c.members, float64(stats.GossipAlive), "alive")
	gauge(ch, c.members, float64(stats.GossipSuspect), "suspect")
	gauge(ch, c.members, float64(stats.GossipDead), "dead")
	histogram(ch, c.fsync, &stats.Fsync)
	histogram(ch, c.apply, &stats.Apply)
	gauge(ch, c.engineDisk, float64(stats.EngineDiskBytes))
	gauge(ch, c.logDisk, float64(stats.LogDiskBytes))
	gauge(ch, c.diskFree, float64(stats.DiskFreeBytes))
	gauge(ch, c.diskFullness, float64(stats.DiskFullness))
	counter(ch, c.scrubPasses, float64(stats.ScrubPasses))
	counter(ch, c.refilled, float64(stats.ScrubRefilled))
	gauge(ch, c.damaged, float64(stats.ScrubDamaged))
	for p, n := range stats.UnequalReplicas {
		gauge(ch, c.unequal, float64(n), partitionLabel(p))
	}
	counter(ch, c.replaced, float64(stats.ReplacedReplicas))
	counter(ch, c.expired, float64(stats.ExpiredKeys))
	gauge(ch, c.overdue, stats.ExpiryOverdue.Seconds())
	gauge(ch, c.locks, float64(stats.LocksHeld))
	gauge(ch, c.waiters, float64(stats.LockWaiters))
	end := 0.0
	if !stats.ScrubLastEnd.IsZero() {
		end = float64(stats.ScrubLastEnd.Unix())
	}
	gauge(ch, c.scrubEnd, end)
}

func partitionLabel(p ring.PartitionID) string {
	if p == ring.MetaPartition {
		return "metadata"
	}
	return strconv.Itoa(int(p))
}

func (c *statsCollector) partition(ch chan<- prometheus.Metric, p *PartitionStats) {
	id := strconv.Itoa(int(p.ID))
	gauge(ch, c.role, 1, id, string(p.Role))
	gauge(ch, c.term, float64(p.Term), id)
	gauge(ch, c.commit, float64(p.Commit), id)
	gauge(ch, c.applied, float64(p.Applied), id)
	gauge(ch, c.lag, float64(p.Lag), id)
	gauge(ch, c.keys, float64(p.Keys), id)
	gauge(ch, c.bytes, float64(p.Bytes), id)
	gauge(ch, c.unpurged, float64(p.Unpurged), id)
}

func gauge(ch chan<- prometheus.Metric, d *prometheus.Desc, value float64, labels ...string) {
	ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
}

func counter(ch chan<- prometheus.Metric, d *prometheus.Desc, value float64) {
	ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, value)
}

// histogram exports l, or nothing if l has no buckets.
func histogram(ch chan<- prometheus.Metric, d *prometheus.Desc, l *Latency) {
	if len(l.Counts) != len(l.Bounds)+1 {
		return
	}
	buckets := make(map[float64]uint64, len(l.Bounds))
	var total uint64
	for i, bound := range l.Bounds {
		total += l.Counts[i]
		buckets[bound.Seconds()] = total
	}
	total += l.Counts[len(l.Bounds)]
	ch <- prometheus.MustNewConstHistogram(d, total, l.Sum.Seconds(), buckets)
}
