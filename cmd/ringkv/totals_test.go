package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// indexedNode has the index x of a/, with one record that fits, one that lacks the field, and one misfit.
func indexedNode(t *testing.T) *clienttest.Node {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	for _, line := range []string{`put a/1 {"n":"7"}`, "put a/2 {}", `put a/3 {"n":7}`, "index create x --prefix a/ --field /n"} {
		if code, out := runAt(cluster.Nodes[0], line); code != cli.ExitOK {
			t.Fatalf("%s: %s", line, out)
		}
	}
	return cluster.Nodes[0]
}

// bodyOf returns the body of a request, and leaves it for the node.
func bodyOf(r *http.Request) string {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return string(body)
}

func TestIndexListAndCountWithoutTotals(t *testing.T) {
	node := indexedNode(t)
	for _, refusal := range []error{api.ErrUpgradePending, api.ErrNoRoute, api.ErrForbidden} {
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathTotals {
				clienttest.WriteProblem(w, r, refusal)
			}
			return r.URL.Path == api.PathTotals
		})
		for line, want := range map[string]string{
			"index list":        "ready\nringkv: the records that lack a field were not counted for x: ",
			"index list --json": `{"indexes":[{"name":"x",`,
			"count a/":          "3\n",
		} {
			if code, out := runAt(node, line); code != cli.ExitOK || !strings.Contains(out, want) || strings.Contains(out, "lacking") {
				t.Errorf("%s beside %v: exit code %d:\n%s", line, refusal, code, out)
			}
		}
	}
}

func TestSlowIndexLeavesTimeForTheNext(t *testing.T) {
	node := indexedNode(t)
	runAt(node, "index create slow --prefix a/ --field /n")
	node.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		hangs := strings.Contains(bodyOf(r), `"slow"`)
		if hangs {
			<-r.Context().Done()
		}
		return hangs
	})
	code, out := runAt(node, "index list --timeout 9s")
	if code != cli.ExitOK || strings.Count(out, "(lacking in 1)") != 1 || !strings.Contains(out, "were not counted for slow: ") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestCountIsATotal(t *testing.T) {
	node := indexedNode(t)
	node.Requests()
	_, out := runAt(node, "count a/")
	if requests := node.Requests(); out != "3\n" || len(requests) != 1 || !strings.HasPrefix(requests[0], "POST "+api.PathTotals) {
		t.Errorf("the requests %q gave %q", requests, out)
	}
}

func TestQueryWarnsIfTheNodesCannotReportMisfits(t *testing.T) {
	node := indexedNode(t)
	for _, refusal := range []error{api.ErrUpgradePending, &api.InvalidError{Where: "/on_misfits", Detail: "is unknown"}} {
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case !strings.HasSuffix(r.URL.Path, api.IndexQueryPath):
				return false
			case strings.Contains(bodyOf(r), "on_misfits"):
				clienttest.WriteProblem(w, r, refusal)
			default:
				_, _ = io.WriteString(w, `{"items":[{"key":"a/1","version":1}],"prefix":"a/"}`)
			}
			return true
		})
		code, out := runAt(node, "query x --equal 7")
		if code != cli.ExitOK || !strings.Contains(out, "warning: in 1 record, a field does not fit") || !strings.HasSuffix(out, "\na/1\n") {
			t.Errorf("beside %v: exit code %d:\n%s", refusal, code, out)
		}
	}
}

// The command samples the first records, and a node also the last ones.
func TestIndexCreateWarnsOnlyIfTheNodeHasNotChecked(t *testing.T) {
	node := indexedNode(t)
	for i := range 100 {
		runAt(node, fmt.Sprintf("put b/%d {}", i))
	}
	runAt(node, `put b/last {"n":"7"}`)
	const create = "index create y --prefix b/ --field /n"
	if code, out := runAt(node, create); code != cli.ExitOK || strings.Contains(out, "warning") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
	node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		isNew := strings.Contains(bodyOf(r), "on_misfits")
		if isNew {
			clienttest.WriteProblem(w, r, api.ErrUpgradePending)
		}
		return isNew
	})
	if code, out := runAt(node, create); code != cli.ExitOK || !strings.Contains(out, "/n is absent from the first 100 records") {
		t.Errorf("below level 18: exit code %d:\n%s", code, out)
	}
}

