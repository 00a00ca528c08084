package server_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// batchOf returns the request for a batch of operations in JSON.
func batchOf(ops []string, header ...string) call {
	return call{method: "POST", target: api.PathBatch, body: `{"ops":[` + strings.Join(ops, ",") + `]}`, header: header}
}

// resultsOf sends a batch, and returns its results by index, whether they come as one object or as lines.
func resultsOf(t *testing.T, s http.Handler, ops []string, header ...string) []object {
	t.Helper()
	w := do(t, s, batchOf(ops, header...))
	var answer struct{ Results []object }
	if w.Header().Get("Content-Type") == api.TypeJSON {
		if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil || len(answer.Results) != len(ops) {
			t.Fatalf("%.200s: %v", w.Body, err)
		}
		return answer.Results
	}
	lines, found := strings.CutSuffix(w.Body.String(), fmt.Sprintf(`{"end":true,"count":%d}`+"\n", len(ops)))
	if !found || w.Header().Get("Content-Type") != api.TypeNDJSON || strings.Count(lines, "\n") != len(ops) {
		t.Fatalf("%d %.200s", w.Code, w.Body)
	}
	results := make([]object, len(ops))
	for line := range strings.Lines(lines) {
		var r object
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatal(err)
		}
		results[int(r["index"].(float64))] = r
	}
	return results
}

// has checks members of a result, given as name=value. "name=<nil>" is a member that is absent.
func has(t *testing.T, result object, members string) {
	t.Helper()
	for member := range strings.FieldsSeq(members) {
		if name, want, _ := strings.Cut(member, "="); fmt.Sprint(result[name]) != want {
			t.Errorf("%.300s: want %s", fmt.Sprint(result), member)
		}
	}
}

// onEachStore runs a test with batches that a node executes, and with those of package clienttest, in both forms of JSON.
func onEachStore(t *testing.T, test func(t *testing.T, s http.Handler, prefix, accept string)) {
	for _, name := range []string{"node", "clienttest"} {
		for _, accept := range []string{api.TypeJSON, api.TypeNDJSON} {
			testnet.Run(t, name+" "+accept, func(t *testing.T) {
				s := clienttest.NewHandler("n1.test:8080")
				if name == "node" {
					s = nodeServer(t, server.Config{}, startNode(t, cluster.Config{Partitions: 4}), nil)
				}
				test(t, s, name+accept, "Accept: "+accept)
			})
		}
	}
}

func TestBatchResults(t *testing.T) {
	onEachStore(t, func(t *testing.T, s http.Handler, prefix, accept string) {
		version := func(key string, header ...string) string {
			return strings.Trim(put(t, s, "/v1/kv/"+prefix+key, "old", header...), `"`)
		}
		zipped := version("zipped?ttl=1h", "Content-Type: text/plain", "Content-Encoding: gzip")
		cases := [][2]string{
			{`{"op":"get","key":"@zipped"}`, "status=200 value=old content_type=text/plain content_encoding=gzip version=" + zipped},
			{`{"op":"get","key":"@absent"}`, "status=404 code=not_found retryable=false outcome=<nil>"},
			{`{"op":"put","key":"@new","value_b64":"/w==","if_version":0}`, "status=201 code=<nil> value=<nil>"},
			{`{"op":"put","key":"@json","json":{"a": 1},"ttl":"1h"}`, "status=201"},
			{`{"op":"put","key":"@same","value":"","if_version":` + version("same") + `}`, "status=200"},
			{`{"op":"put","key":"@taken","value":"x","if_version":0}`, "status=412 code=condition_failed outcome=aborted version=" + version("taken")},
			{`{"op":"delete","key":"@gone","if_version":` + version("gone") + `}`, "status=204 existed=true"},
			{`{"op":"delete","key":"@never"}`, "status=204 existed=false"},
			{`{"op":"delete","key":"@kept","if_version":1` + version("kept") + `000}`, "status=412 outcome=aborted"},
		}
		afterwards := [][2]string{
			{`{"op":"get","key":"@new"}`, "value_b64=/w== content_type=application/octet-stream ttl_ms=<nil>"},
			{`{"op":"get","key":"@json"}`, `value={"a":1} content_type=application/json key=` + prefix + "json"},
			{`{"op":"get","key":"@same"}`, "status=200 value="},
			{`{"op":"get","key":"@taken"}`, "value=old"},
			{`{"op":"get","key":"@gone"}`, "status=404"},
			{`{"op":"get","key":"@kept"}`, "value=old"},
		}
		for _, round := range [][][2]string{cases, afterwards, nil} {
			var ops []string
			for _, c := range round {
				ops = append(ops, strings.Replace(c[0], "@", prefix, 1))
			}
			for i, r := range resultsOf(t, s, ops, accept) {
				has(t, r, round[i][1])
				if expires := r["value"] == `{"a":1}` || r["content_encoding"] != nil; expires != (r["ttl_ms"] != nil) {
					t.Errorf("TTL of %v", r)
				}
			}
		}
	})
}

