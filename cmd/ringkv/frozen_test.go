package main

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// asked contains every command that has the flag --node, with arguments and the expected exit code. The key k exists, and no
// lock is held.
var asked = []struct {
	command string // as in its help
	args    string
	code    int
	// unsafe commands send what must not be sent twice: a node that freezes with it leaves the outcome unknown.
	unsafe bool
}{
	{command: "get", args: "get k"},
	{command: "put", args: "put k w", unsafe: true},
	{command: "delete", args: "delete k", unsafe: true},
	{command: "delete", args: "delete --prefix k"},
	{command: "touch", args: "touch k --ttl 1h"},
	{command: "list", args: "list"},
	{command: "count", args: "count"},
	{command: "totals", args: "totals --group-by /n none/"},
	{command: "update-all", args: `update-all none/ --progress u --patch {"n":1}`},
	{command: "du", args: "du"},
	{command: "index create", args: "index create x --prefix k --field /n"},
	{command: "index list", args: "index list"},
	{command: "index drop", args: "index drop none"},
	{command: "query", args: "query none --equal a", code: cli.ExitNotFound},
	{command: "export", args: "export"},
	{command: "import", args: "import importfile/testdata/plain.csv"},
	{command: "watch", args: "watch --limit 1"},
	{command: "tail", args: "tail none/{0}", code: cli.ExitNotFound},
	{command: "journal list", args: "journal list none/ --positions at/"},
	{command: "journal trim", args: "journal trim --prefix none/ --keep 1 --no-consumers"},
	{command: "journal delete", args: "journal delete --prefix none/ --no-consumers --yes"},
	{command: "journal adopt", args: "journal adopt --prefix none/"},
	{command: "group create", args: "group create at/ --journals none/ --from first --yes"},
	{command: "group skip", args: "group skip none/", code: cli.ExitNotFound},
	{command: "group delete", args: "group delete none/", code: cli.ExitNotFound},
	{command: "group list", args: "group list"},
	{command: "group rollback", args: "group rollback none/ --to-start --yes", code: cli.ExitError},
	{command: "txn", args: "txn --put k=w", unsafe: true},
	{command: "txn", args: "txn --exactly-once --put k=w"},
	{command: "txn status", args: "txn status none", code: cli.ExitNotFound},
	{command: "lock", args: "lock free", code: cli.ExitNotFound},
	{command: "lock", args: "lock free -- true"},
	{command: "lock", args: "lock free --wait 0s -- true"},
	{command: "status", args: "status"},
	{command: "top", args: "top"},
	{command: "doctor", args: "doctor -"},
	{command: "plan", args: "plan --drain n1", code: cli.ExitError}, // a clienttest.Node can't be drained, but it answers
	{command: "ring", args: "ring"},
	{command: "drain", args: "drain none", code: cli.ExitNotFound},
	{command: "remove", args: "remove none", code: cli.ExitNotFound},
	{command: "lost", args: "lost"},
	{command: "lost", args: "lost 0-0 --yes", code: cli.ExitError},
	{command: "replicas", args: "replicas"},
	{command: "replicas", args: "replicas 9", code: cli.ExitError},
	{command: "regroup", args: "regroup", code: cli.ExitError},
	{command: "vacuum", args: "vacuum", code: cli.ExitError},
	{command: "vacuum", args: "vacuum --cancel", code: cli.ExitError},
	{command: "upgrade", args: "upgrade"},
	{command: "upgrade hold", args: "upgrade hold"},
	{command: "upgrade finish", args: "upgrade finish"},
	{command: "backup", args: "backup -", code: cli.ExitError}, // a clienttest.Node has no backups, but it answers
	{command: "restore", args: "restore -", code: cli.ExitError, unsafe: true},
	{command: "suspend", args: "suspend"},
	{command: "suspend", args: "suspend --undo --yes", code: cli.ExitError},
	{command: "archive run", args: "archive run never-created", code: cli.ExitError}, // it repeats all but the refusal of the second node
	{command: "archive forget", args: "archive forget none", code: cli.ExitError, unsafe: true},
	{command: "standby run", args: "standby run never-created", code: cli.ExitError},
	{command: "standby promote", args: "standby promote never-created --yes", code: cli.ExitError},
	{command: "switchover", args: "switchover never-created --from NODES", code: cli.ExitError}, // the same cluster
	{command: "token create", args: "token create x --admin", unsafe: true},
	{command: "token list", args: "token list"},
	{command: "token limit", args: "token limit 0000000000000001 --max-work 5"},
	{command: "token revoke", args: "token revoke 0000000000000001"},
	{command: "secret status", args: "secret status"},
	{command: "bench", args: "bench get --duration 50ms --clients 1 --keys 1"},
	{command: "demo", args: "demo bank --count 1 --clients 1 --size 2"}, // its other demos differ in their transactions alone
}

