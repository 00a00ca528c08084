package monitor

import (
	"context"
	"math"
	"slices"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/jobs"
	"github.com/ringkv/ringkv/storage/layout"
)

// Local is what a node knows of the cluster by itself. It costs no call to another node, so every scrape of the metrics may ask.
// Alerts put the answers of all nodes together, by the rules of package health.
type Local struct {
	Version string
	Reserve int64 // bytes of the disk that should stay free

	Copies   int    // replicas that this node is receiving
	Received uint64 // bytes of such copies since the start

	FailingJobs    []jobs.Failure // see health.Figures
	ThrottledShare float64        // see health.Figures

	// Of a member:
	Name       string // of this node; "" if it is none
	Restoring  bool   // a backup is being restored, or that was interrupted
	Partitions int    // of the cluster
	Replicas   int    // that each partition should have
	Members    []LocalMember
	Archives   []backups.Archive
	Standby    *health.Standby // nil unless the cluster is one; then Restoring is false
	Suspended  bool

	Leaderless int // partitions of the cluster without a leader that runs
	Quorumless int // those among them of which too few voters run to elect one
	Full       int // partitions of the cluster that take no puts, because too few of their replicas have space
	Short      int // partitions that this node leads, and that have fewer complete replicas than they should

	MetadataQuorumless bool // too few voters of the metadata group run to elect a leader

	zones     zoneCounts
	unreached int // members that run, and to which this node has no stream
}

// LocalMember is a member that is missed if it does not run.
type LocalMember struct {
	Name string
	Up   bool // some node reaches it
	// Sick is why it gives its leaderships away: slow_fsync, lossy_network or lost_elections. "" if it is well.
	Sick string
}

// Metrics returns the metrics of members, quorum and copies of replicas. The alerts of deploy/prometheus need them.
func (l Local) Metrics() []metric.Sample {
	all := []metric.Sample{
		metric.Gauge("ringkv_build_info", 1,
			"Always 1. member is the name of this node, empty before it is a member.", "member", l.Name, "version", l.Version),
		metric.Gauge("ringkv_disk_reserve_bytes", l.Reserve, "Disk space to leave free (--min-free-bytes)."),
		metric.Gauge("ringkv_copies_running", l.Copies, "Replicas that this node is receiving from other nodes."),
		metric.Counter("ringkv_copied_bytes_total", l.Received, "Bytes of replicas that this node has received from other nodes."),
		metric.Gauge("ringkv_cpu_throttled_ratio", l.ThrottledShare,
			"Share of the last 10 s in whose periods a CPU quota of this node's cgroup, or of one above it, has run out."),
	}
	for _, f := range l.FailingJobs {
		all = append(all, metric.Gauge("ringkv_job_failing_seconds", f.For.Seconds(),
			"Time for which a background job of this node has kept failing. Jobs that work are left out, "+
				"and so are failures that a full disk, a damaged replica or a node that is down explains.",
			"name", string(f.Job), "cause", string(f.Cause)))
	}
	if l.Name == "" {
		return all
	}
	for _, m := range l.Members {
		all = append(all, metric.Flag("ringkv_member_up", m.Up,
			"1 if this node reaches the member, itself or through another one. "+
				"A member that is removed, or drained of its replicas, is left out once it is down.", "member", m.Name))
		if m.Up && m.Sick != "" {
			all = append(all, metric.Gauge("ringkv_member_sick", 1,
				"1 for a member that runs and transfers its leaderships. cause is slow_fsync, lossy_network or lost_elections. "+
					"Other members are left out.", "member", m.Name, "cause", m.Sick))
		}
	}
	for _, a := range l.Archives {
		all = append(all,
			metric.Gauge("ringkv_archive_lag_seconds", a.Lag.Seconds(),
				"Time since the last restore point of an archive, by the last report of its archiver.", "archive", a.Name),
			metric.Gauge("ringkv_archive_max_lag_seconds", a.MaxLag.Seconds(), "Lag beyond which an archive is behind (--max-lag).", "archive", a.Name),
			metric.Flag("ringkv_archive_failing", a.Problem != "", "1 while the archiver reports that a part of its work keeps failing.", "archive", a.Name))
	}
	all = append(all, standbyMetrics(l.Standby)...)
	all = append(all, l.zones.metrics()...)
	return append(all,
		metric.Gauge("ringkv_members_unreached", l.unreached, "Members that other nodes reach, but this node does not."),
		metric.Flag("ringkv_suspended", l.Suspended, "1 while an operator has suspended the cluster: keys and locks cannot be used."),
		metric.Flag("ringkv_restoring", l.Restoring,
			"1 while a backup is being restored, even after an interruption: keys and locks cannot be used."),
		metric.Flag("ringkv_metadata_without_quorum", l.MetadataQuorumless,
			"1 while too few voters of the metadata group run to elect a leader: members and access tokens cannot change."),
		metric.Gauge("ringkv_cluster_partitions", l.Partitions, "Partitions of the cluster."),
		metric.Gauge("ringkv_cluster_replicas", l.Replicas, "Replicas that each partition should have."),
		metric.Gauge("ringkv_partitions_without_leader", l.Leaderless,
			"Partitions of the cluster for which this node knows no running leader. Their keys are unavailable if all nodes say so."),
		metric.Gauge("ringkv_partitions_without_quorum", l.Quorumless,
			"Those among partitions_without_leader of which too few replicas run to elect a leader."),
		metric.Gauge("ringkv_partitions_without_space", l.Full,
			"Partitions of the cluster that take no puts, because too few of their replicas have disk space."),
		metric.Gauge("ringkv_partitions_with_missing_replicas", l.Short,
			"Partitions that this node leads and that have fewer complete replicas than cluster_replicas."),
	)
}

