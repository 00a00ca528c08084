package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestRollingRestartBehindNginx follows "Restart nodes one by one" in docs/operations.md. No put may fail or get an unknown outcome.
// That takes two precautions besides marking the node down and reloading nginx.
//
// The command that reloads nginx returns while the old workers still send requests to the node. So the node stops only after they have
// exited.
//
// A reload closes the idle connections of clients, and a put that is sent just then gets no response. So either nginx keeps no connection
// of a client open, or each put has an idempotency key, which lets the client retry it. The test has writers of both kinds.
func TestRollingRestartBehindNginx(t *testing.T) {
	tier.Search(t)
	if _, err := exec.LookPath("nginx"); err != nil && os.Getenv("CI") == "" {
		t.Skip("needs the package nginx")
	}
	f, _ := fleet.StartCluster(t, 3, "--partitions", "8")
	proxy := startNginx(f)
	w := &proxiedWriters{Fleet: f}
	defer w.stop() // The last puts need nginx, which stops with the test.
	w.start("closing", client.Config{Nodes: []string{proxy.closing}, Direct: true, MaxAttempts: 1}, false)
	w.start("keeping", client.Config{Nodes: []string{proxy.keeping}, Direct: true}, true)
	w.awaitPuts(10)

	for i := range 2 * len(f.Nodes) {
		node := i % len(f.Nodes)
		proxy.reload(f.Nodes[node])
		if err := f.Nodes[node].Stop(); err != nil {
			t.Fatal(err)
		}
		w.awaitPuts(10)
		f.StartReady(node)
		proxy.reload(nil)
		w.awaitPuts(10)
	}
}

// nginxWorkers is how many worker processes nginx starts for each configuration.
const nginxWorkers = 2

// nginxConfig takes the number of workers, the server lines of the nodes, and the two addresses of nginx. It follows "Caches, encodings
// and proxies" in docs/http-api.md. Its paths are relative, so nginx needs no rights outside its directory.
const nginxConfig = `
daemon off;
pid nginx.pid;
error_log stderr notice;
worker_processes %d;
events {}
http {
	access_log off;
	client_body_temp_path temp;
	proxy_temp_path temp;
	fastcgi_temp_path temp;
	scgi_temp_path temp;
	uwsgi_temp_path temp;
	proxy_http_version 1.1;
	proxy_set_header Connection "";
	proxy_set_header Host $host;
	proxy_next_upstream off;
	upstream ringkv {
		%s
		keepalive 16;
	}
	server {
		listen %s;
		keepalive_timeout 0;
		location / { proxy_pass http://ringkv; }
	}
	server {
		listen %s;
		location / { proxy_pass http://ringkv; }
	}
}
`

// nginx is a real nginx that balances the HTTP ports of a fleet.
type nginx struct {
	*fleet.Fleet
	closing string // At this address nginx closes a connection after each response.
	keeping string // At this address nginx keeps connections open, which is its default.
	dir     string
	log     testlog.Log
}

// startNginx runs nginx until the test ends.
func startNginx(f *fleet.Fleet) *nginx {
	addrs := freeport.Addrs(f.T, 2)
	n := &nginx{Fleet: f, closing: addrs[0], keeping: addrs[1], dir: f.T.TempDir()}
	n.configure(nil)
	cmd := n.command()
	cmd.Stderr = &n.log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // SIGKILL would leave the workers running.
	if err := cmd.Start(); err != nil {
		f.T.Fatal(err)
	}
	f.T.Cleanup(func() {
		err := cmd.Wait()
		if f.T.Failed() {
			f.T.Logf("nginx: %v\n%s", err, fleet.Tail(n.log.String(), 60))
		}
	})
	f.Eventually("nginx has started", func() bool { return strings.Contains(n.log.String(), "start worker processes") })
	return n
}

func (n *nginx) command(args ...string) *exec.Cmd {
	return exec.CommandContext(n.T.Context(), "nginx", append([]string{"-p", n.dir, "-c", "nginx.conf", "-e", "stderr"}, args...)...)
}

// configure writes the configuration. It marks the given node down, or none if that is nil.
func (n *nginx) configure(down *fleet.Node) {
	var servers strings.Builder
	for _, node := range n.Nodes {
		mark := ""
		if node == down {
			mark = " down"
		}
		fmt.Fprintf(&servers, "server %s%s;\n", node.HTTP, mark)
	}
	config := fmt.Sprintf(nginxConfig, nginxWorkers, servers.String(), n.closing, n.keeping)
	if err := os.WriteFile(filepath.Join(n.dir, "nginx.conf"), []byte(config), 0o600); err != nil {
		n.T.Fatal(err)
	}
}

// reload changes which node is marked down, and waits until the workers with the old configuration have exited.
func (n *nginx) reload(down *fleet.Node) {
	n.T.Helper()
	exited := func() int { return strings.Count(n.log.String(), "exited with code 0") }
	want := exited() + nginxWorkers
	n.configure(down)
	if out, err := n.command("-s", "reload").CombinedOutput(); err != nil {
		n.T.Fatalf("reload nginx: %v\n%s", err, out)
	}
	n.Eventually("the old workers of nginx have exited", func() bool { return exited() >= want })
}

// proxiedWriters is a light load of puts. Each writer has a client and a key of its own, and fails the test at any error.
type proxiedWriters struct {
	*fleet.Fleet
	puts     []*atomic.Int64 // Each writer counts its finished puts here.
	stopping atomic.Bool
	running  sync.WaitGroup
}

// start starts four writers.
func (w *proxiedWriters) start(name string, cfg client.Config, idempotent bool) {
	for i := range 4 {
		c, err := client.New(cfg)
		if err != nil {
			w.T.Fatal(err)
		}
		puts := new(atomic.Int64)
		w.puts = append(w.puts, puts)
		w.running.Go(func() {
			defer c.Close()
			w.write(c, fmt.Sprint(name, "/", i), idempotent, puts)
		})
	}
}

// stop waits until each writer has finished its last put.
func (w *proxiedWriters) stop() {
	w.stopping.Store(true)
	w.running.Wait()
}

// write puts one key again and again.
func (w *proxiedWriters) write(c *client.Client, key string, idempotent bool, puts *atomic.Int64) {
	for !w.stopping.Load() {
		var options []client.PutOption
		if idempotent {
			options = append(options, client.IdempotencyKey(fmt.Sprint(key, "/", puts.Load())))
		}
		if _, err := c.Put(w.T.Context(), key, []byte("value"), options...); err != nil {
			w.T.Error(err)
		}
		puts.Add(1)
		w.Pause(10 * time.Millisecond)
	}
}

// awaitPuts waits until each writer has finished n further puts.
func (w *proxiedWriters) awaitPuts(n int64) {
	w.T.Helper()
	var want []int64
	for _, puts := range w.puts {
		want = append(want, puts.Load()+n)
	}
	for i, puts := range w.puts {
		w.Eventually("all writers work", func() bool { return puts.Load() >= want[i] })
	}
}
