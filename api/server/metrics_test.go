package server_test

import (
	"flag"
	"log/slog"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// metric returns the value of a sample, or "" if it does not exist. name includes the labels.
func metric(t *testing.T, s http.Handler, name string) string {
	t.Helper()
	w := do(t, s, call{method: "GET", target: api.PathMetrics})
	if w.Code != http.StatusOK {
		t.Fatalf("metrics: %d %s", w.Code, w.Body)
	}
	for line := range strings.Lines(w.Body.String()) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

func TestMetrics(t *testing.T) {
	s := newServer(t, server.Config{}, newFakeStore())
	for range 3 {
		put(t, s, "/v1/kv/a/b", "v")
	}
	do(t, s, call{method: "GET", target: "/v1/kv/none"})
	do(t, s, call{method: "GET", target: "/v1/kv/a/b"})
	do(t, s, call{method: "POST", target: "/v1/kv/a/b"})
	do(t, s, call{method: "GET", target: "/nowhere/7"})
	do(t, s, call{method: "BREW", target: "/nowhere/8"})

	want := map[string]string{
		`ringkv_http_requests_total{method="PUT",route="/v1/kv/{key}",status="201"}`:                   "1",
		`ringkv_http_requests_total{method="PUT",route="/v1/kv/{key}",status="200"}`:                   "2",
		`ringkv_http_requests_total{method="GET",route="/v1/kv/{key}",status="404"}`:                   "1",
		`ringkv_http_requests_total{method="GET",route="/v1/kv/{key}",status="200"}`:                   "1",
		`ringkv_http_requests_total{method="other",route="/v1/kv/{key}",status="405"}`:                 "1",
		`ringkv_http_requests_total{method="any",route="none",status="404"}`:                           "2",
		`ringkv_http_request_seconds_count{method="PUT",route="/v1/kv/{key}",status="200"}`:            "2",
		`ringkv_http_request_seconds_bucket{method="PUT",route="/v1/kv/{key}",status="200",le="+Inf"}`: "2",
		`ringkv_http_panics_total`:                           "0",
		`ringkv_partition_role{partition="3",role="leader"}`: "1",
		`ringkv_partition_term{partition="3"}`:               "4",
		`ringkv_partition_commit_index{partition="3"}`:       "90",
		`ringkv_partition_applied_index{partition="3"}`:      "89",
		`ringkv_partition_lag_entries{partition="3"}`:        "1",
		`ringkv_partition_keys{partition="3"}`:               "5",
		`ringkv_partition_unpurged_keys{partition="3"}`:      "7",
		`ringkv_partition_bytes{partition="3"}`:              "600",
		`ringkv_leaders`:                                     "1",
		`ringkv_replicas`:                                    "1",
		`ringkv_metadata_epoch`:                              "7",
		`ringkv_gossip_members{state="alive"}`:               "3",
		`ringkv_gossip_members{state="dead"}`:                "1",
		`ringkv_raftlog_fsync_seconds_bucket{le="0.001"}`:    "5",
		`ringkv_raftlog_fsync_seconds_bucket{le="0.01"}`:     "7",
		`ringkv_raftlog_fsync_seconds_count`:                 "8",
		`ringkv_raftlog_fsync_seconds_sum`:                   "0.05",
		`ringkv_engine_disk_bytes`:                           "1000",
		`ringkv_raftlog_disk_bytes`:                          "2000",
		`ringkv_disk_free_bytes`:                             "3000",
		`ringkv_disk_fullness`:                               "2",
		`ringkv_scrub_passes_total`:                          "6",
		`ringkv_scrub_last_end_seconds`:                      "1.7e+09",
		`ringkv_refilled_replicas_total`:                     "4",
		`ringkv_expired_keys_total`:                          "11",
		`ringkv_expiry_overdue_seconds`:                      "1.5",
		`ringkv_locks_held`:                                  "12",
		`ringkv_lock_waiters`:                                "13",
		`ringkv_damaged_replicas`:                            "3",
		`ringkv_replicas_unequal{partition="7"}`:             "1",
		`ringkv_replicas_unequal{partition="metadata"}`:      "0",
		`ringkv_replicas_replaced_total`:                     "2",
		`ringkv_apply_seconds_count`:                         "", // the fake leaves that histogram out
	}
	for name, value := range want {
		if got := metric(t, s, name); got != value {
			t.Errorf("%s: %q, want %q", name, got, value)
		}
	}
	for _, name := range []string{"go_goroutines", "process_open_fds"} {
		if metric(t, s, name) == "" {
			t.Errorf("no %s", name)
		}
	}
}

func TestTwoServersShareNothing(t *testing.T) {
	a, b := newServer(t, server.Config{}, newFakeStore()), newServer(t, server.Config{}, newFakeStore())
	put(t, a, "/v1/kv/k", "v")
	if got := metric(t, b, `ringkv_http_requests_total{method="PUT",route="/v1/kv/{key}",status="201"}`); got != "" {
		t.Errorf("the other server counted %s", got)
	}
}

var update = flag.Bool("update", false, "rewrite testdata/metrics.txt")

// TestMetricsOfNode compares the names, types, help texts and labels of a node's metrics with testdata/metrics.txt.
func TestMetricsOfNode(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startNode(t, cluster.Config{Partitions: 1})
		report := backups.ArchiveReport{Name: "default", MaxLag: time.Minute}
		eventually(t, "an archive", func() bool { return n.Archives().Report(t.Context(), report) == nil })
		do(t, nodeServer(t, server.Config{}, n, nil), call{method: "PUT", target: groupTarget("a/"), body: groupReport})
		index := call{method: "PUT", target: api.PathIndexes + "/a", body: `{"prefix":"a","fields":[{"field":"/a"}]}`}
		do(t, nodeServer(t, server.Config{}, n, nil), index)
		txns := wholenode.StartTxns(n, slog.New(slog.DiscardHandler))
		defer txns.Close()
		none := func() uint64 { return 0 }
		cfg := server.Config{Authenticate: func(string) bool { return true }, LogDropped: none, AuditDropped: none, CertificateExpiry: time.Now}
		s := nodeServer(t, cfg, n, txns)
		token := []string{"Authorization: Bearer any"}
		do(t, s, call{method: "POST", target: api.PathTxn, header: token, body: `{"then":[{"op":"put","key":"a","value":"b"}]}`})
		do(t, s, call{method: "POST", target: api.PathLocks + "/a", header: token, body: `{"owner":"o"}`})
		got := metricShapes(do(t, s, call{method: "GET", target: api.PathMetrics, header: token}).Body.String())
		const file = "testdata/metrics.txt"
		if *update {
			if err := os.WriteFile(file, []byte(strings.Join(got, "")), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		want := slices.Collect(strings.Lines(string(text)))
		for _, line := range slices.Concat(got, want) {
			if is, should := slices.Contains(got, line), slices.Contains(want, line); is != should {
				t.Errorf("exported: %v, in %s: %v: %s", is, file, should, line)
			}
		}
	})
}

// metricShapes returns the distinct lines about ringkv's metrics, without the values of samples and labels. It leaves out
// replicas_unequal, which appears after the first comparison of replicas.
func metricShapes(text string) (lines []string) {
	values := regexp.MustCompile(`="(\\.|[^"])*"| \S+(?m:$)`)
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "#") {
			line = values.ReplaceAllString(line, "")
		}
		if strings.Contains(line, "ringkv_") && !strings.Contains(line, "ringkv_replicas_unequal") {
			lines = append(lines, line)
		}
	}
	return slices.Compact(lines)
}
