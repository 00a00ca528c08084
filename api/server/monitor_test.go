package server_test

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster/status/monitor"
)

// fakeMonitor answers as a healthy cluster of one node.
type fakeMonitor struct {
	recorder monitor.Recorder
	minutes  int
	outage   string
}

func (f *fakeMonitor) Recorder() *monitor.Recorder { return &f.recorder }

func (f *fakeMonitor) Local(context.Context) monitor.Local {
	return monitor.Local{
		Version: "v1.2.3", Reserve: 512, Name: "n1", Partitions: 64, Replicas: 3, Members: []monitor.LocalMember{{Name: "n1", Up: true, Sick: "slow_fsync"}, {Name: "n2"}},
		Leaderless: 5, Quorumless: 4, Short: 6, Full: 3, Copies: 2, Received: 1000, Restoring: true, MetadataQuorumless: true,
	}
}

func (f *fakeMonitor) Outage() string { return f.outage }

func (f *fakeMonitor) Health(context.Context) (api.Health, error) {
	return api.Health{State: api.HealthOK, Summary: "All is well.", Problems: []api.HealthProblem{}, Checks: []api.HealthCheck{}}, nil
}

func (f *fakeMonitor) History(_ context.Context, minutes int) (api.Stats, error) {
	f.minutes = minutes
	load := api.LoadStats{Requests: api.Series{math.NaN(), 7}}
	return api.Stats{StepMs: 10_000, Nodes: []api.NodeStats{{Name: "n1", Answers: true, LoadStats: &load}, {Name: "n2"}}, All: load}, nil
}

func (f *fakeMonitor) Hot(_ context.Context, mayRead func([]byte) bool) (api.Hot, error) {
	h := api.Hot{Partitions: []api.PartitionLoad{}, Keys: []api.ContendedKey{}, Locks: []api.WaitedLock{}, Transactions: []api.OpenTxn{}}
	if mayRead([]byte("secret")) {
		h.Locks = append(h.Locks, api.WaitedLock{Name: "secret"})
	}
	return h, nil
}

func (f *fakeMonitor) Plan(_ context.Context, r api.PlanRequest) (api.Plan, error) {
	if len(r.Drain) > 0 {
		return api.Plan{}, api.ErrLastNode
	}
	return api.Plan{Moves: []api.PlannedMove{}, Leaders: []string{}, Nodes: []api.PlannedNode{{Name: r.Add[0].Name}}, Warnings: []string{}}, nil
}

func TestPlanRoute(t *testing.T) {
	s := newServer(t, server.Config{}, newFakeStore(), server.WithMonitor(&fakeMonitor{}))
	for _, tt := range []struct {
		body   string
		status int
		want   string
	}{
		{`{"add":[{"name":"n4"}]}`, 200, `"name":"n4"`},
		{`{"drain":["n2"]}`, 409, `"last_node"`},
		{`{}`, 400, "names no node"},
		{``, 400, "must be like"},
		{`{"add":[{"name":""}]}`, 400, "/add/0/name"},
		{`{"add":[{"name":"n4","weight":1001}]}`, 400, "/add/0/weight"},
		{`{"dran":["n2"]}`, 400, "must be like"},
	} {
		if w := do(t, s, call{method: "POST", target: api.PathPlan, body: tt.body}); w.Code != tt.status || !strings.Contains(w.Body.String(), tt.want) {
			t.Errorf("%s: %d %s", tt.body, w.Code, w.Body)
		}
	}
}

