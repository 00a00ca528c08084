package server_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// bySeller is the definition of most indexes in these tests.
const bySeller = `{"prefix":"a/","fields":[{"field":"/seller"},{"field":"/total","type":"number"}]}`

func indexTarget(name string) string { return api.PathIndexes + "/" + name }

func queryTarget(name string) string { return indexTarget(name) + "/" + api.IndexQueryPath }

// indexServer is a secured node that knows the operator.
type indexServer struct{ groupServer }

func newIndexServer(t *testing.T) indexServer {
	return indexServer{newGroupServer(t, cluster.Config{})}
}

// create creates an index, and waits until it is ready.
func (s indexServer) create(name, definition string) {
	s.t.Helper()
	s.want("operator", "PUT", indexTarget(name), definition, 201, "")
	eventually(s.t, "index "+name, func() bool {
		return slices.ContainsFunc(s.list("operator"), func(x api.IndexStatus) bool { return x.Name == name && len(x.Building) == 0 })
	})
}

func (s indexServer) list(token string) []api.IndexStatus {
	s.t.Helper()
	var list api.IndexList
	if err := json.Unmarshal(s.want(token, "GET", api.PathIndexes, "", 200, `{"indexes":[`), &list); err != nil {
		s.t.Fatal(err)
	}
	return list.Indexes
}

func (s indexServer) page(token, name, query string) (page api.QueryPage) {
	s.t.Helper()
	if err := json.Unmarshal(s.want(token, "POST", queryTarget(name), query, 200, `{"items":[`), &page); err != nil {
		s.t.Fatal(err)
	}
	return page
}

// refusal returns the problem of the operator's request, which must have a status.
func (s indexServer) refusal(method, target, body string, status int) *api.Problem {
	s.t.Helper()
	w := do(s.t, s, call{method: method, target: target, body: body, header: []string{"Authorization: Bearer operator"}})
	if w.Code != status {
		s.t.Fatalf("%s %s %.80s: %d %.300s, want %d", method, target, body, w.Code, w.Body, status)
	}
	path, _, _ := strings.Cut(target, "?")
	return problem(s.t, methodForOutcome(method, path), w)
}

// methodForOutcome returns the method by which problem judges a request. A POST that only reads has no outcome, like a GET.
func methodForOutcome(method, path string) string {
	isQuery := strings.HasPrefix(path, api.PathIndexes+"/") && strings.HasSuffix(path, "/"+api.IndexQueryPath)
	if method == http.MethodPost && (isQuery || path == api.PathTotals || path == api.PathList) {
		return http.MethodGet
	}
	return method
}

func TestCreateListAndDropAnIndex(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s, x := newIndexServer(t), indexTarget("x")
		s.want("admin", "GET", api.PathIndexes, "", 200, `{"indexes":[]}`)
		s.want("admin", "PUT", "/v1/kv/a/1", `{"seller":7}`, 201, "")
		s.create("x", bySeller)
		const stored = `{"name":"x","prefix":"a/","fields":[{"field":"/seller","type":"text"},{"field":"/total","type":"number"}]`
		s.want("admin", "PUT", x, bySeller, 200, stored+"}")
		s.want("admin", "PUT", x, stored+"}", 200, stored+"}")
		s.want("admin", "GET", api.PathIndexes, "", 200, stored+`,"bytes":`)
		if all := s.list("admin"); len(all) != 1 || all[0].Bytes == 0 || all[0].Misfits != 1 {
			t.Errorf("%+v", all)
		}
		for _, other := range []string{strings.Replace(bySeller, "a/", "b/", 1), strings.Replace(bySeller, "number", "text", 1)} {
			if p := s.refusal("PUT", x, other, 409); p.Code != api.CodeIndexExists || !strings.Contains(p.Detail, "/total:number") {
				t.Errorf("%s: %+v", other, p)
			}
		}
		s.create("binary", `{"prefix_b64":"/w==","fields":[{"field":"/n"}]}`)
		if page := s.page("admin", "binary", ""); page.PrefixB64 != "/w==" || page.Prefix != "" {
			t.Errorf("%+v", page)
		}
		s.want("admin", "DELETE", x, "", 204, "")
		s.want("admin", "DELETE", x, "", 204, "")
		if p := s.refusal("POST", queryTarget("x"), "", 404); p.Code != api.CodeIndexNotFound {
			t.Errorf("%+v", p)
		}
		s.want("admin", "GET", "/v1/kv/a/1", "", 200, `{"seller":7}`)
		if all := s.list("admin"); len(all) != 1 || all[0].Prefix != "\xff" {
			t.Errorf("%+v", all)
		}
	})
}