func TestEveryCommandIsAsked(t *testing.T) {
	known := make(map[string]bool)
	for _, c := range asked {
		known[c.command] = true
	}
	var look func(c *cobra.Command)
	look = func(c *cobra.Command) {
		name := strings.TrimPrefix(c.CommandPath(), "ringkv ")
		if strings.HasPrefix(name, "demo ") {
			name = "demo"
		}
		if c.Flags().Lookup("node") != nil && !known[name] {
			t.Errorf("%s is not tried with a frozen node", name)
		}
		for _, sub := range c.Commands() {
			look(sub)
		}
	}
	look((&app{App: &cli.App{}}).rootCommand())
}

// TestFrozenFirstNode shows that every command uses the next node if the first one accepts connections but never responds, or
// freezes when it receives the first request.
func TestFrozenFirstNode(t *testing.T) {
	tier.Search(t)
	for _, c := range asked {
		for _, midway := range []bool{false, true} {
			name := c.args + " never answered"
			if midway {
				name = c.args + " frozen midway"
			}
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				cluster := clienttest.New(2)
				t.Cleanup(cluster.Close)
				first := cluster.Nodes[0].Addr()
				if midway {
					freezeAtFirstRequest(cluster.Nodes[0], c.unsafe)
				} else {
					first = silentAddr(t)
				}
				if strings.HasPrefix(c.command, "archive ") || strings.HasPrefix(c.command, "standby ") {
					forbidArchives(cluster.Nodes[1])
				}
				if c.args == "suspend" {
					acceptSuspension(cluster.Nodes[1])
				}
				var out bytes.Buffer
				a := &app{App: &cli.App{
					Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out,
					Env:      []string{cli.NodesVariable + "=" + first + "," + cluster.Nodes[1].Addr()},
					Timeouts: client.Config{DialTimeout: 200 * time.Millisecond, ReadTimeout: 200 * time.Millisecond, WriteTimeout: 2 * time.Second},
				}}
				writeUntil(t, cluster.Nodes[1].Addr())
				want := c.code
				if c.unsafe && midway {
					want = cli.ExitUnknown
				}
				if got := a.main(strings.Fields(strings.Replace(c.args, "NODES", a.Getenv(cli.NodesVariable), 1))); got != want {
					t.Errorf("exit code %d, want %d:\n%s", got, want, &out)
				}
			})
		}
	}
}

// acceptSuspension answers as a real node does. A clienttest.Node cannot be suspended.
func acceptSuspension(n *clienttest.Node) {
	n.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != api.PathSuspension {
			return false
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(api.Suspension{ID: "1"})
		return true
	})
}

// freezeAtFirstRequest lets reads pass if writesOnly is set. A restore lists the indexes before it sends the backup.
func freezeAtFirstRequest(n *clienttest.Node, writesOnly bool) {
	n.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if !writesOnly || r.Method != http.MethodGet {
			n.Freeze()
		}
		return false
	})
}

func forbidArchives(n *clienttest.Node) {
	n.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		forbidden := r.URL.Path == api.PathBackup || r.URL.Path == api.PathStandby || strings.HasPrefix(r.URL.Path, api.PathArchives)
		if forbidden {
			w.Header().Set(api.HeaderContentType, api.TypeProblem)
			w.WriteHeader(http.StatusForbidden)
			_ = cli.WriteJSON(w, api.NewProblem(api.ErrForbidden, false))
		}
		return forbidden
	})
}

// silentAddr returns an address that accepts connections and never responds.
func silentAddr(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

// writeUntil changes the key k until the test ends, so that a watch has events to print.
func writeUntil(t *testing.T, addr string) {
	c, err := client.New(client.Config{Nodes: []string{addr}, Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	put := func() {
		if _, err := c.Put(t.Context(), "k", []byte("v")); err != nil && t.Context().Err() == nil {
			t.Error(err)
		}
	}
	put()
	go func() {
		defer close(stopped)
		for ticker := time.Tick(20 * time.Millisecond); ; {
			select {
			case <-stop:
				return
			case <-ticker:
				put()
			}
		}
	}()
	t.Cleanup(func() {
		close(stop)
		<-stopped
		_ = c.Close()
	})
}
