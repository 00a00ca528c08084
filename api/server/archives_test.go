package server_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestArchiveRoutes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startNode(t, cluster.Config{Partitions: 1})
		s := nodeServer(t, server.Config{}, n, nil)
		since := changesRequest(t, s)
		const archive, report = api.PathArchives + "/a", `{"lag_ms":5,"max_lag_ms":9}`
		for _, tt := range []struct {
			method, target, body string
			status               int
			text                 string
		}{
			{"POST", api.PathChanges, string(since), 200, `"format":2`},
			{"POST", api.PathChanges, `{"since_b64":"AQFjAAEFAAA="}`, 409, `"other_history"`},
			{"POST", api.PathChanges, "\ufeff{}", 400, "byte order mark"},
			{"POST", api.PathChanges, `{}`, 400, "since_b64 must be the position_b64"},
			{"POST", api.PathChanges, `{"since":"AA=="}`, 400, "unknown field"},
			{"POST", api.PathChanges, string(since) + "{}", 400, "goes on"},
			{"POST", api.PathChanges + "?prefix=a", string(since), 400, "prefix"},
			{"PUT", archive, report, 204, ""},
			{"PUT", archive + "/b", report, 400, "name must be"},
			{"PUT", archive + strings.Repeat("a", api.MaxArchiveNameBytes), report, 400, "name must be"},
			{"PUT", archive, `{"lag_ms":-1,"max_lag_ms":9}`, 400, "lag_ms must be from 0"},
			{"PUT", archive, `{"lag_ms":1}`, 400, "max_lag_ms must be from 1"},
			{"PUT", archive, `{"max_lag_ms":9,"problem":"full backups fail"}`, 204, ""},
			{"PUT", archive, `{"max_lag_ms":9,"problem":"\u001b[2J"}`, 400, "problem must be"},
			{"PUT", archive, `{"max_lag_ms":9,"problem":"a\u202eb"}`, 400, "problem must be"},
			{"PUT", archive, `{"max_lag_ms":9,"problem":"` + strings.Repeat("a", 257) + `"}`, 400, "problem must be"},
			{"PUT", archive, `{"max_lag_ms":9,"target":"\u001b[2J"}`, 400, "target must be"},
			{"PUT", archive, `{"max_lag_ms":9,"target":"` + strings.Repeat("a", 257) + `"}`, 400, "target must be"},
			{"PUT", archive, `{"max_lag_ms":9,"started_ms":1}`, 400, "needs a target"},
			{"PUT", archive, `{"max_lag_ms":9,"target":"/mnt/a","continues":true}`, 400, "needs started_ms"},
			{"PUT", archive + "@0123abcd", report, 400, "name must be"},
			{"PUT", archive, `{"max_lag_ms":9,"target":"/mnt/a","started_ms":1}`, 204, ""},
			{"DELETE", archive + "@0123abcd", "", 404, `it knows a, a@aea7b5f2"`},
			{"DELETE", archive, "", 400, "several archives have this name: a@00000000 (no target reported), a@aea7b5f2 (/mnt/a)"},
			{"DELETE", archive + "%2540aea7b5f2", "", 400, "name must be 1 to"},
			{"DELETE", archive + "%40aea7b5f2", "", 204, ""},
			{"DELETE", archive + "b", "", 404, `knows no archive \"ab\"; it knows a"`},
			{"DELETE", archive, "", 204, ""},
			{"DELETE", archive, "", 404, `knows no archive \"a\""`},
		} {
			w := do(t, s, call{method: tt.method, target: tt.target, body: tt.body})
			if w.Code != tt.status || !strings.Contains(w.Body.String(), tt.text) {
				t.Errorf("%s %s %s: %d %s", tt.method, tt.target, tt.body, w.Code, w.Body)
			}
		}
	})
}

// A client retries a DELETE whose response was lost, and an operator may run a command twice.
func TestRepeatedForgetLeavesTheOtherArchive(t *testing.T) {
	for name, retired := range map[string]string{
		"with a target":    `{"lag_ms":600000,"max_lag_ms":9,"target":"/retired","started_ms":1}`,
		"without a target": `{"lag_ms":600000,"max_lag_ms":9}`,
	} {
		testnet.Virtual(t, func(t *testing.T) {
			n := startNode(t, cluster.Config{Partitions: 1})
			s := nodeServer(t, server.Config{}, n, nil)
			for _, body := range []string{retired, `{"max_lag_ms":600000,"target":"/kept","started_ms":2}`} {
				eventually(t, "a report", func() bool {
					return do(t, s, call{method: "PUT", target: api.PathArchives + "/default", body: body}).Code == 204
				})
			}
			var action []string
			eventually(t, "an action with a key", func() bool {
				action = regexp.MustCompile(`archive forget (default@\w+)`).FindStringSubmatch(do(t, s, call{method: "GET", target: api.PathProblems}).Body.String())
				return action != nil
			})
			var statuses []int
			for _, forgotten := range []string{"default", "default", action[1], action[1]} {
				statuses = append(statuses, do(t, s, call{method: "DELETE", target: api.PathArchives + "/" + forgotten}).Code)
			}
			if left := n.Archives().List(); !slices.Equal(statuses, []int{400, 400, 204, 404}) || len(left) != 1 {
				t.Errorf("%s: the statuses are %v, and %v are left", name, statuses, left)
			}
		})
	}
}

func TestAuditLogSumsUpAnArchiver(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		var log testlog.Log
		n := startNode(t, cluster.Config{Partitions: 1})
		since := changesRequest(t, nodeServer(t, server.Config{}, n, nil))
		s := nodeServer(t, server.Config{AuditLog: &log}, n, nil)
		for range 20 {
			do(t, s, call{method: "POST", target: api.PathChanges, body: string(since)})
			do(t, s, call{method: "PUT", target: api.PathArchives + "/a", body: `{"max_lag_ms":9}`})
			do(t, s, call{method: "PUT", target: api.PathArchives + "/b", body: `{"max_lag_ms":9}`})
			time.Sleep(2 * time.Second)
		}
		time.Sleep(2 * time.Minute)
		var got []string
		for _, line := range auditLines(t, &log) {
			got = append(got, fmt.Sprint(line["subject"], " ", line["repeated"]))
		}
		if want := "<nil> <nil>, a <nil>, b <nil>, <nil> 19, a 19, b 19"; strings.Join(got, ", ") != want {
			t.Errorf("subjects and repetitions %q, want %q", got, want)
		}
	})
}

// changesRequest takes a backup, and returns the body of a request for the changes since then.
func changesRequest(t *testing.T, s *server.Server) (since []byte) {
	t.Helper()
	eventually(t, "a backup with a position", func() bool {
		h, _, _ := backupfile.Verify(do(t, s, call{method: "POST", target: api.PathBackup}).Body, func(*backupfile.Header, int) {})
		since, _ = json.Marshal(api.ChangesRequest{Since: h.Position})
		return h.Position != nil
	})
	return since
}
