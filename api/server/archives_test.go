package server_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
)

func TestArchiveRoutes(t *testing.T) {
	n := startNode(t, cluster.Config{Partitions: 1})
	s := newServer(t, server.Config{}, server.ForNode(n), server.WithBackups(server.BackupsOf(n)))
	var since []byte
	eventually(t, "a backup with a position", func() bool {
		h, _, _ := backupfile.Verify(do(t, s, call{method: "POST", target: api.PathBackup}).Body, func(*backupfile.Header, int) {})
		since, _ = json.Marshal(api.ChangesRequest{Since: h.Position})
		return h.Position != nil
	})
	const archive, report = api.PathArchives + "/a", `{"lag_ms":5,"max_lag_ms":9}`
	for _, tt := range []struct {
		method, target, body string
		status               int
		text                 string
	}{
		{"POST", api.PathChanges, string(since), 200, `"format":2`},
		{"POST", api.PathChanges, `{"since_b64":"AQFjAAEFAAA="}`, 409, `"other_history"`},
		{"POST", api.PathChanges, `{}`, 400, "since_b64 must be the position_b64"},
		{"POST", api.PathChanges, `{"since":"AA=="}`, 400, "unknown field"},
		{"POST", api.PathChanges, string(since) + "{}", 400, "goes on"},
		{"POST", api.PathChanges + "?prefix=a", string(since), 400, "prefix"},
		{"PUT", archive, report, 204, ""},
		{"PUT", archive + "/b", report, 400, "name must be"},
		{"PUT", archive + strings.Repeat("a", api.MaxArchiveNameBytes), report, 400, "name must be"},
		{"PUT", archive, `{"lag_ms":-1,"max_lag_ms":9}`, 400, "lag_ms must be from 0"},
		{"PUT", archive, `{"lag_ms":1}`, 400, "max_lag_ms must be from 1"},
		{"DELETE", archive + "b", "", 404, `knows no archive \"ab\"; it knows a"`},
		{"DELETE", archive, "", 204, ""},
		{"DELETE", archive, "", 404, `knows no archive \"a\""`},
	} {
		w := do(t, s, call{method: tt.method, target: tt.target, body: tt.body})
		if w.Code != tt.status || !strings.Contains(w.Body.String(), tt.text) {
			t.Errorf("%s %s %s: %d %s", tt.method, tt.target, tt.body, w.Code, w.Body)
		}
	}
}
