package health_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
)

var now = time.Date(2026, 3, 1, 3, 10, 0, 0, time.UTC)

// cluster returns nodes n1, n2… with 8 partitions of three replicas, which are spread evenly. All is well there.
func cluster(nodes int) *health.Facts {
	f := &health.Facts{Now: now, Replicas: 3}
	for i := range nodes {
		f.Nodes = append(f.Nodes, health.Node{
			Name: "n" + string(rune('1'+i)), HTTP: "10.0.0.1:8080", Alive: true, Answers: true, Version: "1.4.0",
			Figures: &health.Figures{DiskFree: 60e9, DiskReserve: 5e8, Fsync: 2300 * time.Microsecond},
		})
	}
	for p := range 8 {
		var on []int
		for i := range min(3, nodes) {
			on = append(on, (p+i)%nodes)
		}
		f.Partitions = append(f.Partitions, health.Partition{Leader: on[0], Voters: on, Target: on})
	}
	return f
}

// stop has a node end five minutes and some seconds ago. Others lead its partitions, if they can.
func stop(f *health.Facts, nodes ...int) {
	for _, i := range nodes {
		n := &f.Nodes[i]
		n.Alive, n.Answers, n.Figures, n.Version = false, false, nil, ""
		n.LastSeen = now.Add(-time.Duration(5+i) * time.Minute)
	}
	for i := range f.Partitions {
		p := &f.Partitions[i]
		p.Leader = -1
		running := 0
		for _, v := range p.Voters {
			if f.Nodes[v].Alive {
				running++
				p.Leader = v
			}
		}
		if 2*running <= len(p.Voters) {
			p.Leader = -1
		}
	}
}

