package openapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
)

// exchange is a request with the right admin, and the status that it must get.
type exchange struct {
	operation string // method and path as in the document
	target    string // "" if the path has no parameter. $name stands for that field of the last answer that had one
	body      string
	header    string
	status    int
}

// lateGroup is the report of a group that nobody has created. The nodes delete such a report once it is older than max_lag_ms or 15 s.
const lateGroup = `{"lag_ms":90000,"max_lag_ms":60000,"stopped":1}`

// exchanges run in order. A GET is repeated as HEAD if the document has that.
var exchanges = []exchange{
	{operation: "PUT /v1/kv/{key}", target: "/v1/kv/a/1?ttl=1h", body: "1", status: 201},
	{operation: "PUT /v1/kv/{key}", target: "/v1/kv/a/1", body: "2", header: "Idempotency-Key: 1", status: 200},
	{operation: "PUT /v1/kv/{key}", target: "/v1/kv/a/1", body: "3", header: "Idempotency-Key: 1", status: 422},
	{operation: "PUT /v1/kv/{key}", target: "/v1/kv/a/1", body: "3", header: "If-None-Match: *", status: 412},
	{operation: "PUT /v1/kv/{key}", target: "/v1/kv/%FF", body: "\xff", status: 201},
	{operation: "PUT /v1/kv/{key}", target: "/v1/kv/" + strings.Repeat("k", 2000), status: 413},
	{operation: "GET /v1/kv/{key}", target: "/v1/kv/a/1", status: 200},
	{operation: "GET /v1/kv/{key}", target: "/v1/kv/a/1", header: "If-None-Match: *", status: 304},
	{operation: "GET /v1/kv/{key}", target: "/v1/kv/absent", status: 404},
	{operation: "GET /v1/kv/{key}", target: "/v1/kv/a/1?consistency=odd", status: 400},
	{operation: "GET /v1/kv", status: 200},
	{operation: "GET /v1/kv", target: "/v1/kv?limit=1&keys_only=true", status: 200},
	{operation: "GET /v1/kv", target: "/v1/kv?delimiter=/", status: 200},
	{operation: "GET /v1/kv", header: "Accept: application/x-ndjson", status: 200},
	{operation: "POST /v1/txn", status: 200, body: `{"then":[{"op":"add","key":"a/1","by":1},{"op":"get","key":"absent"},{"op":"put","key":"b","json":{}},{"op":"delete","key":"c"}]}`},
	{operation: "GET /v1/txn/{id}", target: "/v1/txn/$txn", status: 200},
	{operation: "GET /v1/txn/{id}", target: "/v1/txn/none", status: 404},
	{operation: "POST /v1/txn", body: `{"if":[{"key":"b","exists":false},{"lock":"l","token":1}],"then":[]}`, status: 412},
	{operation: "POST /v1/txn", body: `{"then":[{"op":"add","key":"b","by":1}]}`, status: 412},
	{operation: "POST /v1/txn", body: `{"then":[{"op":"jump"}]}`, status: 400},
	{operation: "POST /v1/reservations", body: `{"keys":[{"key":"reserved"},{"prefix":"{reserved}/"}]}`, status: 200},
	{operation: "POST /v1/reservations", body: `{"keys":[{"prefix":"no tag"}]}`, status: 400},
	{operation: "DELETE /v1/reservations/{id}", target: "/v1/reservations/gICAgICAgICAAQEA", status: 204},
	{operation: "DELETE /v1/reservations/{id}", target: "/v1/reservations/none", status: 400},
	{operation: "PATCH /v1/kv/{key}", target: "/v1/kv/b", body: `{"n":1}`, status: 200},
	{operation: "PATCH /v1/kv/{key}", target: "/v1/kv/absent", body: `{}`, status: 404},
	{operation: "PATCH /v1/kv/{key}", target: "/v1/kv/a/1", body: `{}`, status: 409},
	{operation: "PATCH /v1/kv/{key}", target: "/v1/kv/b", body: `[]`, header: "Content-Type: application/json-patch+json", status: 415},
	{operation: "POST /v1/txn", status: 200, body: `{"if":[{"key":"b","field":"/n","json":1}],"then":[{"op":"patch","key":"b","json":{}},` +
		`{"op":"add","key":"b","field":"/n","by":1},{"op":"append","key":"j/{7}","json":{},"include":{"n":"{7}"},"stamp":"at"}]}`},
	{operation: "POST /v1/txn", body: `{"then":[{"op":"patch","key":"a/1","json":{}}]}`, status: 412},
	{operation: "DELETE /v1/kv/{key}", target: "/v1/kv/b", status: 204},
	{operation: "POST /v1/batch", status: 200, body: `{"ops":[{"op":"get","key":"a/1"},{"op":"get","key_b64":"/w=="},{"op":"get","key":"absent"},` +
		`{"op":"put","key":"d","json":1,"ttl":"1h"},{"op":"put","key":"a/1","value":"","if_version":0},{"op":"delete","key":"c"}]}`},
	{operation: "POST /v1/batch", body: `{"ops":[{"op":"get","key":"d"}]}`, header: "Accept: application/x-ndjson", status: 200},
	{operation: "POST /v1/batch", body: `{"ops":[{"op":"add","key":"d"}]}`, status: 400},
	{operation: "POST /v1/batch", body: `{"ops":[{"op":"get","key":"` + strings.Repeat("k", 2000) + `"}]}`, status: 413},
	{operation: "POST /v1/batch/txn", body: `{"txns":[{"txn":{"then":[{"op":"get","key":"d"}]},"idempotency_key":"2"}]}`, status: 200},
	{operation: "POST /v1/batch/txn", body: `{"txns":[{}]}`, status: 400},

	{operation: "PUT /v1/indexes/{name}", target: "/v1/indexes/x", body: `{"all_keys":true,"fields":[{"field":"/n","type":"number"}]}`, status: 201},
	{operation: "PUT /v1/indexes/{name}", target: "/v1/indexes/x", body: `{"all_keys":true,"fields":[{"field":"/n","type":"number"}]}`, status: 200},
	{operation: "PUT /v1/indexes/{name}", target: "/v1/indexes/x", body: `{"all_keys":true,"fields":[{"field":"/n"}]}`, status: 409},
	{operation: "PUT /v1/indexes/{name}", target: "/v1/indexes/y", body: `{"prefix_b64":"/w==","fields":[{"field":"/n"}]}`, status: 201},
	{operation: "PUT /v1/indexes/{name}", target: "/v1/indexes/z", body: `{"all_keys":true,"fields":[]}`, status: 400},
	{operation: "GET /v1/indexes", status: 200},
	{operation: "POST /v1/indexes/{name}/query", target: "/v1/indexes/x/query", body: `{"limit":1}`, status: 200},
	{operation: "POST /v1/indexes/{name}/query", target: "/v1/indexes/y/query", body: `{"keys_only":true}`, status: 200},
	{operation: "POST /v1/indexes/{name}/query", target: "/v1/indexes/x/query", body: `{"equal":["7"]}`, status: 400},
	{operation: "POST /v1/indexes/{name}/query", target: "/v1/indexes/z/query", status: 404},
	{operation: "POST /v1/list", body: `{"where":[{"field":"/n","exists":false}]}`, status: 200},
	{operation: "POST /v1/list", body: `{"where":[{"field":"/n","exists":false}],"on_misfits":"fail"}`, status: 409},
	{operation: "POST /v1/totals", body: `{"group_by":[{"field":"/s"}],"of":[{"field":"/n"}],"on_misfits":"report"}`, status: 200},
	{operation: "POST /v1/totals", body: `{"index":"x"}`, status: 200},
	{operation: "POST /v1/totals", body: `{"of":[{"field":"/n"}]}`, status: 409},
	{operation: "POST /v1/totals", body: `{"index":"z"}`, status: 404},
	{operation: "DELETE /v1/indexes/{name}", target: "/v1/indexes/y", status: 204},

	{operation: "POST /v1/locks/{name}", target: "/v1/locks/l", body: `{"owner":"me","ttl":"1h"}`, status: 201},
	{operation: "POST /v1/locks/{name}", target: "/v1/locks/l", body: `{"owner":"you"}`, status: 423},
	{operation: "GET /v1/locks/{name}", target: "/v1/locks/l", status: 200},
	{operation: "GET /v1/cluster/hot", status: 200},
	{operation: "PUT /v1/locks/{name}", target: "/v1/locks/l?token=$token", body: `{"ttl":"2h"}`, status: 200},
	{operation: "DELETE /v1/locks/{name}", target: "/v1/locks/l?token=$token", status: 204},
	{operation: "DELETE /v1/locks/{name}", target: "/v1/locks/l?token=$token", status: 410},
	{operation: "GET /v1/locks/{name}", target: "/v1/locks/l", status: 404},
	{operation: "GET /v1/watch", target: "/v1/watch?prefix=a/", status: 200},

	{operation: "POST /v1/auth/tokens", body: `{"name":"shop","read":["shop/"],"ttl":"1h"}`, status: 201},
	{operation: "GET /v1/auth/tokens", status: 200},
	{operation: "PUT /v1/auth/tokens/{id}/limit", target: "/v1/auth/tokens/$id/limit", body: `{"max_work":1500}`, status: 200},
	{operation: "PUT /v1/auth/tokens/{id}/limit", target: "/v1/auth/tokens/$id/limit", body: `{"max_work":-1}`, status: 400},
	{operation: "PUT /v1/auth/tokens/{id}/limit", target: "/v1/auth/tokens/0/limit", body: `{"max_work":1}`, status: 404},
	{operation: "DELETE /v1/auth/tokens/{id}", target: "/v1/auth/tokens/$id", status: 204},
	{operation: "DELETE /v1/auth/tokens/{id}", target: "/v1/auth/tokens/$id", status: 404},
	{operation: "GET /v1/auth/self", status: 200},

	{operation: "GET /healthz", status: 200},
	{operation: "GET /readyz", status: 200},
	{operation: "GET /metrics", status: 200},
	{operation: "GET /openapi.yaml", status: 200},
	{operation: "GET /", status: 302},
	{operation: "GET /ui", status: 308},
	{operation: "GET /ui/{file}", target: "/ui/", status: 200},
	{operation: "GET /v1/cluster", status: 200},
	{operation: "GET /v1/cluster/health", status: 200},
	{operation: "GET /v1/cluster/stats", status: 200},
	{operation: "GET /v1/ring", status: 200},
	{operation: "GET /v1/ring/locate", target: "/v1/ring/locate?key=a", status: 200},

	{operation: "GET /v1/admin/diagnostics", status: 200},
	{operation: "GET /v1/admin/profile", status: 200},
	{operation: "POST /v1/admin/backup", status: 200},
	{operation: "POST /v1/admin/changes", body: `{"since_b64":"AA=="}`, status: 400},
	{operation: "POST /v1/admin/changes", body: `{"since_b64":"AQFjAAEFAAA="}`, status: 409},
	{operation: "PUT /v1/admin/archives/{name}", target: "/v1/admin/archives/default", body: `{"lag_ms":0,"max_lag_ms":60000}`, status: 204},
	{operation: "PUT /v1/admin/archives/{name}", target: "/v1/admin/archives/default", body: `{"lag_ms":0}`, status: 400},
	{operation: "DELETE /v1/admin/archives/{name}", target: "/v1/admin/archives/default", status: 204},
	{operation: "DELETE /v1/admin/archives/{name}", target: "/v1/admin/archives/default", status: 404},
	{operation: "GET /v1/consumer-groups", target: "/v1/consumer-groups", status: 200},
	{operation: "PUT /v1/consumer-groups", target: "/v1/consumer-groups?positions=at/", body: lateGroup, status: 204},
	{operation: "PUT /v1/consumer-groups", target: "/v1/consumer-groups?positions=at/", body: `{"lag_ms":0}`, status: 400},
	{operation: "GET /v1/cluster/health", status: 200},
	{operation: "DELETE /v1/consumer-groups", target: "/v1/consumer-groups?positions=at/", status: 204},
	{operation: "DELETE /v1/consumer-groups", target: "/v1/consumer-groups?positions=at/", status: 404},
	{operation: "POST /v1/admin/restore", body: "no backup", status: 400},
	{operation: "DELETE /v1/admin/restore", status: 204},
	{operation: "GET /v1/admin/standby", status: 200},
	{operation: "PUT /v1/admin/standby", body: `{"max_lag_ms":60000}`, status: 204},
	{operation: "POST /v1/admin/standby", target: "/v1/admin/standby?to=a&time=2026-03-01T02:15:00Z", body: "no backup", status: 400},
	{operation: "POST /v1/admin/standby/promote", target: "/v1/admin/standby/promote?at=a", body: `{"created":"2026-03-01T02:15:00Z"}`, status: 409},
	{operation: "POST /v1/admin/switchover", status: 200},
	{operation: "GET /v1/admin/switchover", status: 200},
	{operation: "PUT /v1/admin/switchover", body: `{"suspension":"2","successor":"b"}`, status: 409},
	{operation: "PUT /v1/admin/switchover", body: `{}`, status: 400},
	{operation: "DELETE /v1/admin/switchover", status: 200},
	{operation: "PUT /v1/admin/suspension", status: 200},
	{operation: "DELETE /v1/admin/suspension", status: 204},
	{operation: "POST /v1/admin/upgrade/hold", status: 204},
	{operation: "DELETE /v1/admin/upgrade/hold", status: 204},
	{operation: "POST /v1/admin/upgrade/finish", status: 204},
	{operation: "GET /v1/admin/lost", status: 200},
	{operation: "DELETE /v1/admin/lost/{id}", target: "/v1/admin/lost/0-000000000000", status: 409},
	{operation: "POST /v1/admin/plan", body: `{"add":[{"name":"n3"}]}`, status: 200},
	{operation: "POST /v1/admin/regroup", status: 200},
	{operation: "POST /v1/admin/vacuum", body: `{"now":true}`, status: 200},
	{operation: "GET /v1/admin/vacuum", status: 200},
	{operation: "DELETE /v1/admin/vacuum", status: 204},
	{operation: "PUT /v1/admin/replicas", body: `{"replicas":3}`, status: 200},
	{operation: "PUT /v1/admin/replicas", body: `{"replicas":5}`, status: 409},
	{operation: "POST /v1/admin/nodes/{id}/remove", target: "/v1/admin/nodes/9/remove", status: 404},
	{operation: "POST /v1/admin/nodes/{id}/drain", target: "/v1/admin/nodes/n2/drain", status: 200},
	{operation: "GET /v1/cluster/moves", status: 200},
	{operation: "POST /v1/admin/nodes/{id}/drain", target: "/v1/admin/nodes/n1/drain", status: 409},
	{operation: "DELETE /v1/admin/nodes/{id}/drain", target: "/v1/admin/nodes/n2/drain", status: 200},
}