func TestBatchReadsUpToItsLimit(t *testing.T) {
	value := strings.Repeat("v", 1<<20)
	onEachStore(t, func(t *testing.T, s http.Handler, _, accept string) {
		put(t, s, "/v1/kv/large", value)
		counts := map[string]int{}
		for _, r := range resultsOf(t, s, strings.Fields(strings.Repeat(`{"op":"get","key":"large"} `, 10)), accept) {
			counts[fmt.Sprint(r["status"], r["value"] == value)]++
		}
		if counts["200 true"] != 8 || counts["413 false"] != 2 {
			t.Errorf("statuses, and whether the value came: %v", counts)
		}
	})
}

func TestBadBatchHasNoEffect(t *testing.T) {
	s := newServer(t, server.Config{}, newFakeStore())
	const first = `{"op":"put","key":"first","value":"v"}`
	second := func(op string) call { return batchOf([]string{first, op}) }
	large := `{"op":"put","key":"k","value":"` + strings.Repeat("v", 1<<20) + `"} `
	for _, c := range []struct {
		call
		status int
		where  string
	}{
		{second(`{"op":"add","key":"k"}`), 400, "/ops/1/op"},
		{second(`{"key":"k"}`), 400, "/ops/1/op"},
		{second(`{"op":"get"}`), 400, "/ops/1"},
		{second(`{"op":"get","key":"k","if_version":1}`), 400, "/ops/1/if_version"},
		{second(`{"op":"delete","key":"k","ttl":"1s"}`), 400, "/ops/1/ttl"},
		{second(`{"op":"put","key":"k"}`), 400, "/ops/1"},
		{second(`{"op":"put","key":"k","value":"","ttl":"1s","keepttl":true}`), 400, "/ops/1/keepttl"},
		{second(`{"op":"put","key":"k","value":"","if_version":-1}`), 400, "/ops/1/if_version"},
		{second(`{"op":"get","key":"` + strings.Repeat("k", 1025) + `"}`), 413, "/ops/1/key"},
		{batchOf(strings.Fields(strings.Repeat(first+" ", 1025))), 413, "batch"},
		{batchOf(strings.Fields(first + " " + strings.Repeat(large, 8))), 413, "batch"},
		{batchOf([]string{first}, "Idempotency-Key: 1"), 400, "header Idempotency-Key"},
		{batchOf([]string{first}, "Content-Type: "+api.TypeBatch), 400, "body"},
		{call{method: "POST", target: api.PathBatch, body: `{}`}, 400, "/ops"},
		{call{method: "POST", target: api.PathBatch, body: `{"ops":[` + first + `],"timeout":"2m"}`}, 400, "/timeout"},
	} {
		if p := problem(t, "POST", do(t, s, c.call)); p.Status != c.status || p.Where != c.where || p.Outcome != api.Aborted {
			t.Errorf("%.100s: %+v, want %d at %s", c.body, p, c.status, c.where)
		}
	}
	if w := do(t, s, call{method: "GET", target: "/v1/kv/first"}); w.Code != http.StatusNotFound {
		t.Errorf("an operation has happened: %d", w.Code)
	}
}