func TestSentences(t *testing.T) {
	tests := []struct {
		name    string
		nodes   int
		change  func(f *health.Facts)
		state   health.State
		code    string // of the worst problem
		summary string
		effect  string
		steps   string // the beginnings of all steps, each with a | behind it
	}{
		{
			name: "all well", nodes: 3, state: health.OK, summary: "All is well.",
			effect: "Every partition has 3 replicas. Any one node can fail and all keys stay available.",
		},
		{
			name: "zones", nodes: 3, state: health.OK, summary: "All is well.",
			change: func(f *health.Facts) {
				for i := range f.Nodes {
					f.Nodes[i].Zone = string(rune('a' + i))
				}
			},
			effect: "Every partition has 3 replicas in several zones. A whole zone can fail and all keys stay available.",
		},
		{
			name: "one node of three down", nodes: 3, change: func(f *health.Facts) { stop(f, 2) }, state: health.Warning, code: "node_down",
			summary: "n3 is down. All keys are available and no data is lost.", effect: "8 replicas are missing until it is back.",
			steps: "Don't stop another node yet. 8 partitions have only 2 replicas left and need all of them.|" +
				"Find out why n3 stopped. It was last seen 7 minutes ago at 10.0.0.1:8080. Once started, it rejoins by itself.|If it won't come back, remove it.|",
		},
		{
			name: "one node of six down", nodes: 6, change: func(f *health.Facts) { stop(f, 2) }, state: health.Warning, code: "node_down",
			summary: "n3 is down. All keys are available and no data is lost.",
			effect:  "5 replicas are missing until it is back. If that takes minutes, other nodes replace them.",
			steps: "Don't stop another node yet. 5 partitions have only 2 replicas left and need all of them.|" +
				"Find out why n3 stopped. It was last seen 7 minutes ago at 10.0.0.1:8080. Once started, it rejoins by itself.|If it won't come back, remove it.|",
		},
		{
			name: "a node hangs", nodes: 3, state: health.Warning, code: "node_silent", summary: "n3 does not answer in time.",
			change: func(f *health.Facts) {
				f.Nodes[2].Answers, f.Nodes[2].Figures = false, nil
				for i := range f.Partitions {
					f.Partitions[i].Behind = []int{2}
				}
			},
			effect: "Requests may take longer. Others take over its leaderships if that lasts.", steps: "Look at the load, the disk and the log of n3.|",
		},
		{
			name: "majority down", nodes: 3, change: func(f *health.Facts) { stop(f, 0, 2) }, state: health.Outage, code: "no_quorum",
			summary: "8 of 8 partitions are unavailable because n1 and n3 are down.",
			effect:  "No key can be read or written. No data is lost if the disks of n1 and n3 are intact.",
			steps: "Start n1 or n3. Either one makes all keys available within seconds.|Don't remove them or wipe their disks. The newest writes may be only there.|" +
				"If they run, n2 is cut off: check its network, and ask another node.|If their disks are permanently lost, save the rest with \"ringkv salvage\", as \"Majority lost\" in docs/troubleshooting.md says.|",
		},
		{
			name: "some partitions without a majority", nodes: 6, change: func(f *health.Facts) { stop(f, 0, 1) }, state: health.Outage, code: "no_quorum",
			summary: "3 of 8 partitions are unavailable because n1 and n2 are down.",
			effect:  "About 38 % of all keys can't be read or written. No data is lost if the disks of n1 and n2 are intact.",
			steps: "Start n1 or n2. Either one makes all keys available within seconds.|Don't remove them or wipe their disks. The newest writes may be only there.|" +
				"If their disks are permanently lost, save the rest with \"ringkv salvage\", as \"Majority lost\" in docs/troubleshooting.md says.|",
		},
		{
			name: "election", nodes: 3, change: func(f *health.Facts) { f.Partitions[3].Leader = -1 }, state: health.Outage, code: "no_leader",
			summary: "1 of 8 partitions has no leader right now.",
			effect:  "About 13 % of all keys can't be read or written. That lasts until a leader is elected, usually less than 3 seconds.",
			steps:   "Wait a few seconds. Clients retry their requests meanwhile.|If it lasts, check the network between the nodes.|",
		},
		{
			name: "too few nodes", nodes: 1, state: health.Warning, code: "few_replicas", summary: "8 partitions have fewer than 3 replicas.",
			effect: "Only 1 node takes data. Every partition has 1 replica. If its node fails, its keys are unavailable.", steps: "Start 2 more nodes with --join.|",
		},
		{
			name: "node added", nodes: 4, state: health.OK, summary: "All is well.",
			change: func(f *health.Facts) {
				f.Partitions[0].Target = []int{0, 1, 3}
				f.Partitions[4].Target = []int{0, 1, 3}
				f.SecondsLeft = 130
			},
			effect: "n4 has 6 of its 8 replicas, and gets the others now, about 2 minutes left. " +
				"Every partition has 3 replicas. Any one node can fail and all keys stay available.",
		},
		{
			name: "drain", nodes: 4, state: health.OK, summary: "All is well.",
			change: func(f *health.Facts) {
				f.Nodes[3].Draining = true
				for i := range f.Partitions {
					f.Partitions[i].Target = []int{0, 1, 2}
					f.Partitions[i].Voters = []int{0, 1, 2}
				}
				f.Partitions[0].Voters, f.Partitions[1].Voters = []int{0, 1, 3}, []int{3, 1, 2}
			},
			effect: "n1 has 7 of its 8 replicas, and gets the others now. n3 has 7 of its 8 replicas, and gets the others now. " +
				"n4 is being drained: 2 replicas are left on it. Every partition has 3 replicas. Any one node can fail and all keys stay available.",
		},
		{
			name: "disk nearly full, just now", nodes: 3, state: health.Warning, code: "disk_space",
			change:  func(f *health.Facts) { f.Nodes[1].Figures.DiskLevel, f.Nodes[1].Figures.DiskFree = 1, 300e6 },
			summary: "The disk of n2 is nearly full: 300 MB are free.", effect: "It hands the partitions that it leads over to other nodes, and clients are not affected.",
			steps: "Free space on the disk of n2, or enlarge it. No restart is needed. \"ringkv du\" shows the largest prefixes.|" +
				"Or start another node: it takes a share of the data.|",
		},
		{
			name: "disk nearly full", nodes: 3, state: health.Warning, code: "disk_space",
			change: func(f *health.Facts) {
				f.Nodes[1].Figures.DiskLevel, f.Nodes[1].Figures.DiskFree = 1, 300e6
				for i := range f.Partitions {
					f.Partitions[i].Leader = 2
				}
			},
			summary: "The disk of n2 is nearly full: 300 MB are free.", effect: "Other nodes lead its partitions now, and clients are not affected.",
			steps: "Free space on the disk of n2, or enlarge it. No restart is needed. \"ringkv du\" shows the largest prefixes.|" +
				"Or start another node: it takes a share of the data.|",
		},
		{
			name: "puts are refused", nodes: 3, state: health.Outage, code: "disk_space",
			change:  func(f *health.Facts) { f.Nodes[1].Figures.DiskLevel, f.Nodes[2].Figures.DiskLevel = 2, 2 },
			summary: "The disk of n2 is nearly full: 60 GB are free.",
			effect:  "Puts to 8 of 8 partitions are refused, because too few of their nodes have space. Reads and deletes work.",
			steps: "Free space on the disk of n2, or enlarge it. No restart is needed. \"ringkv du\" shows the largest prefixes.|" +
				"Or start another node: it takes a share of the data.|",
		},
		{
			name: "restore", nodes: 3, state: health.Outage, code: "restoring", change: func(f *health.Facts) { f.Nodes[1].Figures.Restoring = true },
			summary: "A backup is being restored.", effect: "Keys and locks can't be used until it is complete.",
			steps: "Wait until \"ringkv restore\" ends. If it was interrupted, run it again with the same backup.|" +
				"Or cancel it with \"ringkv restore --undo\", which deletes the keys restored so far.|",
		},
		{
			name: "replicas behind because of a full disk", nodes: 3, state: health.Warning, code: "few_replicas",
			change: func(f *health.Facts) {
				f.Nodes[1].Figures.DiskLevel = 2
				for i := range f.Partitions {
					f.Partitions[i].Behind = []int{1}
				}
			},
			summary: "8 partitions have fewer than 3 replicas.", effect: "All keys are available. Missing replicas wait for disk space on n2.",
			steps: "Don't stop a node until they are complete.|",
		},
		{
			name: "one disk is nearly full, and another node is down", nodes: 3, state: health.Warning, code: "node_down",
			change: func(f *health.Facts) {
				stop(f, 2)
				f.Nodes[1].Figures.DiskLevel = 1
			},
			summary: "n3 is down. All keys are available and no data is lost.", effect: "8 replicas are missing until it is back.",
			steps: "Don't stop another node yet. 8 partitions have only 2 replicas left and need all of them.|" +
				"Find out why n3 stopped. It was last seen 7 minutes ago at 10.0.0.1:8080. Once started, it rejoins by itself.|If it won't come back, remove it.|",
		},
		{
			name: "disk fills up", nodes: 3, state: health.Warning, code: "disk_space",
			change: func(f *health.Facts) {
				f.Nodes[1].Figures.DiskFullIn, f.Nodes[1].Figures.DiskTrend = 5*time.Hour, time.Hour
			},
			summary: "The disk of n2 will be full in about 5 hours.", effect: "That is at the pace of the last hour: 60 GB are free. Clients are not affected yet.",
			steps: "Free space on the disk of n2, or enlarge it. No restart is needed. \"ringkv du\" shows the largest prefixes.|" +
				"Or start another node: it takes a share of the data.|",
		},
		{
			name: "slow fsync", nodes: 4, state: health.Warning, code: "slow_fsync",
			change: func(f *health.Facts) {
				g := f.Nodes[1].Figures
				g.Fsync, g.FsyncUsual, g.FsyncSlowSince = 240*time.Millisecond, 2400*time.Microsecond, now.Add(-time.Minute)
			},
			summary: "n2 is slow: its fsyncs take 100 times as long as usual, up to 240 ms.",
			effect:  "Writes to the 2 partitions that it leads may wait for its disk. No data is at risk.",
			steps: "Look at its disk, and at what else uses it. The machine is 10.0.0.1:8080.|" +
				"If that lasts, drain n2. Its leaders move within seconds, its replicas later.|",
		},
		{
			name: "slow fsyncs of all nodes", nodes: 4, state: health.Warning, code: "slow_fsync",
			change: func(f *health.Facts) {
				for i := range f.Nodes {
					f.Nodes[i].Figures.Fsync, f.Nodes[i].Figures.FsyncSlowSince = 240*time.Millisecond, now.Add(-time.Minute)
				}
			},
			summary: "n1 is slow: its fsyncs take up to 240 ms.",
			effect:  "Writes to the 2 partitions that it leads may wait for its disk. No data is at risk.",
			steps: "Look at its disk, and at what else uses it. The machine is 10.0.0.1:8080.|" +
				"Don't drain n1 yet: the cluster could survive fewer failures. Solve the problems of the other nodes first.|",
		},
		{
			name: "a sick node that still leads", nodes: 4, state: health.Warning, code: "sick_node",
			change: func(f *health.Facts) {
				f.Nodes[1].Sick = &health.Sickness{Fsync: 400 * time.Millisecond, OthersFsync: 2 * time.Millisecond}
			},
			summary: "n2 is degraded by a slow disk: its fsyncs take 400 ms, and those of the other nodes 2.0 ms.",
			effect:  "It still leads 2 partitions, and hands over those that another replica can lead. No data is at risk.",
			steps:   "Look at its disk, and at what else uses it. The machine is 10.0.0.1:8080.|If that lasts, drain n2, so that its replicas move as well.|",
		},
		{
			name: "a lossy node", nodes: 3, state: health.Warning, code: "sick_node",
			change: func(f *health.Facts) {
				f.Nodes[2].Sick, f.Partitions[2].Leader, f.Partitions[5].Leader = &health.Sickness{Late: 0.55}, 0, 1
				f.Partitions[0].Behind = []int{2}
			},
			summary: "n3 is degraded by a lossy network: 55 % of its messages are late or lost, and 0 % of those of the other nodes.",
			effect:  "It leads no partition, so only its own clients wait for it while the other replicas run. No data is at risk.",
			steps: "Look at its network for lost packets, and at whether its process gets enough CPU. The machine is 10.0.0.1:8080.|" +
				"Don't drain n3 yet: the cluster could survive fewer failures. Start another node first.|",
		},
		{
			name: "a node on probation", nodes: 3, state: health.Warning, code: "sick_node",
			change:  func(f *health.Facts) { f.Nodes[2].Sick = &health.Sickness{Deposed: 3, Probation: 20 * time.Second} },
			summary: "n3 was degraded by lost elections, and is on probation.",
			effect:  "It still leads 2 partitions, and hands over those that another replica can lead. No data is at risk.",
			steps:   "Wait. It gets its leaderships back if it stays healthy for another 20 seconds.|",
		},
		{
			name: "refused writes", nodes: 3, state: health.Warning, code: "refused_writes",
			change:  func(f *health.Facts) { f.Nodes[0].Figures.RefusedWrites = 12 },
			summary: "n1 refused 12 writes in the last minute.", effect: "They had no effect, and clients were told so. Programs that don't retry them have lost them.",
			steps: "Look at the other problems here: a refused write is usually their effect.|If there are none, the nodes are overloaded: send less, or add a node.|" +
				"Another node does not help if transactions wait for the same keys: give hot keys that change together one {tag}.|",
		},
		{
			name: "certificate", nodes: 3, state: health.Warning, code: "certificate",
			change:  func(f *health.Facts) { f.Nodes[0].Figures.CertificateExpiry = now.Add(9*24*time.Hour + time.Hour) },
			summary: "The HTTPS certificate of n1 expires in 9 days.", effect: "Clients refuse to connect to it afterwards.",
			steps: "Replace the files of --tls-cert and --tls-key on n1. The node reads them again by itself.|",
		},
		{
			name: "mixed versions", nodes: 3, state: health.Warning, code: "mixed_versions", change: func(f *health.Facts) { f.Nodes[2].Version = "1.3.9" },
			summary: "n3 runs another version of ringkv than the other nodes.",
			effect:  "Clients are not affected. New features wait until all nodes run the same build. Most run 1.4.0.",
			steps:   "Finish the upgrade: restart the nodes one by one with the new build, as docs/upgrades.md says.|",
		},
		{
			name: "unequal replicas", nodes: 3, state: health.Warning, code: "unequal_replicas", change: func(f *health.Facts) { f.UnequalReplicas = new(2) },
			summary: "The replicas of 2 partitions are not equal.", effect: "A reader may get another answer after the next change of leaders.",
			steps: "Wait a minute. Where a majority of the replicas agree, the others are replaced, and this problem clears.|" +
				"If it remains, keep the data directories of all nodes, and follow \"Unequal replicas\" in docs/troubleshooting.md.|" +
				"Report it in both cases: it is a bug, or a disk or memory that changes data.|",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := cluster(tt.nodes)
			f.Self = min(1, tt.nodes-1)
			if tt.change != nil {
				tt.change(f)
			}
			r := health.Judge(f)
			if r.State != tt.state || r.Summary != tt.summary || r.Effect != tt.effect {
				t.Errorf("%s\n%s\n%s\nwant %s\n%s\n%s", r.State, r.Summary, r.Effect, tt.state, tt.summary, tt.effect)
			}
			code, steps := "", ""
			if len(r.Problems) > 0 {
				code = r.Problems[0].Code
				for _, s := range r.Problems[0].Steps {
					steps += s.Text + "|"
				}
			}
			if code != tt.code || steps != tt.steps {
				t.Errorf("%s: %s\nwant %s: %s", code, steps, tt.code, tt.steps)
			}
		})
	}
}