// TestAnswersOfASecuredNode validates status, headers and body of real answers against the document. It asks for every operation with the
// right admin, without a token, and with a token that has no right.
func TestAnswersOfASecuredNode(t *testing.T) {
	v := &validator{cluster: startCluster(t), doc: load(t), fields: make(map[string]string), asked: make(map[*openapi3.Operation]bool)}
	admin, weak := v.token("admin", "--admin"), v.token("weak", "--read", "nothing/")
	v.awaitMoves(admin)
	forbidden := 0
	for _, e := range exchanges {
		for _, e := range v.withHead(e) {
			_, op := v.route(e)
			if op.Security == nil {
				if got := v.ask(e, ""); got != http.StatusUnauthorized {
					t.Errorf("%s without a token: %d", e.operation, got)
				}
			}
			if v.ask(e, weak) == http.StatusForbidden {
				forbidden++
			}
			if got := v.askOnceBuilt(e, admin); got != e.status {
				t.Errorf("%s %.40s: %d, want %d", e.operation, e.target, got, e.status)
			}
			v.asked[op] = true
		}
	}
	if forbidden < len(exchanges)/2 {
		t.Errorf("only %d answers were 403", forbidden)
	}
	for _, path := range slices.Sorted(maps.Keys(v.doc.Paths.Map())) {
		for method, op := range v.doc.Paths.Value(path).Operations() {
			if !v.asked[op] {
				t.Errorf("%s %s: add it to exchanges", method, path)
			}
		}
	}
}