func TestBatchRightsAuditAndMetrics(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		var log testlog.Log
		s := nodeServer(t, server.Config{AuditLog: &log, Authenticate: func(c string) bool { return c == "right" }},
			startNode(t, cluster.Config{Partitions: 4}), nil, server.WithTokens(&memoryTokens{byKey: make(map[[32]byte]api.Token)}))
		t.Cleanup(func() { _ = s.Shutdown(context.Background()) }) // t.Context has ended by then
		operator := []string{"Authorization: Bearer right"}
		var shop api.Token
		w := do(t, s, call{method: "POST", target: api.PathTokens, header: operator, body: `{"name":"shop","read":["r"],"write":["w"]}`})
		if err := json.Unmarshal(w.Body.Bytes(), &shop); err != nil {
			t.Fatal(err)
		}
		auditLines(t, &log)
		results := resultsOf(t, s, []string{
			`{"op":"get","key":"r"}`, `{"op":"put","key":"w","value":""}`, `{"op":"get","key":"w"}`, `{"op":"put","key":"r","value":""}`,
			`{"op":"delete","key":"r"}`, `{"op":"put","key":"w2","value":"","if_version":0}`,
		}, "Authorization: Bearer "+shop.Token)
		const refusedWrite = "status=403 code=forbidden outcome=aborted"
		for i, want := range []string{"status=404", "status=201", "status=403 outcome=<nil>", refusedWrite, refusedWrite, refusedWrite} {
			has(t, results[i], want)
		}
		if lines := auditLines(t, &log); len(lines) != 1 || lines[0]["action"] != "POST /v1/batch" || lines[0]["result"] != "forbidden" {
			t.Errorf("audit log: %v", lines)
		}
		metrics := do(t, s, call{method: "GET", target: api.PathMetrics, header: operator}).Body.String()
		for _, want := range []string{
			`ringkv_http_requests_total{method="PUT",route="/v1/kv/{key}",status="403"} 2`,
			`ringkv_http_requests_total{method="GET",route="/v1/kv/{key}",status="404"} 1`, "ringkv_batch_operations_total 6",
		} {
			if !strings.Contains(metrics, want+"\n") {
				t.Errorf("the metrics lack %s", want)
			}
		}
		for _, r := range resultsOf(t, s, []string{`{"op":"get","key":"r"}`, `{"op":"get","key":"w2"}`}, operator...) {
			has(t, r, "status=404")
		}
	})
}

func TestBatchStreamsResultsAndTimesOut(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		store, release := newFakeStore(), make(chan struct{})
		store.before = func(ctx context.Context, op string) error { // a put ends only with its context, or after the release
			if op != "put" {
				return nil
			}
			select {
			case <-release:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		s := newServer(t, server.Config{}, store)
		const ops = `{"ops":[{"op":"put","key":"slow","value":""},{"op":"get","key":"absent"}]`
		w := do(t, s, call{method: "POST", target: api.PathBatch, body: ops + `,"timeout":"1ms"}`})
		if body := w.Body.String(); !strings.HasPrefix(body, `{"results":[{"status":504,`) || !strings.Contains(body, `"outcome":"unknown"`) {
			t.Errorf("after the timeout: %s", body)
		}

		req, _ := http.NewRequestWithContext(t.Context(), "POST", "http://"+listen(t, s)+api.PathBatch, strings.NewReader(ops+"}"))
		req.Header.Set("Accept", api.TypeNDJSON)
		req.Close = true
		resp, err := httpClient(t).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		lines := bufio.NewScanner(resp.Body)
		for i, want := range []string{`{"index":1,"status":404,`, `{"index":0,"status":201,`, `{"end":true,"count":2}`} {
			if !lines.Scan() || !strings.HasPrefix(lines.Text(), want) {
				t.Fatalf("line %q, want %s", lines.Text(), want)
			}
			if i == 0 {
				close(release)
			}
		}
	})
}

func TestBatchWithoutMemory(t *testing.T) {
	t.Parallel()
	testnet.Virtual(t, func(t *testing.T) {
		n := startNode(t, cluster.Config{Partitions: 4})
		s, pool := nodeServer(t, server.Config{}, n, nil), n.Memory().Clients
		put(t, s, "/v1/kv/large", strings.Repeat("v", 1<<20))
		put(t, s, "/v1/kv/small", "v")
		pool.Add(pool.Size())
		results := resultsOf(t, s, []string{`{"op":"get","key":"large"}`, `{"op":"get","key":"small"}`})
		has(t, results[0], "status=503 code=overloaded retryable=true")
		has(t, results[1], "value=v")
		pool.Add(-pool.Size())
		has(t, resultsOf(t, s, []string{`{"op":"get","key":"large"}`})[0], "status=200")
		if pool.Used() != 0 {
			t.Errorf("%d bytes are still taken", pool.Used())
		}
	})
}

func FuzzDecodeBatch(f *testing.F) {
	f.Add(`{"ops":[{"op":"get","key":"a"},{"op":"put","key_b64":"/w==","json":[1],"ttl":"1m","if_version":17},{"op":"delete","key":"c"}],"timeout":"2s"}`)
	f.Fuzz(func(t *testing.T, body string) {
		b, err := api.DecodeBatch([]byte(body), 100)
		if err != nil {
			if !errors.Is(err, api.ErrInvalid) && !errors.Is(err, api.ErrTooLarge) {
				t.Errorf("%q: %v", body, err)
			}
			return
		}
		for _, op := range b.Ops {
			if !json.Valid([]byte(body)) || len(op.Key) == 0 || len(op.Value) > 100 || (op.Kind == api.OpPut) != (op.Value != nil) || op.KeepTTL && op.TTL != 0 {
				t.Errorf("%q has %+v", body, op)
			}
		}
	})
}
