//go:build unix

package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// --node names two clusters by mistake, and the first one fails during a vacuum. The vacuum of the other one must not count.
func TestWaitStaysAtItsFirstCluster(t *testing.T) {
	running := api.Vacuum{Number: 1, Attempt: 1, State: api.VacuumRunning}
	completed := api.Vacuum{Number: 1, Attempt: 1, State: api.VacuumCompleted}
	for name, lastMethod := range map[string]string{"before the wait": http.MethodPost, "during the wait": http.MethodGet} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := vacuumingNode(t, running, []api.Vacuum{running})
			var failed atomic.Bool
			first := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if failed.Load() {
					panic(http.ErrAbortHandler)
				}
				if r.URL.Path == api.PathVacuum && r.Method == lastMethod {
					failed.Store(true)
					node.Close() // the command also knows the node's own address
				}
				node.ServeHTTP(w, r)
			}))
			defer first.Close()
			other := clienttest.New(1)
			defer other.Close()
			other.SetID("other")
			other.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				return r.URL.Path == api.PathVacuum && cli.WriteJSON(w, api.VacuumList{Vacuums: []api.Vacuum{completed}}) == nil
			})
			code, out := runAt(node, "vacuum --timeout 3s --node "+first.Listener.Addr().String()+","+other.Addrs()[0])
			if code == cli.ExitOK || !failed.Load() {
				t.Errorf("exit code %d: %s", code, out)
			}
		})
	}
}

// A command that runs until it is stopped shows the new cluster at its address, as after a restart of "ringkv dev".
func TestScreensFollowARebuiltCluster(t *testing.T) {
	const news = "only-in-the-new-cluster"
	answers := map[string]any{
		api.PathProblems: api.Health{Problems: []api.HealthProblem{{Summary: news}}},
		api.PathHot:      api.Hot{SilentNodes: []string{news}},
	}
	for line, path := range map[string]string{"status --watch": api.PathProblems, "top": api.PathHot} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			ctx, stop := context.WithTimeout(t.Context(), 20*time.Second)
			defer stop()
			cluster := clienttest.New(1)
			defer cluster.Close()
			var rebuilt atomic.Bool
			cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path != path {
					return false
				}
				if rebuilt.Swap(true) {
					return cli.WriteJSON(w, answers[path]) == nil
				}
				cluster.SetID("rebuilt")
				return cli.WriteJSON(w, struct{}{}) == nil
			})
			screen, tty, err := pty.Open()
			if err != nil {
				t.Fatal(err)
			}
			defer screen.Close()
			shown := make(chan string)
			go func() {
				var all []byte
				for part := make([]byte, 4096); !bytes.Contains(all, []byte(news)) && !bytes.Contains(all, []byte(endOfOutput)); {
					n, err := screen.Read(part)
					if all = append(all, part[:n]...); err != nil {
						break
					}
				}
				stop()
				shown <- string(all)
			}()
			defer tty.Close()
			a := &app{App: &cli.App{Stdout: output.Guard(tty), Stderr: io.Discard}}
			root := a.rootCommand()
			root.SetArgs(append(strings.Fields(line), "--node", cluster.Addrs()[0]))
			err = root.ExecuteContext(ctx)
			tty.WriteString(endOfOutput)
			if text := <-shown; err != nil || !strings.Contains(text, news) {
				t.Errorf("error %v after %q", err, text)
			}
		})
	}
}