func TestBadDefinitionsCreateNothing(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t)
		with := func(fields string) string { return `{"prefix":"a/","fields":[` + fields + `]}` }
		for _, c := range []struct {
			name, body string
			status     int
			detail     string
		}{
			{"", bySeller, 400, `the index name "" must`},
			{"7up", bySeller, 400, "begin with a letter"},
			{"a/b", bySeller, 400, `the index name "a/b" must`},
			{strings.Repeat("a", 65), bySeller, 400, "must have 1 to 64"},
			{"x?wait=true", bySeller, 400, `query parameter "wait"`},
			{"x", "", 400, "body"},
			{"x", `{"name":"y",` + bySeller[1:], 400, "/name differs"},
			{"x", `{"fields":[{"field":"/n"}]}`, 400, "prefix"},
			{"x", with(""), 400, "/fields has 0 elements"},
			{"x", with(strings.Repeat(`{"field":"/n"},`, 4) + `{"field":"/n"}`), 400, "/fields has 5 elements"},
			{"x", with(`{"field":"/n"},{"field":"total"}`), 400, `/fields/1/field is not valid`},
			{"x", with(`{"field":""}`), 400, `/fields/0/field is not valid`},
			{"x", with(`{"field":"/n","type":"integer"}`), 400, `/fields/0/type is "integer"; use text, number, decimal, time or boolean`},
			{"x", strings.Replace(bySeller, "a/", strings.Repeat("a", 1025), 1), 413, "/prefix"},
			{"x", bySeller + strings.Repeat(" ", 16<<10), 413, "body"},
		} {
			if p := s.refusal("PUT", indexTarget(c.name), c.body, c.status); !strings.Contains(p.Detail, c.detail) || p.Outcome != api.Aborted {
				t.Errorf("%s %.80s: %+v, want %s", c.name, c.body, p, c.detail)
			}
		}
		s.refusal("DELETE", indexTarget(""), "", 400)
		s.refusal("DELETE", api.PathIndexes, "", 405)
		s.refusal("DELETE", queryTarget("x"), "", 400) // the rest of the path is the name
		if p := s.refusal("GET", queryTarget("x"), "", 405); !strings.Contains(p.Detail, "POST a query") {
			t.Errorf("a GET of a query: %s", p.Detail)
		}
		s.want("admin", "GET", api.PathIndexes, "", 200, `{"indexes":[]}`)
	})
}

func TestLimitsOfIndexes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t)
		create := func(i int, prefix string, status int, text string) {
			t.Helper()
			definition := fmt.Sprintf(`{"prefix":%q,"all_keys":%t,"fields":[{"field":"/n"}]}`, prefix, prefix == "")
			s.want("admin", "PUT", indexTarget(fmt.Sprint("x", i)), definition, status, text)
		}
		for i := range 8 {
			create(i, strings.Repeat("a", i+1), 201, "")
		}
		for _, prefix := range []string{"", "aaa", "aaaaaaaaa"} {
			create(8, prefix, 400, "8")
		}
		for i := 8; i < 64; i++ {
			create(i, fmt.Sprint("ab", i, "/"), 201, "")
		}
		create(64, "b", 400, "64")
		create(0, "a", 200, "")
	})
}

func TestCreatesAndDropsAreAudited(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t)
		s.create("x", bySeller)
		s.page("read", "x", `{"equal":["secret"]}`)
		s.want("admin", "PUT", indexTarget("x"), strings.Replace(bySeller, "a/", "b/", 1), 409, "")
		s.want("other", "POST", queryTarget("x"), `{"equal":["secret"]}`, 403, "")
		s.want("both", "DELETE", indexTarget("x"), "", 403, "")
		s.want("admin", "DELETE", indexTarget("x"), "", 204, "")
		var got []string
		for _, line := range auditLines(t, s.audit) {
			got = append(got, fmt.Sprint(line["token_name"], " ", line["action"], " ", line["subject"], " ", line["result"]))
		}
		want := []string{
			"operator PUT /v1/indexes/{name} x ok",
			"admin PUT /v1/indexes/{name} x index_exists",
			"other POST /v1/indexes/{name}/query <nil> forbidden",
			"both DELETE /v1/indexes/{name} <nil> forbidden",
			"admin DELETE /v1/indexes/{name} x ok",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	})
}