func TestMonitorRoutes(t *testing.T) {
	m := &fakeMonitor{}
	s := newServer(t, server.Config{}, newFakeStore(), server.WithMonitor(m))
	const load = `"requests":[null,7],"errors":[],"p50_ms":[],"p99_ms":[],"fsync_p99_ms":[],"disk_free_bytes":0,"data_bytes":0`
	for _, tt := range []struct {
		target  string
		status  int
		body    string
		minutes int
	}{
		{api.PathProblems, 200, `{"state":"ok","summary":"All is well.","problems":[],"checks":[]}`, 0},
		{api.PathStats, 200, `{"step_ms":10000,"end":"0001-01-01T00:00:00Z","nodes":[{"name":"n1","answers":true,` + load +
			`},{"name":"n2","answers":false}],"all":{` + load + `}}`, 15},
		{api.PathStats + "?minutes=60", 200, "", 60},
		{api.PathStats + "?minutes=61", 400, "", 0},
		{api.PathStats + "?minutes=0", 400, "", 0},
		{api.PathProblems + "?x=1", 400, "", 0},
	} {
		m.minutes = 0
		w := do(t, s, call{method: "GET", target: tt.target})
		if w.Code != tt.status || tt.body != "" && w.Body.String() != tt.body+"\n" || m.minutes != tt.minutes {
			t.Errorf("%s: %d %s, %d minutes", tt.target, w.Code, w.Body, m.minutes)
		}
	}
	if w := do(t, newServer(t, server.Config{}, newFakeStore()), call{method: "GET", target: api.PathProblems}); w.Code != 503 {
		t.Errorf("without a monitor: %d %s", w.Code, w.Body)
	}
}

// TestLoadIsCounted shows which requests count in the history, and how.
func TestLoadIsCounted(t *testing.T) {
	m, store := &fakeMonitor{}, newFakeStore()
	s := newServer(t, server.Config{}, store, server.WithMonitor(m))
	end := time.Now().Truncate(monitor.HistoryStep)
	count := func(requests ...call) monitor.Sample {
		for _, r := range requests {
			do(t, s, r)
		}
		m.recorder.EndStep(end, 0)
		got := *m.recorder.Until(end, 1)[0]
		end = end.Add(monitor.HistoryStep)
		return got
	}
	put := call{method: "PUT", target: "/v1/kv/a", body: "x"}
	if got := count(put, call{method: "GET", target: "/v1/kv/a"}, call{method: "GET", target: "/v1/kv/none"}, call{method: "GET", target: "/v1/kv"}); got.Requests != 4 ||
		got.Latency.Total() != 3 || got.Errors != 0 {
		t.Errorf("requests for keys: %+v", got)
	}
	if got := count(call{method: "GET", target: "/v1/cluster"}, call{method: "GET", target: "/healthz"}, call{method: "GET", target: api.PathProblems}); got.Requests != 0 {
		t.Errorf("requests of operators: %+v", got)
	}
	store.before = func(context.Context, string) error { return api.ErrUnavailable }
	if got := count(put, call{method: "GET", target: "/v1/kv/a"}); got.Errors != 2 || got.Refused != 1 {
		t.Errorf("refused: %+v", got)
	}
	if got := metric(t, s, "ringkv_refused_writes_total"); got != "1" {
		t.Errorf("%s refused writes, want 1", got)
	}
}

// TestClusterMetrics reads what the alerts of deploy/prometheus need.
func TestClusterMetrics(t *testing.T) {
	s := newServer(t, server.Config{}, newFakeStore(), server.WithMonitor(&fakeMonitor{}))
	for name, want := range map[string]string{
		`ringkv_build_info{member="n1",version="v1.2.3"}`:    "1",
		`ringkv_disk_reserve_bytes`:                          "512",
		`ringkv_member_up{member="n1"}`:                      "1",
		`ringkv_member_up{member="n2"}`:                      "0",
		`ringkv_member_sick{cause="slow_fsync",member="n1"}`: "1",
		`ringkv_cluster_partitions`:                          "64",
		`ringkv_cluster_replicas`:                            "3",
		`ringkv_partitions_without_leader`:                   "5",
		`ringkv_partitions_without_quorum`:                   "4",
		`ringkv_metadata_without_quorum`:                     "1",
		`ringkv_restoring`:                                   "1",
		`ringkv_partitions_without_space`:                    "3",
		`ringkv_partitions_with_missing_replicas`:            "6",
		`ringkv_copies_running`:                              "2",
		`ringkv_copied_bytes_total`:                          "1000",
	} {
		if got := metric(t, s, name); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}
