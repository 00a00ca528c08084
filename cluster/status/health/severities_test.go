package health_test

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/storage/jobs"
)

// problemOf names the problem on the dashboard that each alert of deploy/prometheus is about.
var problemOf = map[string]string{
	"RingkvNoQuorum":             "no_quorum",
	"RingkvNoMetadataQuorum":     "no_metadata_quorum",
	"RingkvNoLeader":             "no_leader",
	"RingkvRestoring":            "restoring",
	"RingkvSuspended":            "suspended",
	"RingkvStandbyBehind":        "standby_behind",
	"RingkvStandbyFailing":       "standby_failing",
	"RingkvNodeDown":             "node_down",
	"RingkvNodeSilent":           "node_silent",
	"RingkvNoConnection":         "no_connection",
	"RingkvFewReplicas":          "few_replicas",
	"RingkvVitalZone":            "vital_zone",
	"RingkvMissingZone":          "missing_zone",
	"RingkvDiskNearlyFull":       "disk_space",
	"RingkvDiskFillsUp":          "disk_space",
	"RingkvRefusesPuts":          "disk_space",
	"RingkvSlowFsync":            "slow_fsync",
	"RingkvCPUThrottled":         "cpu_throttled",
	"RingkvNodeSick":             "sick_node",
	"RingkvRefusedWrites":        "refused_writes",
	"RingkvRefusedConnections":   "refused_connections",
	"RingkvRedisHangUps":         "redis_hangups",
	"RingkvCertificateExpires":   "certificate",
	"RingkvCertificateExpired":   "certificate",
	"RingkvArchiveBehind":        "archive_behind",
	"RingkvArchiveFailing":       "archive_failing",
	"RingkvConsumerGroupBehind":  "group_behind",
	"RingkvConsumerGroupStopped": "group_stopped",
	"RingkvIndexUnavailable":     "index_unavailable",
	"RingkvIndexStalled":         "index_stalled",
	"RingkvMisfitsMet":           "misfits_met",
	"RingkvVacuumFailed":         "vacuum_failed",
	"RingkvJobFailing":           "job_failing",
	"RingkvMixedVersions":        "mixed_versions",
	"RingkvUnequalReplicas":      "unequal_replicas",
	"RingkvDamagedReplicas":      "damaged_replicas",
}

// onlyAlerts are alerts without a problem on the dashboard: no node answers there either, the problem has ended, or only Prometheus
// knows what the cluster should be.
var onlyAlerts = []string{"RingkvNoNodeAnswers", "RingkvReplacedReplicas", "RingkvStandbyMissing", "RingkvVacuumOverdue"}

// withoutAlert are the problems that only health reports, since no metric has them. Clients do not notice the first. The consequences of
// the second have alerts. The third is how ringkv gets a missing replica back, so it wakes nobody.
// The others have no alert either.
var withoutAlert = []string{
	"metadata_behind warning", "wrong_address warning", "slowed_writes warning",
	"busy_client warning", "standby_clock warning", "standby_promoting warning", "standby_undoing warning",
	"index_at_risk warning", "too_many_groups warning",
}