func TestQueryPrintsNoKeyTwiceAndAddsUpMisfits(t *testing.T) {
	node := indexedNode(t)
	node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		page := `{"items":[{"key":"a/1","version":1}],"misfits":{"count":2,"key":"a/8"},"next_cursor":"c"}`
		if strings.Contains(bodyOf(r), "cursor") {
			page = `{"items":[{"key":"a/2","version":2},{"key":"a/1","version":3}],"misfits":{"count":1,"key":"a/9"}}`
		}
		_, _ = io.WriteString(w, page)
		return true
	})
	const want = "a/1\na/2\nringkv: warning: the result may be incomplete: 3 records, such as \"a/8\""
	if code, out := runAt(node, "query x"); code != cli.ExitCondition || !strings.HasPrefix(out, want) {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestErrorsOfNodesNameFlags(t *testing.T) {
	node := indexedNode(t)
	for _, c := range []struct{ line, member, flag string }{
		{"totals a/ --group-by /n", "/group_by/0/field", "--group-by"},
		{"totals a/ --start a/1", "/start_b64", "--start"},
		{"list a/ --where /n=7", "/where/0/in/0", "--where"},
		{"query x --where /n=7", "/where/0/field", "--where"},
		{"index create y --prefix a/ --field /n", "/fields", "--field"},
	} {
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			clienttest.WriteProblem(w, r, &api.InvalidError{Where: c.member, Detail: "is wrong"})
			return true
		})
		if code, out := runAt(node, c.line); code != cli.ExitUsage || !strings.HasPrefix(out, "ringkv: "+c.flag+" is wrong\n") {
			t.Errorf("%s: exit code %d:\n%s", c.line, code, out)
		}
	}
}

func TestLongBoundNamesItsFlag(t *testing.T) {
	code, out := runAt(indexedNode(t), "totals --start "+strings.Repeat("a", api.MaxKeyBytes+1))
	if code != cli.ExitUsage || !strings.HasPrefix(out, "ringkv: --start of 1025 bytes is larger than 1024 bytes\n") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestRefusalsOfAnOldNodeAskForAnUpgrade(t *testing.T) {
	node := indexedNode(t)
	for line, member := range map[string]string{
		"query x --where /n=7":                          "/where",
		"query x --on-misfits fail":                     "/on_misfits",
		"index create y --prefix a/ --field /n:decimal": "/fields/0/type",
	} {
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			clienttest.WriteProblem(w, r, &api.InvalidError{Where: member, Detail: "is unknown"})
			return true
		})
		if code, out := runAt(node, line); code != cli.ExitError || !strings.Contains(out, "a release after 0.9.0") {
			t.Errorf("%s: exit code %d:\n%s", line, code, out)
		}
	}
}

func TestLimitsOfWhere(t *testing.T) {
	node := indexedNode(t)
	for _, c := range []struct {
		form, want string
		limit      int
	}{
		{"--where !/f%d", "--where has 17 conditions, and the limit is 16", api.MaxFilters},
		{"--where /f=%d", "--where has 101 values for /f, and the limit is 100", api.MaxFilterValues},
	} {
		var flags []string
		for i := range c.limit + 1 {
			flags = append(flags, fmt.Sprintf(c.form, i))
		}
		if code, out := runAt(node, "list a/ "+strings.Join(flags[1:], " ")); code != cli.ExitOK {
			t.Errorf("%d times %s: exit code %d:\n%s", c.limit, c.form, code, out)
		}
		if code, out := runAt(node, "list a/ "+strings.Join(flags, " ")); code != cli.ExitUsage || !strings.Contains(out, c.want) {
			t.Errorf("%d times %s: exit code %d:\n%s", len(flags), c.form, code, out)
		}
	}
}
