package server

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ringkv/ringkv/cluster/monitor"
)

// clusterCollector exports what a node knows of the cluster: what the alerts of deploy/prometheus need.
type clusterCollector struct {
	local func(ctx context.Context) monitor.Local

	build, up, sick, partitions, replicas, reserve *prometheus.Desc
	leaderless, quorumless, full, short            *prometheus.Desc
	copies, received, restoring, metadata          *prometheus.Desc
}

func newClusterCollector(m Monitor) *clusterCollector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("ringkv_"+name, help, labels, nil)
	}
	return &clusterCollector{
		local:      m.Local,
		build:      desc("build_info", "Always 1. member is the name of this node, empty before it is a member.", "member", "version"),
		up:         desc("member_up", "1 if this node reaches the member, itself or through another one. A member that is removed, or drained of its replicas, is left out once it is down.", "member"),
		sick:       desc("member_sick", "1 for a member that runs and gives its leaderships away. cause is slow_fsync, lossy_network or lost_elections. Other members are left out.", "member", "cause"),
		partitions: desc("cluster_partitions", "Partitions of the cluster."),
		replicas:   desc("cluster_replicas", "Replicas that each partition should have."),
		reserve:    desc("disk_reserve_bytes", "Disk space to leave free (--min-free-bytes)."),
		copies:     desc("copies_running", "Replicas that this node is receiving from other nodes."),
		received:   desc("copied_bytes_total", "Received bytes of such replicas."),
		restoring:  desc("restoring", "1 while a backup is being restored, also after an interruption: keys and locks cannot be used."),
		metadata:   desc("metadata_without_quorum", "1 while too few voters of the metadata group run to elect a leader: members and access tokens cannot change."),
		leaderless: desc("partitions_without_leader", "Partitions of the cluster for which this node knows no running leader. Their keys are unavailable if all nodes say so."),
		quorumless: desc("partitions_without_quorum", "Those among partitions_without_leader of which too few replicas run to elect a leader."),
		full:       desc("partitions_without_space", "Partitions of the cluster that take no puts, because too few of their replicas have disk space."),
		short:      desc("partitions_with_missing_replicas", "Partitions that this node leads and that have fewer complete replicas than cluster_replicas."),
	}
}

// Describe implements prometheus.Collector.
func (c *clusterCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		c.build, c.up, c.sick, c.partitions, c.replicas, c.reserve, c.leaderless, c.quorumless, c.full, c.short, c.copies, c.received, c.restoring,
		c.metadata,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *clusterCollector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), statsTimeout)
	defer cancel()
	l := c.local(ctx)
	gauge(ch, c.build, 1, l.Name, l.Version)
	gauge(ch, c.reserve, float64(l.Reserve))
	gauge(ch, c.copies, float64(l.Copies))
	counter(ch, c.received, float64(l.Received))
	if l.Name == "" {
		return
	}
	for _, m := range l.Members {
		gauge(ch, c.up, oneIf(m.Up), m.Name)
		if m.Up && m.Sick != "" {
			gauge(ch, c.sick, 1, m.Name, m.Sick)
		}
	}
	gauge(ch, c.restoring, oneIf(l.Restoring))
	gauge(ch, c.metadata, oneIf(l.MetadataQuorumless))
	gauge(ch, c.partitions, float64(l.Partitions))
	gauge(ch, c.replicas, float64(l.Replicas))
	gauge(ch, c.leaderless, float64(l.Leaderless))
	gauge(ch, c.quorumless, float64(l.Quorumless))
	gauge(ch, c.full, float64(l.Full))
	gauge(ch, c.short, float64(l.Short))
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