type validator struct {
	*cluster
	doc    *openapi3.T
	fields map[string]string // the last value of each top-level field of successful answers
	asked  map[*openapi3.Operation]bool
}

func (v *validator) withHead(e exchange) []exchange {
	if route, _ := v.route(e); route.Method != http.MethodGet || route.PathItem.Head == nil {
		return []exchange{e}
	}
	head := e
	head.operation = strings.Replace(e.operation, "GET", "HEAD", 1)
	return []exchange{e, head}
}

func (v *validator) route(e exchange) (*routers.Route, *openapi3.Operation) {
	method, path, _ := strings.Cut(e.operation, " ")
	item := v.doc.Paths.Value(path)
	if item == nil || item.GetOperation(method) == nil {
		v.t.Fatalf("the document lacks %s", e.operation)
	}
	op := item.GetOperation(method)
	return &routers.Route{Spec: v.doc, Path: path, PathItem: item, Method: method, Operation: op}, op
}

// askOnceBuilt is ask, but repeats a query while it gets 503, as it does during the build of its index.
func (v *validator) askOnceBuilt(e exchange, token string) int {
	for deadline := time.Now().Add(4 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		status := v.ask(e, token)
		if status != http.StatusServiceUnavailable || !strings.HasSuffix(e.operation, "/query") || time.Now().After(deadline) {
			return status
		}
	}
}