// TestEveryTokenAgainstEveryIndex tries all short prefixes for an index, and all pairs of them for a token. A token may query, and finds
// listed, exactly the indexes whose whole prefix it may read. The cursor of another token changes nothing about that.
func TestEveryTokenAgainstEveryIndex(t *testing.T) {
	prefixes := []string{"", "a", "\xff", "aa", "a\xff", "\xffa", "\xff\xff"}
	tokens, reads := &memoryTokens{byKey: make(map[[32]byte]api.Token)}, make(map[string][]string)
	for i := range prefixes {
		for j := range i + 1 {
			name := fmt.Sprintf("t%d%d", i, j)
			reads[name] = []string{prefixes[i], prefixes[j]}
			tokens.byKey[sha256.Sum256([]byte(name))] = api.Token{ID: name, Name: name, Read: reads[name], Write: []string{""}}
		}
	}
	tokens.byKey[sha256.Sum256([]byte("monitor"))] = api.Token{ID: "monitor", Name: "monitor", Monitor: true}
	testnet.Virtual(t, func(t *testing.T) {
		n := startNode(t, cluster.Config{Partitions: 2})
		s := indexServer{groupServer{Server: nodeServer(t, knowsOperator(), n, nil, server.WithTokens(tokens)), t: t}}
		for _, key := range []string{"aa", "a%FF", "%FFa", "%FF%FF"} {
			s.want("operator", "PUT", "/v1/kv/"+key+"1", "{}", 201, "")
			s.want("operator", "PUT", "/v1/kv/"+key+"2", "{}", 201, "")
		}
		for i, prefix := range prefixes {
			name := fmt.Sprint("x", i)
			definition, _ := json.Marshal(api.Index{Prefix: prefix, AllKeys: prefix == "", Fields: []api.IndexField{{Field: "/n"}}})
			s.create(name, string(definition))
			cursor := `{"cursor":"` + s.page("t00", name, `{"limit":1}`).NextCursor + `"}`
			for token, read := range reads {
				may := slices.ContainsFunc(read, func(p string) bool { return strings.HasPrefix(prefix, p) })
				status, text := 403, "for the whole prefix of the index "+name
				if may {
					status, text = 200, `"version"`
				}
				for _, query := range []string{`{"equal":[null]}`, cursor} {
					s.want(token, "POST", queryTarget(name), query, status, text)
				}
				if listed := slices.ContainsFunc(s.list(token), func(x api.IndexStatus) bool { return x.Name == name }); listed != may {
					t.Errorf("a token that reads %q finds the index of %q listed: %v", read, prefix, listed)
				}
			}
			s.want("monitor", "POST", queryTarget(name), `{"equal":[7]}`, 403, "") // a 400 would reveal the fields
		}
		if all := s.list("monitor"); len(all) != len(prefixes) {
			t.Errorf("monitor finds only %+v", all)
		}
	})
}

// callsOfIndexes has a request for each route, for the index x.
var callsOfIndexes = []call{
	{method: "PUT", target: indexTarget("x"), body: bySeller},
	{method: "DELETE", target: indexTarget("x")},
	{method: "POST", target: queryTarget("x")},
	{method: "GET", target: api.PathIndexes},
}

func TestSuspendedClusterAndStandbyOnlyListIndexes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newIndexServer(t)
		s.create("x", bySeller)
		onlyLists := func(code api.Code) {
			t.Helper()
			for _, c := range callsOfIndexes[:3] {
				if p := s.refusal(c.method, c.target, c.body, 503); p.Code != code {
					t.Errorf("%s %s: %+v, want %s", c.method, c.target, p, code)
				}
			}
			s.want("read", "GET", api.PathIndexes, "", 200, `"name":"x"`)
		}
		s.want("admin", "PUT", api.PathSuspension, "", 200, "")
		onlyLists(api.CodeSuspended)
		s.want("admin", "DELETE", api.PathSuspension, "", 204, "")
		s.page("read", "x", "")
		s.want("admin", "POST", api.PathStandby+"?time=2000-01-01T00:00:00Z&to=a", stepFile(t, backupfile.Header{}, "x"), 200, "")
		onlyLists(api.CodeRestoring)
	})
}

func TestCreateAndDropOfUnknownOutcomeMayBeRepeated(t *testing.T) {
	store := newFakeStore()
	store.before = func(context.Context, string) error { return api.ErrUnknownOutcome }
	s := indexServer{groupServer{Server: newServer(t, server.Config{}, store), t: t}}
	for _, c := range callsOfIndexes[:2] {
		if p := s.refusal(c.method, c.target, c.body, 504); p.Outcome != api.Unknown || !p.Retryable {
			t.Errorf("%s: %+v", c.method, p)
		}
	}
}