// TestSeveritiesAgree shows that every problem has the same severity on the dashboard, in "ringkv status", and as an alert.
func TestSeveritiesAgree(t *testing.T) {
	rules, err := os.ReadFile("../../../deploy/prometheus/ringkv.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	states := map[string]health.State{"warning": health.Warning, "critical": health.Outage}
	alerted := make(map[string]bool) // code and state
	for _, problem := range withoutAlert {
		alerted[problem] = true
	}
	for _, m := range regexp.MustCompile(`(?s)- alert: (\w+)\n.*?severity: (\w+)\n`).FindAllStringSubmatch(string(rules), -1) {
		name, severity := m[1], m[2]
		if slices.Contains(onlyAlerts, name) {
			continue
		}
		if problemOf[name] == "" || states[severity] == "" {
			t.Errorf("%s with severity %q: which problem is it about?", name, severity)
		}
		alerted[problemOf[name]+" "+string(states[severity])] = true
	}
	shown := make(map[string]bool)
	for _, change := range everyProblem {
		f := cluster(3)
		change(f)
		for _, p := range health.Judge(f).Problems {
			shown[p.Code+" "+string(p.State)] = true
		}
	}
	if a, b := slices.Sorted(maps.Keys(alerted)), slices.Sorted(maps.Keys(shown)); !slices.Equal(a, b) {
		t.Errorf("alerts are about\n%s\nthe dashboard shows\n%s", strings.Join(a, ", "), strings.Join(b, ", "))
	}
	api, err := os.ReadFile("../../../api/server/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	documented := regexp.MustCompile(`(?s)no_quorum, no_leader,.*?\.`).FindString(string(api))
	for _, code := range regexp.MustCompile(`\w+`).FindAllString(documented, -1) {
		if code != "and" && !shown[code+" warning"] && !shown[code+" outage"] {
			t.Errorf("this test has no example of %s", code)
		}
	}
}

// everyProblem brings about all problems, with each of their severities.
var everyProblem = []func(f *health.Facts){
	func(f *health.Facts) { stop(f, 2) },
	func(f *health.Facts) { stop(f, 1, 2) },
	func(f *health.Facts) { f.Metadata.Voters = []int{2}; stop(f, 2) },
	func(f *health.Facts) { f.Partitions[0].Leader = -1 },
	func(f *health.Facts) { f.Nodes[1].Figures.Restoring = true },
	func(f *health.Facts) { f.Nodes[1].Figures.Suspended = true },
	func(f *health.Facts) { f.Nodes[1].Figures.Standby, f.Standby.Problem = true, "its counts differ" },
	func(f *health.Facts) { f.Nodes[1].Figures.Standby, f.Standby.Ahead = true, time.Hour },
	func(f *health.Facts) { f.Nodes[1].Figures.Standby, f.Standby.State = true, standby.Promoting },
	func(f *health.Facts) { f.Nodes[1].Figures.Standby, f.Standby.State = true, standby.Undoing },
	func(f *health.Facts) { f.Nodes[1].Figures.Saturation = &admission.Saturation{Lasted: time.Minute} },
	func(f *health.Facts) { f.Nodes[1].Answers = false },
	func(f *health.Facts) { f.Unreached = map[int]map[int]time.Duration{1: {2: time.Minute}} },
	func(f *health.Facts) { f.Nodes[1].Figures.WrongAddresses = []health.WrongAddress{{Member: "n3"}} },
	func(f *health.Facts) { f.Partitions[0].Voters = []int{0, 1} },
	func(f *health.Facts) { *f = *inZones("abca", 0, 1, 3) },
	func(f *health.Facts) { f.Nodes[1].Zone = "a" },
	func(f *health.Facts) { f.Nodes[1].Figures.DiskFullIn = time.Hour },
	func(f *health.Facts) { f.Nodes[1].Figures.DiskLevel = 1 },
	func(f *health.Facts) { f.Nodes[1].Figures.DiskLevel, f.Nodes[2].Figures.DiskLevel = 1, 3 },
	func(f *health.Facts) { f.Nodes[1].Figures.FsyncSlowSince = now },
	func(f *health.Facts) { f.Nodes[1].Sick = &health.Sickness{Deposed: 3} },
	func(f *health.Facts) { f.Nodes[1].Figures.RefusedWrites = 1 },
	func(f *health.Facts) { f.Nodes[1].Figures.CertificateExpiry = now.Add(time.Hour) },
	func(f *health.Facts) { f.Nodes[1].Figures.CertificateExpiry = now.Add(-time.Hour) },
	func(f *health.Facts) { f.Nodes[1].Version = "1.3.9" },
	func(f *health.Facts) { f.Nodes[1].Figures.MetadataBehind = time.Minute },
	func(f *health.Facts) {
		f.Archives = []backups.Archive{{Name: "a", Lag: time.Hour, MaxLag: time.Minute}}
	},
	func(f *health.Facts) { f.Archives = []backups.Archive{{Name: "a", Problem: "full backups fail"}} },
	func(f *health.Facts) { f.ConsumerGroups = append(f.ConsumerGroups, group("a/", time.Hour, 1, 0, 1)) },
	func(f *health.Facts) { f.ConsumerGroups = wellGroups(5000) },
	func(f *health.Facts) { f.Indexes = append(f.Indexes, readyIndex("a", builds{"n1": refusing})) },
	func(f *health.Facts) {
		f.Indexes = append(f.Indexes, readyIndex("a", builds{"n1": stalled, "n2": stalled}))
	},
	func(f *health.Facts) { f.Indexes = append(f.Indexes, newIndex("a", builds{"n1": stalled})) },
	func(f *health.Facts) { f.Nodes[1].Figures.FailingJobs = []jobs.Failure{{Job: jobs.Scrub}} },
	func(f *health.Facts) { f.Nodes[1].Figures.ThrottledFor = time.Hour },
	func(f *health.Facts) { f.Nodes[1].Figures.HangUps = []traffic.Incidents{{Client: "shop", Count: 1}} },
	func(f *health.Facts) {
		f.Nodes[1].Figures.Shortage = &traffic.Shortage{Refused: []traffic.Incidents{{Client: "shop", Count: 1}}}
	},
	func(f *health.Facts) { f.Nodes[1].Figures.MisfitsMet = []traffic.Incidents{{Client: "due", Count: 1}} },
	func(f *health.Facts) { f.VacuumFailures = []vacuumstatus.Failure{{Cause: "n3 is down"}} },
	func(f *health.Facts) { f.UnequalReplicas = new(1) },
	func(f *health.Facts) { f.Copies = []health.Copy{{Paced: true}} },
	func(f *health.Facts) { f.Nodes[1].Figures.DamagedReplicas = 1 },
}