// TestWorstFirst shows that an outage comes before everything else, and when it began.
func TestWorstFirst(t *testing.T) {
	f := cluster(3)
	f.Nodes[1].Version = "1.3.9"
	stop(f, 0, 2)
	r := health.Judge(f)
	if r.Problems[0].Code != "no_quorum" || len(r.Problems) != 2 || r.Problems[1].Code != "node_down" {
		t.Errorf("%+v", r.Problems)
	}
	if want := f.Nodes[0].LastSeen; !r.Problems[0].Since.Equal(want) { // the second one to end
		t.Errorf("since %v, want %v", r.Problems[0].Since, want)
	}
	if strings.Contains(r.Problems[1].Summary, "available") {
		t.Errorf("beside an outage: %s", r.Problems[1].Summary)
	}
}

// TestChecks shows what the rules say of a healthy cluster, in order.
func TestChecks(t *testing.T) {
	var got []string
	for _, c := range health.Judge(cluster(3)).Checks {
		got = append(got, c.Code+": "+c.Summary)
	}
	want := "leaders: 8 of 8 partitions\nnodes: 3 of 3 answer\nreplicas: 24 of 24\ndisk_space: least free: n1, 60 GB\nfsync: slowest: n1, 2.3 ms\n" +
		"refused_writes: none in the last hour\nversions: all 1.4.0"
	if s := strings.Join(got, "\n"); s != want {
		t.Errorf("%s\nwant\n%s", s, want)
	}
}

