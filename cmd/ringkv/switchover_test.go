package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// newScriptedNode returns a node that has a fixed answer to some requests, such as "GET /path". An error becomes a problem document.
// A function is called for each answer.
func newScriptedNode(t *testing.T, answers map[string]any) *clienttest.Node {
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	node := cluster.Nodes[0]
	node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		answer, ok := answers[r.Method+" "+r.URL.Path]
		if !ok {
			return false
		}
		if compute, ok := answer.(func() any); ok {
			answer = compute()
		}
		w.Header().Set(api.HeaderContentType, "application/json")
		if err, failed := answer.(error); failed {
			problem := api.NewProblem(err, r.Method != http.MethodGet)
			w.Header().Set(api.HeaderContentType, api.TypeProblem)
			w.WriteHeader(problem.Status)
			answer = problem
		}
		_ = cli.WriteJSON(w, answer)
		return true
	})
	return node
}

// Only partition 0 says whether a cluster is a standby, and --force is also for a cluster that has lost that partition.
func TestForcedResumeNeedsNoPartition0(t *testing.T) {
	for _, refusal := range []error{api.ErrUnavailable, api.ErrUnknownOutcome} {
		node := newScriptedNode(t, map[string]any{"GET " + api.PathStandby: refusal, "DELETE " + api.PathSuspension: struct{}{}})
		if code, out := runAt(node, "suspend --undo --force"); code != cli.ExitOK {
			t.Errorf("exit code %d: %s", code, out)
		}
	}
}

func TestRefusedResumeInvitesNoRetry(t *testing.T) {
	node := newScriptedNode(t, map[string]any{
		"GET " + api.PathStandby:       api.Standby{State: api.StandbyNone},
		"DELETE " + api.PathSuspension: api.ErrConflict,
	})
	if code, out := runAt(node, "suspend --undo --yes"); code != cli.ExitError || !strings.Contains(out, "conflict") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

func TestDryRunSaysThatTheSourceIsSuspended(t *testing.T) {
	for suspension, warns := range map[string]bool{"": false, "1": true} {
		source := newScriptedNode(t, map[string]any{
			"GET " + api.PathCluster:    api.Cluster{ClusterID: "a"},
			"GET " + api.PathSwitchover: api.Switchover{Suspension: suspension},
		})
		_, out := runAt(newScriptedNode(t, nil), "switchover "+t.TempDir()+" --dry-run --from "+source.Addr())
		if strings.Contains(out, "the source is suspended") != warns {
			t.Errorf("in the suspension %q: %s", suspension, out)
		}
	}
}

// The source refuses all steps but the first question.
func TestFailedSwitchoverSaysWhoServesInJSONToo(t *testing.T) {
	source := newScriptedNode(t, map[string]any{
		"GET " + api.PathCluster:       api.Cluster{ClusterID: "a"},
		"GET " + api.PathSwitchover:    api.Switchover{Suspension: "1"},
		"POST " + api.PathSwitchover:   api.ErrForbidden,
		"DELETE " + api.PathSwitchover: api.ErrForbidden,
	})
	for _, flag := range []string{"", " --json"} {
		_, out := runAt(newScriptedNode(t, nil), "switchover "+t.TempDir()+" --from "+source.Addr()+flag)
		if !strings.Contains(out, "The source may still be suspended") || flag != "" && !strings.Contains(out, `"forbidden"`) {
			t.Errorf("with %q: %s", flag, out)
		}
	}
}

func TestSwitchoverNamesTheFlagOfASourceThatIsDown(t *testing.T) {
	source := clienttest.New(1)
	standby, addr := newScriptedNode(t, nil), source.Nodes[0].Addr()
	source.Close()
	if _, out := runAt(standby, "switchover "+t.TempDir()+" --from "+addr); !strings.Contains(out, "with --from") || strings.Contains(out, "--node") {
		t.Error(out)
	}
}

// --from names two clusters by mistake, and the first one fails after its first answer. No step may reach the other one.
func TestCommandStaysAtItsFirstCluster(t *testing.T) {
	var answered, strayed atomic.Bool
	first := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if answered.Load() {
			panic(http.ErrAbortHandler)
		}
		answered.Store(r.URL.Path == api.PathCluster)
		w.Header().Set(api.HeaderCluster, "first")
		_ = cli.WriteJSON(w, api.Cluster{ClusterID: "first"})
	}))
	defer first.Close()
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(api.HeaderCluster, "other")
		if r.URL.Path == api.PathSwitchover {
			strayed.Store(true)
		}
	}))
	defer other.Close()
	code, out := runAt(newScriptedNode(t, nil), "switchover "+t.TempDir()+" --from "+first.Listener.Addr().String()+","+other.Listener.Addr().String())
	if code == cli.ExitOK || !answered.Load() || strayed.Load() {
		t.Errorf("exit code %d; a step has reached the other cluster: %t\n%s", code, strayed.Load(), out)
	}
}
