package server_test

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/storage/command"
)

// stepFile returns a file of changes that puts a key with the value "v" and the version 7.
func stepFile(t *testing.T, h backupfile.Header, key string) string {
	t.Helper()
	var file bytes.Buffer
	h.ID = 5
	w, err := backupfile.NewChangesWriter(&file, h)
	if err != nil {
		t.Fatal(err)
	}
	zstd, err := backupfile.NewCompressor()
	if err != nil {
		t.Fatal(err)
	}
	records := command.AppendRestoredItem(nil, &command.RestoredItem{Key: []byte(key), Value: []byte("v"), Version: 7})
	if w.Write(&backupfile.Records{Keys: 1, Compressed: zstd.Compress(records)}) != nil || w.Close(7, nil) != nil {
		t.Fatal("the file was not written")
	}
	return file.String()
}

func TestStandbyRoutes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startNode(t, cluster.Config{Partitions: 2})
		s := nodeServer(t, server.Config{}, n, nil)
		const (
			step    = api.PathStandby + "?time=2000-01-01T00:00:00Z&"
			promote = api.PathPromote + "?at="
			counts  = `{"created":"2000-01-01T00:00:00Z","keys":2,"bytes":4`
		)
		x, y := stepFile(t, backupfile.Header{}, "x"), stepFile(t, backupfile.Header{After: 1}, "y")
		for _, tt := range []struct {
			method, target, body string
			status               int
			text                 string
		}{
			{"GET", api.PathStandby, "", 200, `{"state":"none"}`},
			{"GET", api.PathStandby + "?brief=1", "", 400, "true or false"},
			{"POST", promote + "a", counts + "}", 409, "the cluster is no standby"},
			{"POST", step + "from=a&to=b", y, 409, "the cluster is no standby"},
			{"POST", step, x, 400, `\"to\" must be the cursor`},
			{"POST", step + "to=a+b", x, 400, `\"to\" must be the cursor`},
			{"POST", step + "to=" + strings.Repeat("a", api.MaxStandbyCursorBytes+1), x, 400, `\"to\" must be the cursor`},
			{"POST", step + "from=&to=a", x, 400, `\"from\" must be the cursor`},
			{"POST", step + "from=a&to=a", x, 400, "must differ"},
			{"POST", api.PathStandby + "?to=a", x, 400, "must be the time"},
			{"POST", step + "to=a", "", 400, "the file is empty"},
			{"POST", step + "to=a", y, 400, "needs all keys"},
			{"POST", step + "to=a", stepFile(t, backupfile.Header{Prefix: []byte("x")}, "x"), 400, "only the keys with a prefix"},
			{"POST", step + "to=a", stepFile(t, backupfile.Header{Cluster: n.ClusterID()}, "x"), 400, "its own standby"},
			{"POST", step + "to=a", stepFile(t, backupfile.Header{Level: 200}, "x"), 409, "upgrade the standby first"},
			{"GET", api.PathStandby, "", 200, `{"state":"none"}`},

			{"POST", step + "to=a", x, 200, `"state":"following"`},
			{"DELETE", api.PathRestore, `{"standby":"` + n.ClusterID() + `"}`, 204, ""},
			{"GET", api.PathKV + "/x", "", 404, ""},

			{"POST", step + "to=a", x, 200, `"state":"following","applied":{"cursor":"a","time":"2000-01-01T00:00:00Z"}`},
			{"GET", api.PathKV + "/x", "", 503, `"restoring"`},
			{"GET", api.PathKV + "/x?consistency=stale", "", 503, `"restoring"`},
			{"POST", api.PathRestore + "?into=a", x, 409, "it is a standby"},
			{"DELETE", api.PathRestore, "", 409, "it is a standby"},
			{"DELETE", api.PathRestore, `{"standby":""}`, 409, "it is a standby"},
			{"DELETE", api.PathRestore, `{"standby":"c0ffee"}`, 409, "another cluster"},
			{"DELETE", api.PathRestore, `{"standby":true}`, 400, "standby"},
			{"POST", step + "to=a", x, 409, "the standby is at a"},
			{"POST", step + "from=a&to=b", stepFile(t, backupfile.Header{Whole: []uint32{0}}, "y"), 400, "without whole partitions"},
			{"POST", step + "from=a&to=b", y[:len(y)-1], 400, "incomplete"},
			{"GET", api.PathStandby, "", 200, `"exact":false`},
			{"GET", api.PathStandby + "?brief", "", 200, `"applying":{"cursor":"b"`},
			{"POST", step + "from=a&to=c", y, 409, "has begun the step to b"},
			{"POST", promote + "a", counts + `,"force":true}`, 409, "has begun the step to b"},
			{"POST", step + "from=a&to=b", y, 200, `"applied":{"cursor":"b"`},
			{"GET", api.PathStandby, "", 200, `"counts":{"keys":2,"bytes":4,"exact":true}`},
			{"PUT", api.PathStandby, `{"max_lag_ms":9,"problem":"counts differ"}`, 204, ""},
			{"PUT", api.PathStandby, `{}`, 400, "max_lag_ms must be from 1"},

			{"POST", api.PathPromote, counts + "}", 400, `\"at\" must be the cursor`},
			{"POST", promote + "b", `{"force":true}`, 400, "created must be"},
			{"POST", promote + "a", counts + "}", 409, "the standby is at b"},
			{"POST", promote + "b", counts + "0}", 412, "it has 2 keys of 4 bytes, and the source had 2 of 40"},
			{"POST", promote + "b", counts + `,"tokens":[{"hash":"x","rights":{}}]}`, 400, "damaged"},
			{"POST", promote + "b", counts + `,"dry_run":true}`, 200, `"state":"following"`},
			{"POST", promote + "b", counts + `0,"force":true}`, 200, `"state":"promoted"`},
			{"GET", api.PathKV + "/y", "", 200, "v"},
			{"PUT", api.PathKV + "/z", "v", 201, ""},
			{"POST", promote + "b", counts + "}", 200, `"first_version":`},
			{"POST", step + "from=b&to=c", y, 409, "the standby is promoted at b"},
			{"POST", step + "to=c", x, 409, `"not_empty"`},
			{"DELETE", api.PathRestore, "", 204, ""},
			{"GET", api.PathKV + "/y", "", 200, "v"},
		} {
			w := do(t, s, call{method: tt.method, target: tt.target, body: tt.body})
			if w.Code != tt.status || !strings.Contains(w.Body.String(), tt.text) {
				t.Errorf("%s %s: %d %s, want %d with %s", tt.method, tt.target, w.Code, w.Body, tt.status, tt.text)
			}
		}
	})
}