// ask sends a request, validates its answer, and returns the status.
func (v *validator) ask(e exchange, token string) int {
	route, _ := v.route(e)
	req := v.request(route, e, token)
	resp, err := v.client.Do(req)
	if err != nil {
		v.t.Fatal(err)
	}
	defer resp.Body.Close()
	media, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	isJSON := strings.HasSuffix(media, "/json") || strings.HasSuffix(media, "+json")
	var body []byte
	if isJSON { // other bodies have no schema, and that of a watch has no end
		if body, err = io.ReadAll(resp.Body); err != nil {
			v.t.Fatal(err)
		}
	}
	input := &openapi3filter.ResponseValidationInput{
		RequestValidationInput: &openapi3filter.RequestValidationInput{Request: req, Route: route},
		Status:                 resp.StatusCode, Header: resp.Header,
		Options: &openapi3filter.Options{IncludeResponseStatus: true, ExcludeResponseBody: !isJSON},
	}
	err = openapi3filter.ValidateResponse(v.t.Context(), input.SetBodyBytes(body))
	// The library passes over answers to HEAD, redirects, and the media types of bodies that it does not read.
	documented := route.Operation.Responses.Status(resp.StatusCode)
	if err != nil || documented == nil || len(documented.Value.Content) > 0 && documented.Value.Content.Get(media) == nil {
		v.t.Errorf("%s %.40s: status %d, %s is not as documented: %v", e.operation, e.target, resp.StatusCode, media, err)
	}
	if len(body) > 0 && resp.StatusCode < http.StatusMultipleChoices {
		v.remember(body)
	}
	return resp.StatusCode
}

func (v *validator) request(route *routers.Route, e exchange, token string) *http.Request {
	target := route.Path
	if e.target != "" {
		target = e.target
	}
	target = os.Expand(target, func(name string) string { return v.fields[name] })
	req, err := http.NewRequestWithContext(v.t.Context(), route.Method, "https://"+v.addr+target, strings.NewReader(e.body))
	if err != nil {
		v.t.Fatal(err)
	}
	if name, value, found := strings.Cut(e.header, ": "); found {
		req.Header.Set(name, value)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return req
}

func (v *validator) remember(body []byte) {
	var fields map[string]any
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	if err := d.Decode(&fields); err != nil {
		v.t.Fatalf("%s: %v", body, err)
	}
	for name, value := range fields {
		v.fields[name] = fmt.Sprint(value)
	}
}