// TestUnknownIsNotWrong shows that nodes without a report, and nodes that hold nothing, are no problem.
func TestUnknownIsNotWrong(t *testing.T) {
	f := cluster(4)
	for i := range f.Nodes {
		f.Nodes[i].Version, f.Nodes[i].Figures = "", nil
	}
	for i := range f.Partitions {
		f.Partitions[i].Voters, f.Partitions[i].Target, f.Partitions[i].Leader = []int{0, 1, 2}, []int{0, 1, 2}, 0
	}
	f.Nodes[3] = health.Node{Name: "n4", Draining: true}
	if r := health.Judge(f); r.State != health.OK {
		t.Errorf("%+v", r.Problems)
	}
}

// TestStoppedAfterDrain shows that nobody waits for the answer of a node that was drained and stopped.
func TestStoppedAfterDrain(t *testing.T) {
	f := cluster(4)
	for i := range f.Partitions {
		f.Partitions[i].Voters, f.Partitions[i].Target, f.Partitions[i].Leader = []int{0, 1, 2}, []int{0, 1, 2}, 0
	}
	f.Nodes[3] = health.Node{Name: "n4", Draining: true}
	if c := health.Judge(f).Checks[1]; c.Code != "nodes" || c.Summary != "3 of 3 answer" {
		t.Errorf("%+v", c)
	}
}

