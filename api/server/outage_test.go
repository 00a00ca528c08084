package server_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
)

// TestOutageInProblems shows that only requests which reached no leader get the advice about nodes that are down.
func TestOutageInProblems(t *testing.T) {
	m := &fakeMonitor{outage: "n2 is down. Start n2."}
	store := newFakeStore()
	s := newServer(t, server.Config{}, store, server.WithMonitor(m))
	if p := problem(t, "GET", do(t, s, call{method: "GET", target: "/v1/kv/absent"})); strings.Contains(p.Detail, "n2") {
		t.Errorf("absent key: %q", p.Detail)
	}
	store.before = func(context.Context, string) error { return fmt.Errorf("%w: partition 7", api.ErrUnavailable) }
	if p := problem(t, "GET", do(t, s, call{method: "GET", target: "/v1/kv/k"})); !strings.HasSuffix(p.Detail, "partition 7. n2 is down. Start n2.") {
		t.Errorf("no majority: %q", p.Detail)
	}
}

// TestClientThatLeavesIsNoOutage shows that a request which its client gives up counts as a failure only while a majority is lost.
func TestClientThatLeavesIsNoOutage(t *testing.T) {
	for _, c := range []struct{ method, target, route, body, outage, status, refused string }{
		{"POST", "/v1/locks/m", "/v1/locks/{name}", `{"owner":"o","wait":"1m"}`, "", "499", "0"},
		{"POST", "/v1/locks/m", "/v1/locks/{name}", `{"owner":"o","wait":"1m"}`, "n2 is down.", "503", "1"},
		{"PUT", "/v1/kv/k", "/v1/kv/{key}", "v", "", "499", "0"},
		{"DELETE", "/v1/kv/k", "/v1/kv/{key}", "", "", "499", "0"},
		{"GET", "/v1/kv/k", "/v1/kv/{key}", "", "", "499", "0"},
		{"GET", "/v1/kv", "/v1/kv", "", "", "499", "0"},
	} {
		ctx, leave := context.WithCancel(t.Context())
		store := &slowLocks{fakeStore: newFakeStore(), meanwhile: func(context.Context) error { leave(); return api.ErrUnavailable }}
		store.before = func(context.Context, string) error { leave(); return context.Canceled }
		m := &fakeMonitor{outage: c.outage}
		s := newServer(t, server.Config{}, store, server.WithMonitor(m))
		s.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, c.method, c.target, strings.NewReader(c.body)))
		leave()
		store.before = nil

		want := map[string]string{
			fmt.Sprintf(`ringkv_http_requests_total{method=%q,route=%q,status=%q}`, c.method, c.route, c.status): "1",
			"ringkv_refused_writes_total": c.refused,
		}
		if c.method == "POST" {
			want[`ringkv_lock_acquire_seconds_count{outcome="canceled"}`] = "1"
		}
		for name, value := range want {
			if got := metric(t, s, name); got != value {
				t.Errorf("%+v: %s is %q, want %s", c, name, got, value)
			}
		}
		now := time.Now()
		m.recorder.EndStep(now, 0)
		if step := m.recorder.Until(now, 1)[0]; fmt.Sprint(step.Errors) != c.refused || fmt.Sprint(step.Refused) != c.refused {
			t.Errorf("%+v: health sees %d errors and %d refused writes", c, step.Errors, step.Refused)
		}
	}
}