// While a node accepts clients without TLS, they need no credential. They must not bring tokens by a promotion. The audit log has all
// requests, and sums up those of the follower.
func TestPromotionBringsNoTokensWithoutACredential(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		var log testlog.Log
		n := startNode(t, cluster.Config{Partitions: 1})
		cfg := server.Config{TLS: &tls.Config{}, AcceptPlain: true, Authenticate: func(c string) bool { return c == "right" }, AuditLog: &log}
		s := nodeServer(t, cfg, n, nil)
		credential := []string{"Authorization: Bearer right"}
		first := stepFile(t, backupfile.Header{}, "x")
		do(t, s, call{method: "POST", target: api.PathStandby + "?time=2000-01-01T00:00:00Z&to=a", body: first, header: credential})
		for range 3 {
			do(t, s, call{method: "GET", target: api.PathStandby, header: credential})
		}
		promote := call{method: "POST", target: api.PathPromote + "?at=a", body: fmt.Sprintf(
			`{"created":"2000-01-01T00:00:00Z","keys":1,"bytes":2,"tokens":[{"hash":"%064d","rights":{"name":"mine","admin":true}}]}`, 1)}
		resp, body := ask(t, listen(t, s), promote)
		if tokens, err := n.AccessTokens().List(time.Now()); resp.StatusCode != http.StatusForbidden || len(tokens) > 0 || err != nil || !n.Restoring() {
			t.Errorf("without a credential: %d %s; tokens %+v, %v", resp.StatusCode, body, tokens, err)
		}
		promote.header = credential
		w := do(t, s, promote)
		if tokens, err := n.AccessTokens().List(time.Now()); w.Code != http.StatusOK || len(tokens) != 1 || err != nil {
			t.Errorf("with a credential: %d %s; tokens %+v, %v", w.Code, w.Body, tokens, err)
		}
		time.Sleep(2 * time.Minute)
		var got []string
		for _, line := range auditLines(t, &log) {
			got = append(got, fmt.Sprint(line["action"], " ", line["status"], " ", line["repeated"]))
		}
		want := "POST %[1]s 200 <nil>, GET %[1]s 200 <nil>, POST %[1]s/promote 403 <nil>, POST %[1]s/promote 200 <nil>, GET %[1]s 200 2"
		if strings.Join(got, ", ") != fmt.Sprintf(want, api.PathStandby) {
			t.Errorf("the audit log has %q", got)
		}
	})
}