// Nobody may be told to remove a node that has the only copies of the newest writes.
func TestNoRemovalWithoutMajority(t *testing.T) {
	for _, down := range [][]int{{0}, {0, 1}} {
		f := cluster(6)
		stop(f, down...)
		offered := false
		for _, p := range health.Judge(f).Problems {
			for _, s := range p.Steps {
				offered = offered || strings.HasPrefix(s.Action, "remove ")
			}
		}
		if offered != (len(down) == 1) {
			t.Errorf("%d nodes are down: removal is offered: %v", len(down), offered)
		}
	}
}

// A drained node may be stopped only if no group needs its vote, as the groups themselves say.
func TestDrainedNodeCanBeStopped(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(f *health.Facts)
		want   bool
	}{
		"nothing is left on it":               {func(*health.Facts) {}, true},
		"a replica is left":                   {func(f *health.Facts) { f.Partitions[2].Voters = []int{0, 1, 2, 3} }, false},
		"a replica votes until a change ends": {func(f *health.Facts) { f.Partitions[2].Outgoing = []int{3} }, false},
		"the members of a group are unknown":  {func(f *health.Facts) { f.Partitions[2].Assumed = true }, false},
		"it votes in the metadata group":      {func(f *health.Facts) { f.Metadata.Voters = []int{0, 1, 3} }, false},
	} {
		f := cluster(4)
		for i := range f.Partitions {
			f.Partitions[i].Voters, f.Partitions[i].Target, f.Partitions[i].Leader = []int{0, 1, 2}, []int{0, 1, 2}, 0
		}
		f.Nodes[3].Draining = true
		tt.change(f)
		if r := health.Judge(f); strings.Contains(r.Effect, "n4 is drained: it holds no data and can be stopped.") != tt.want {
			t.Errorf("%s: %s", name, r.Effect)
		}
	}
}
