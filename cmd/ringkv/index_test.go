package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// runAt runs a command line at a node, and returns its exit code and all its output.
func runAt(node *clienttest.Node, line string) (int, string) {
	var out strings.Builder
	a := &app{App: &cli.App{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Env: []string{cli.NodesVariable + "=" + node.Addr()}}}
	code := a.main(strings.Fields(line))
	return code, out.String()
}

func TestIndexCreateResumesItsWait(t *testing.T) {
	cluster := clienttest.New(1)
	defer cluster.Close()
	node := cluster.Nodes[0]
	status := api.IndexStatus{
		Index:    api.Index{Name: "x", Prefix: "a/", Fields: []api.IndexField{{Field: "/n", Type: "text"}}},
		Building: map[string]int{"n2": 5, "n1": 40}, Misfits: 1000,
	}
	var polls atomic.Int32
	node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != api.PathIndexes {
			return false
		}
		switch polls.Add(1) {
		case 1, 3, 4:
			_ = json.NewEncoder(w).Encode(api.IndexList{Indexes: []api.IndexStatus{status}})
		case 2:
			clienttest.WriteProblem(w, r, api.ErrUnauthorized)
		default:
			return false
		}
		return true
	})
	for _, step := range []struct {
		line, want string
		code       int
	}{
		{"index create x --prefix a/ --field /n", "its build goes on. Run the command again", cli.ExitError},
		{"index list", "1000+    building: n1 40%, n2 5%\n", cli.ExitOK},
		{"index create x --prefix a/ --field /n", "no key begins with \"a/\"\nx is ready\n", cli.ExitOK},
	} {
		if code, out := runAt(node, step.line); code != step.code || !strings.Contains(out, step.want) {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s", step.line, code, step.code, step.want, out)
		}
	}
	if polls.Load() != 5 {
		t.Errorf("the commands have listed the indexes %d times, want 5", polls.Load())
	}
}

func TestQueryRefusesAValueThatIsNotUTF8(t *testing.T) {
	cluster := clienttest.New(1)
	defer cluster.Close()
	runAt(cluster.Nodes[0], "put a/1 {\"n\":\"\uFFFD\"}")
	runAt(cluster.Nodes[0], "index create x --prefix a/ --field /n")
	if code, out := runAt(cluster.Nodes[0], "query x --equal \xff"); code != cli.ExitUsage || !strings.Contains(out, "--equal does not fit") {
		t.Errorf("exit code %d: %s", code, out)
	}
}
