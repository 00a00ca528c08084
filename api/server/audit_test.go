package server_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// auditLines decodes the lines of an audit log, and empties it.
func auditLines(t *testing.T, log *testlog.Log) (lines []map[string]any) {
	t.Helper()
	for line := range strings.Lines(log.Take()) {
		var entry map[string]any
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if _, err := time.Parse(time.RFC3339, fmt.Sprint(entry["time"])); err != nil || entry["msg"] != "audit" {
			t.Errorf("%q: %v", line, err)
		}
		lines = append(lines, entry)
	}
	return lines
}

func TestAuditLog(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		var log testlog.Log
		s := newServer(t, server.Config{AuditLog: &log, Authenticate: func(c string) bool { return c == "right" }}, newFakeStore(),
			server.WithTokens(&memoryTokens{byKey: make(map[[32]byte]api.Token)}))
		send := func(client, token, method, target, body string) *httptest.ResponseRecorder {
			r := httptest.NewRequest(method, target, strings.NewReader(body))
			r.RemoteAddr = client + ":1"
			r.Header.Set("Authorization", "Bearer "+token)
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)
			return w
		}
		// logged checks that the log has one line with these fields, and no other, since the last call.
		logged := func(want map[string]any) {
			t.Helper()
			lines := auditLines(t, &log)
			if len(lines) != 1 {
				t.Fatalf("%d lines, want one with %v: %v", len(lines), want, lines)
			}
			for name, value := range want {
				if fmt.Sprint(lines[0][name]) != fmt.Sprint(value) {
					t.Errorf("%s is %v, want %v", name, lines[0][name], value)
				}
			}
		}
		var shop api.Token
		if err := json.Unmarshal(send("192.0.2.1", "right", "POST", api.PathTokens, `{"name":"shop","read":["shop/"]}`).Body.Bytes(), &shop); err != nil {
			t.Fatal(err)
		}
		logged(map[string]any{
			"action": "POST /v1/auth/tokens", "subject": shop.ID, "subject_name": "shop", "token_id": "operator", "client": "192.0.2.1",
			"status": 201, "result": "ok",
		})
		send("192.0.2.2", shop.Token, "POST", "/v1/admin/nodes/n2/drain", "")
		logged(map[string]any{
			"action": "POST /v1/admin/nodes/{id}/drain", "token_id": shop.ID, "token_name": "shop", "client": "192.0.2.2", "status": 403,
			"result": "forbidden",
		})
		send("192.0.2.9", "wrong", "PATCH", "/v1/kv/a", "{}")
		logged(map[string]any{"action": "PATCH /v1/kv/{key}", "client": "192.0.2.9", "status": 401})
		send("192.0.2.1", "right", "DELETE", api.PathTokens+"/"+shop.ID, "")
		logged(map[string]any{"action": "DELETE /v1/auth/tokens/{id}", "subject": shop.ID, "status": 204, "result": "ok"})

		time.Sleep(2 * time.Second) // until the node has forgotten the token
		for range 5000 {            // of which some get 401, and most get 429
			send("192.0.2.3", shop.Token, "GET", "/v1/kv/shop/a", "")
		}
		if lines := auditLines(t, &log); len(lines) != 2 || lines[0]["action"] != "GET /v1/kv/{key}" || lines[1]["status"] != 429.0 {
			t.Errorf("%v", lines)
		}
		time.Sleep(61 * time.Second)
		synctest.Wait()
		if lines := auditLines(t, &log); len(lines) != 2 || lines[0]["repeated"] != 9.0 || lines[1]["repeated"] != 4989.0 {
			t.Errorf("%v", lines)
		}
		for i := range 5000 {
			send(fmt.Sprintf("198.51.%d.%d", i/250, i%250), "wrong", http.MethodGet, "/x", "")
		}
		if lines := auditLines(t, &log); len(lines) > 110 {
			t.Errorf("%d lines from many addresses", len(lines))
		}
		for _, request := range []string{"GET /v1/kv/a", "PUT /v1/kv/a", "GET /v1/cluster", "GET /healthz"} {
			method, target, _ := strings.Cut(request, " ")
			send("192.0.2.1", "right", method, target, "x")
		}
		if lines := auditLines(t, &log); len(lines) != 0 {
			t.Errorf("accepted requests are logged: %v", lines)
		}
		if err := s.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// TestNoCredentialIsRepeated sends tokens in right and wrong places, and values, and looks for them in all answers, logs and metrics.
func TestNoCredentialIsRepeated(t *testing.T) {
	var log testlog.Log
	operator := "rkv-operator-" + strings.Repeat("Ab1_", 11)
	store := newFakeStore()
	s := newServer(t, server.Config{
		AuditLog: &log, Logger: slog.New(slog.NewJSONHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Authenticate: func(c string) bool { return c == operator },
	}, store, server.WithTokens(&memoryTokens{byKey: make(map[[32]byte]api.Token)}))
	const value = "value-that-nobody-may-see"
	var secrets []string
	sent := 0
	send := func(authorization, method, target, body string) string {
		r := httptest.NewRequest(method, target, strings.NewReader(body))
		sent++
		r.RemoteAddr = fmt.Sprintf("192.0.2.%d:1", sent%250)
		r.Header.Set("Authorization", authorization)
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		return w.Body.String()
	}
	var created api.Token
	if err := json.Unmarshal([]byte(send("Bearer "+operator, "POST", api.PathTokens, `{"name":"x","admin":true}`)), &created); err != nil {
		t.Fatal(err)
	}
	secrets = []string{operator, created.Token, "ringkv-secret-" + strings.Repeat("x", 48), value}
	var answers strings.Builder
	for _, secret := range secrets[:3] {
		for _, authorization := range []string{
			"Bearer " + operator, "Bearer " + secret + "x", secret, "Basic " + secret, "Token " + secret, "Bearer  " + secret + " x", `Bearer "` + secret + `"`,
		} {
			for _, target := range []string{
				"/v1/kv/a?token=" + secret, "/v1/kv/a?" + secret, "/v1/kv/a?" + secret + "=1", "/v1/kv/a?ttl=" + secret, "/v1/kv?cursor=" + secret,
				"/v1/kv?limit=" + secret, "/" + secret, "/v1/" + secret, "/v1/auth/tokens/" + secret, "/v1/txn/" + secret, "/v1/admin/nodes/" + secret + "/drain",
			} {
				for _, method := range []string{"GET", "PUT", "POST", "DELETE"} {
					answers.WriteString(send(authorization, method, target, value))
				}
			}
			answers.WriteString(send(authorization, "POST", api.PathTxn, `{"then":[{"op":"put","key":"k","value":"`+value+`","`+secret+`":1}]}`))
			answers.WriteString(send(authorization, "POST", api.PathTxn, `{"then":[{"op":"add","key":"k","by":"`+value+`"}]}`))
			answers.WriteString(send(authorization, "POST", api.PathTokens, `{"name":"x","`+secret+`":1}`))
			answers.WriteString(send(authorization, "POST", api.PathTokens, `{"name":"x","admin":true,"ttl":"`+secret+`"}`))
		}
	}
	answers.WriteString(send("Bearer "+operator, "GET", api.PathMetrics, ""))
	for name, text := range map[string]string{"answers": answers.String(), "logs": log.Take()} {
		if len(text) < 1000 {
			t.Errorf("only %q in the %s", text, name)
		}
		for _, secret := range secrets {
			if i := strings.Index(text, secret); i >= 0 {
				t.Errorf("the %s have %q: …%s", name, secret, text[max(0, i-200):i+len(secret)])
			}
		}
	}
}