func standbyMetrics(s *health.Standby) []metric.Sample {
	var lag, maxLag float64
	if s != nil {
		lag, maxLag = s.Age.Seconds(), s.MaxLag.Seconds()
	}
	if s != nil && !s.Loaded {
		lag = math.Inf(1)
	}
	return []metric.Sample{
		metric.Flag("ringkv_standby", s != nil, "1 while this node has replicas of a standby. Otherwise the other standby metrics are 0."),
		metric.Gauge("ringkv_standby_lag_seconds", lag, "Age of the restore point that the standby has loaded, +Inf before the first one."),
		metric.Gauge("ringkv_standby_max_lag_seconds", maxLag, "Age beyond which the standby is behind (--max-lag)."),
		metric.Flag("ringkv_standby_failing", s != nil && (s.Problem != "" || s.Ahead > standby.MaxClockSkew),
			"1 while health has the problem standby_failing or standby_clock."),
	}
}

// Local describes the cluster as this node knows it. If the worker does not answer before ctx ends, its part is that of the last call.
func (m *Monitor) Local(ctx context.Context) Local {
	l := Local{Version: m.cfg.Version, Reserve: m.cfg.Disk.Reserve(), Copies: len(m.cfg.Copies()), Received: m.cfg.Received()}
	l.FailingJobs = m.failingJobs()
	l.ThrottledShare, _ = m.throttled()
	s := m.cfg.Router.State()
	if !m.cfg.Member() || s == nil {
		return l
	}
	groups := m.localGroups(ctx)
	mode := m.cfg.Executor.Mode()
	l.Partitions, l.Replicas, l.Archives = s.Partitions, s.Replicas, m.archives()
	l.Suspended, l.Restoring = mode == layout.Suspended, mode == layout.Restoring
	if mode == layout.Standby {
		l.Standby = new(m.standby())
	}
	up := make(map[ring.NodeID]bool)
	for _, n := range s.Present() {
		up[n.ID] = m.cfg.Alive(n.ID)
		if n.ID == m.cfg.Self() {
			l.Name = n.Name
		}
		if up[n.ID] || isMissed(&n, groups) {
			l.Members = append(l.Members, LocalMember{n.Name, up[n.ID], string(m.verdict(n.ID).Cause)})
		}
	}
	l.zones = countZones(s, groups, up)
	for _, p := range m.cfg.Peers() {
		if up[p.ID] && !p.Connected {
			l.unreached++
		}
	}
	known := make(map[ring.PartitionID]*worker.GroupMembers)
	for i := range groups {
		g := &groups[i]
		known[g.Partition] = g
		if g.Leads && g.Partition != ring.MetaPartition && complete(g, up) < s.Replicas {
			l.Short++
		}
	}
	l.MetadataQuorumless = !HasQuorum(knownOrPlaced(known[ring.MetaPartition], s.MetaVoters), up)
	low := m.lowDisk()
	for p, target := range s.Placement {
		id := ring.PartitionID(p)
		g := knownOrPlaced(known[id], target)
		quorum := HasQuorum(g, up)
		if !up[m.cfg.Router.Leader(id)] {
			l.Leaderless++
			if !quorum {
				l.Quorumless++
			}
		}
		if quorum && refusesPuts(g.Voters, up, low) {
			l.Full++
		}
	}
	return l
}

// knownOrPlaced returns the members of a group. Without a replica here they are not known, so it returns where they belong.
func knownOrPlaced(known *worker.GroupMembers, placed []replica.ID) *worker.GroupMembers {
	if known != nil && len(known.Voters) > 0 {
		return known
	}
	return &worker.GroupMembers{Voters: replica.Nodes(placed)}
}

// lowDisk returns the DiskLevel of the nodes whose disks are nearly full. That of another node is only known to be above 0.
func (m *Monitor) lowDisk() map[ring.NodeID]int {
	low := make(map[ring.NodeID]int)
	for _, id := range m.cfg.LowDisk() {
		low[id] = 1
	}
	if usage := int(m.cfg.Disk.Usage()); usage > 0 {
		low[m.cfg.Self()] = usage
	}
	return low
}

// refusesPuts reports whether too few replicas of a partition have space: see health.RefusesPuts.
func refusesPuts(voters []ring.NodeID, up map[ring.NodeID]bool, low map[ring.NodeID]int) bool {
	full, stores := 0, 0
	for _, id := range voters {
		if up[id] && low[id] > 0 {
			full++
		}
		if up[id] && low[id] < 2 {
			stores++
		}
	}
	return health.RefusesPuts(len(voters), full, stores)
}

// isMissed reports whether a node should run: it is not being removed, and if it is drained, it still has replicas.
func isMissed(n *meta.Node, groups []worker.GroupMembers) bool {
	return !n.Removing && (n.State != meta.Draining ||
		slices.ContainsFunc(groups, func(g worker.GroupMembers) bool {
			return slices.Contains(g.Voters, n.ID) || slices.Contains(g.Outgoing, n.ID)
		}))
}

// complete is the number of replicas of a group that run and have everything, as its leader knows. Damage has its own metric.
func complete(g *worker.GroupMembers, up map[ring.NodeID]bool) int {
	n := 0
	for _, id := range g.Voters {
		if up[id] && !slices.Contains(g.Behind, id) {
			n++
		}
	}
	return n
}
