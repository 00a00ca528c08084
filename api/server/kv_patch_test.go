package server_test

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

func patch(key, body string, header ...string) call {
	return call{method: "PATCH", target: "/v1/kv/" + key, body: body, header: header}
}

func TestPatch(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		tag := put(t, s, "/v1/kv/doc", `{"n": 1.50, "hold": 1}`, "Content-Type: text/plain")
		w := do(t, s, patch("doc", "{\"hold\": null, \"status\": \"paid\"}\n", "If-Match: "+tag, "Content-Type: "+api.TypeMergePatch))
		const want = `{"n":1.50,"status":"paid"}`
		if w.Code != http.StatusOK || w.Body.String() != want || w.Header().Get("ETag") == tag {
			t.Fatalf("status %d with %v: %s", w.Code, w.Header(), w.Body)
		}
		checkHeader(t, w.Header(), []string{"Content-Type: application/json"})
		wantValue(t, s, "doc", want, "Content-Type: text/plain", "Etag: "+w.Header().Get("ETag"),
			api.HeaderPartition+": "+w.Header().Get(api.HeaderPartition))

		conn := dial(t, listen(t, s))
		defer conn.Close()
		request := "PATCH /v1/kv/doc HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{}"
		if resp, body := exchange(t, conn, bufio.NewReader(conn), "PATCH", request); resp.StatusCode != http.StatusOK || body != want {
			t.Errorf("on a connection: status %d: %s", resp.StatusCode, body)
		}
		metrics := do(t, s, call{method: "GET", target: api.PathMetrics}).Body.String()
		if !strings.Contains(metrics, `method="PATCH",route="/v1/kv/{key}"`) {
			t.Error("the metrics lack PATCH")
		}
	})
}

func TestPatchRefusals(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		tag := put(t, s, "/v1/kv/doc", `{"a":1}`)
		put(t, s, "/v1/kv/list", "[]")
		put(t, s, "/v1/kv/packed", "{}", "Content-Encoding: gzip")
		put(t, s, "/v1/kv/full", sized(api.DefaultMaxValueBytes))
		for _, c := range []struct {
			call   call
			code   api.Code
			detail string
			header []string
		}{
			{patch("none", "{}"), api.CodeNotFound, "use PUT", nil},
			{patch("none", "{}", "If-Match: "+tag), api.CodeNotFound, "use PUT", nil},
			{patch("doc", "{}", `If-Match: "999"`), api.CodeConditionFailed, "", []string{"Etag: " + tag}},
			{patch("doc", "{}", "If-None-Match: *"), api.CodeConditionFailed, "", []string{"Etag: " + tag}},
			{patch("list", "{}"), api.CodeNotJSON, "an object", nil},
			{patch("packed", "{}"), api.CodeNotJSON, "content encoding", nil},
			{patch("full", `{"b":1}`), api.CodeTooLarge, "1048576 bytes", nil},
			{patch("doc", nested(129)), api.CodeTooLarge, "128 levels", nil},
			{patch("doc", sized(api.DefaultMaxValueBytes+1)), api.CodeTooLarge, "1048577 bytes", nil},
			{patch("doc", "[]", "Content-Type: application/json-patch+json"), api.CodeMediaType, "Merge Patch", []string{"Accept-Patch: " + api.TypeMergePatch}},
			{patch("doc", "{}", "Content-Encoding: gzip"), api.CodeMediaType, "plain JSON", []string{"Accept-Encoding: identity"}},
			{patch("doc", `{"$patch":"delete"}`, "Content-Type: application/strategic-merge-patch+json"), api.CodeMediaType, "strategic",
				[]string{"Accept-Patch: " + api.TypeMergePatch, "-Accept-Encoding"}},
			{patch("doc", "{}", "Content-Type: Application/Apply-PATCH+yaml; charset"), api.CodeMediaType, "apply-patch", nil},
			{patch("doc", `[{"op":"remove","path":"/a"}]`), api.CodeInvalid, "JSON Patch", nil},
			{patch("doc", ""), api.CodeInvalid, "body", nil},
			{patch("doc", `{"a":1,"a":2}`), api.CodeInvalid, "twice", nil},
			{patch("doc", "{\"a\":\"\xff\"}"), api.CodeInvalid, "body", nil},
			{patch("doc?ttl=1s", "{}"), api.CodeInvalid, "ttl", nil},
		} {
			w := do(t, s, c.call)
			checkHeader(t, w.Header(), c.header)
			if p := problem(t, "PATCH", w); p.Code != c.code || !strings.Contains(p.Detail, c.detail) || p.Outcome != api.Aborted {
				t.Errorf("%s %.50s %s: %+v", c.call.target, c.call.body, c.call.header, p)
			}
		}
		wantValue(t, s, "doc", `{"a":1}`, "Etag: "+tag)
		wantValue(t, s, "none", "")
	})
}

// TestPatchOnce shows that a retry gets the first answer, even if that was a refusal or a document of the largest size.
func TestPatchOnce(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		(&onceCall{key: "absent", call: patch("doc", "{}"), status: 404}).run(t, s)
		tag := put(t, s, "/v1/kv/doc", "{}")
		(&onceCall{key: "absent", call: patch("doc", "{}"), status: 404, replayed: true}).run(t, s)
		wantEarlierStatus(t, s, patch("doc", `{"a":1}`), "absent", 412)

		large := sized(api.DefaultMaxValueBytes)
		once := patch("doc", large, "Idempotency-Key: once", "If-Match: "+tag)
		first := do(t, s, once)
		put(t, s, "/v1/kv/doc", "later")
		again := do(t, s, once)
		if first.Body.String() != large || again.Body.String() != large {
			t.Errorf("status %d with %.100s, then %d with %.100s", first.Code, first.Body, again.Code, again.Body)
		}
		checkHeader(t, again.Header(), []string{
			"Idempotency-Replayed: true", "Etag: " + first.Header().Get("ETag"), api.HeaderPartition + ": " + first.Header().Get(api.HeaderPartition),
		})
		wantEarlierStatus(t, s, patch("doc", large), "once", 200)
		wantValue(t, s, "doc", "later")

		(&onceCall{key: "put", call: call{method: "PUT", target: "/v1/kv/doc", body: "{}"}, status: 200}).run(t, s)
		wantEarlierStatus(t, s, patch("doc", "{}"), "put", 200)
	})
}

// TestPatchWithoutMemory shows that a large patch is refused before it runs, but that the large result of a small one is sent.
func TestPatchWithoutMemory(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		document := command.OpResult{Kind: command.OpGet, Key: []byte("k"), Exists: true, Value: []byte(sized(mib))}
		txns := answering(&txn.Outcome{Decision: command.DecideThen, Results: []command.OpResult{{Kind: command.OpPatch}, document}}, nil)
		s := txnServer(t, txns)
		defer leaveMemory(t, s, 0)()
		if p := problem(t, "PATCH", do(t, s, patch("k", sized(mib)))); p.Code != api.CodeOverloaded || txns.count() != 0 {
			t.Errorf("a large patch: %+v", p)
		}
		if w := do(t, s, patch("k", "{}")); w.Code != http.StatusOK || w.Body.Len() != mib {
			t.Errorf("a small patch: status %d with %d bytes", w.Code, w.Body.Len())
		}
	})
}
