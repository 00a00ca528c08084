package systemtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/freeport"
	"github.com/ringkv/ringkv/internal/testlog"
	"github.com/ringkv/ringkv/internal/tier"
)

// binary is the path of the ringkv program under test. TestMain builds it, without the race detector: see withRaceDetector.
var binary string

func TestMain(m *testing.M) {
	tier.Overlap(3)
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "ringkv-systemtest-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	binary = filepath.Join(dir, "ringkv")
	if err := build("", binary); err != nil {
		fmt.Fprintf(os.Stderr, "build ringkv: %v\n", err)
		return 1
	}
	code := m.Run()
	if err := goleak.Find(); code == 0 && err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// listSources lists the directories of the repository once. A listing makes go test's cache of results depend on the files in it.
// Without that the cache would not notice a change of the program, which the tests build and do not import.
var listSources = sync.OnceFunc(func() {
	_ = filepath.WalkDir("../../..", func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() && d.Name() != ".." && strings.HasPrefix(d.Name(), ".") {
			return fs.SkipDir
		}
		return nil
	})
})

// process is one node of a fleet.
type process struct {
	name               string
	dir                string
	binary             string // the program that it runs
	http, peer, gossip string
	join               string
	secured            bool // runs with --secret-file

	mu     sync.Mutex
	cmd    *exec.Cmd
	exited chan struct{} // closed when cmd has ended
	log    testlog.Log
}

// fleet is the nodes of one test cluster.
type fleet struct {
	t     *testing.T
	extra []string // additional flags of serve
	nodes []*process
}

// newFleet returns n nodes with free loopback ports, which run in the way that the test's name says. They are not started yet. The
// end of the test kills them.
func newFleet(t *testing.T, n int) *fleet {
	t.Helper()
	listSources()
	f := &fleet{t: t}
	runs := wayOf(t)
	ports := freeport.ForTest(t, 3*n)
	for i := range n {
		p := &process{
			name: fmt.Sprintf("n%d", i+1), dir: filepath.Join(t.TempDir(), "data"), binary: binary,
			http: ports[3*i], peer: ports[3*i+1], gossip: ports[3*i+2], secured: runs == secured,
		}
		if i > 0 {
			p.join = f.nodes[0].gossip
		}
		f.nodes = append(f.nodes, p)
	}
	for i, p := range f.nodes {
		if withRaceDetector(t, i) {
			p.binary = racedBuild(t)
		}
	}
	if runs == mixed {
		f.use(released(t), 0) // it forms the cluster, so the feature level stays 0
	}
	t.Cleanup(f.end)
	return f
}

// use sets the program that nodes run from their next start on.
func (f *fleet) use(path string, nodes ...int) {
	for _, i := range nodes {
		f.nodes[i].binary = path
	}
}

// end kills all nodes. It prints their logs if the test failed, and fails the test if a node panicked or had a data
// race.
func (f *fleet) end() {
	for _, p := range f.nodes {
		p.kill()
		if f.t.Failed() {
			f.t.Logf("log of %s:\n%s", p.name, tail(p.log.String(), 60))
		}
		if s := p.log.String(); strings.Contains(s, "DATA RACE") || strings.Contains(s, "panic:") {
			f.t.Errorf("%s raced or panicked:\n%s", p.name, s)
		}
	}
}

func tail(s string, lines int) string {
	all := strings.Split(s, "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// serve returns the command that runs a node.
func (p *process) serve(extra ...string) *exec.Cmd {
	args := []string{"serve", "--name", p.name, "--data-dir", p.dir, "--http", p.http, "--peer", p.peer, "--gossip", p.gossip}
	if p.join != "" {
		args = append(args, "--join", p.join)
	}
	if p.secured {
		args = append(args, "--secret-file", secretFile())
	}
	cmd := exec.Command(p.binary, append(args, extra...)...)
	cmd.Env = append(os.Environ(), "GORACE=halt_on_error=1 atexit_sleep_ms=0")
	return cmd
}

// start starts a node, without waiting until it is ready.
func (f *fleet) start(i int) {
	f.t.Helper()
	p := f.nodes[i]
	cmd := p.serve(f.extra...)
	cmd.Stdout, cmd.Stderr = &p.log, &p.log
	if err := cmd.Start(); err != nil {
		f.t.Fatalf("start %s: %v", p.name, err)
	}
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the log shows how it ended
		close(exited)
	}()
	p.mu.Lock()
	p.cmd, p.exited = cmd, exited
	p.mu.Unlock()
}

// signal sends a signal to a running node.
func (p *process) signal(s syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		_ = p.cmd.Process.Signal(s)
	}
}

// kill ends a node with SIGKILL, and waits for its end.
func (p *process) kill() { p.endBy(syscall.SIGKILL) }

// stop ends a node with SIGTERM. It returns an error if the node does not end in time.
func (p *process) stop() error {
	p.signal(syscall.SIGTERM)
	select {
	case <-p.exited:
		return nil
	case <-time.After(20 * time.Second):
		return errors.New(p.name + " did not stop within 20 s of SIGTERM")
	}
}

func (p *process) endBy(s syscall.Signal) {
	p.mu.Lock()
	exited := p.exited
	p.mu.Unlock()
	if exited == nil {
		return
	}
	p.signal(s)
	<-exited
}

// patience is the time limit for waiting. It is much longer than necessary, because the machine may be busy.
const patience = 4 * time.Minute

// ready waits until the nodes report that they are ready.
func (f *fleet) ready(nodes ...int) {
	f.t.Helper()
	deadline := time.Now().Add(patience)
	for _, i := range nodes {
		var last string
		for {
			ok, reason := f.nodes[i].isReady()
			if ok {
				break
			}
			last = reason
			if time.Now().After(deadline) {
				f.t.Fatalf("%s is not ready; its last warning: %s; /readyz: %s", f.nodes[i].name, f.nodes[i].lastWarning(), last)
			}
			f.pause(50 * time.Millisecond)
		}
	}
}

// lastWarning suits a message of one line, which is all that the summary of CI shows of a failure.
func (p *process) lastWarning() string {
	log := p.log.String()
	i := strings.LastIndex(log, "level=WARN")
	if i < 0 {
		return "none"
	}
	line, _, _ := strings.Cut(log[i:], "\n")
	return line
}

func (p *process) isReady() (ok bool, reason string) {
	resp, err := p.httpClient(5 * time.Second).Get(p.url("/readyz"))
	if err != nil {
		return false, err.Error()
	}
	defer resp.Body.Close()
	var b bytes.Buffer
	_, _ = b.ReadFrom(resp.Body)
	return resp.StatusCode == http.StatusOK, b.String()
}

// eventually waits until so returns true.
func (f *fleet) eventually(what string, so func() bool) {
	f.t.Helper()
	for deadline := time.Now().Add(patience); !so(); f.pause(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.t.Fatalf("not within %v: %s", patience, what)
		}
	}
}

// pause waits for d or the end of the test.
func (f *fleet) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-f.t.Context().Done():
	}
}

// client returns a client for all nodes.
func (f *fleet) client() *client.Client {
	f.t.Helper()
	var nodes []string
	for _, p := range f.nodes {
		nodes = append(nodes, p.http)
	}
	c, err := f.nodes[0].connect(client.Config{Nodes: nodes})
	if err != nil {
		f.t.Fatal(err)
	}
	return c
}

// settled waits until the cluster has n active nodes that share the partitions evenly.
func (f *fleet) settled(c *client.Client, n int) {
	f.t.Helper()
	deadline := time.Now().Add(patience)
	for round := 1; ; round++ {
		state, ok := describe(f.t.Context(), c, n)
		if ok || round%100 == 0 {
			if err := f.endJointConfigurations(c); err != nil {
				state = err.Error()
			} else if ok {
				return
			}
		}
		if time.Now().After(deadline) {
			f.t.Fatalf("cluster does not settle on %d nodes: %s", n, state)
		}
		f.pause(100 * time.Millisecond)
	}
}

// endJointConfigurations works around a bug of the first release, in a cluster with such a node. After a failed leadership transfer its
// leaders stay in a joint configuration until they apply another entry. Such a group needs its old voters too, and does not reconfigure.
// The first round of deletions, of keys that do not exist, ends that. The second is committed behind the entry that ends it.
func (f *fleet) endJointConfigurations(c *client.Client) error {
	if wayOf(f.t) != mixed {
		return nil
	}
	cl, err := c.Cluster(f.t.Context())
	if err != nil {
		return err
	}
	for _, key := range slices.Repeat(keysWithPrefix(f.t, "absent/", cl.Partitions), 2) {
		if err := c.Delete(f.t.Context(), key); err != nil {
			return err
		}
	}
	return nil
}

func describe(ctx context.Context, c *client.Client, n int) (string, bool) {
	cl, err := c.Cluster(ctx)
	if err != nil {
		return err.Error(), false
	}
	active, leaders := 0, 0
	for _, node := range cl.Nodes {
		if node.State != "active" || !node.Alive {
			continue
		}
		active++
		if low := cl.Partitions / n; node.Leaders >= low && node.Leaders <= low+1 {
			leaders += node.Leaders
		}
	}
	return fmt.Sprintf("%+v", cl.Nodes), active == n && leaders == cl.Partitions
}

func (p *process) metrics() string {
	resp, err := p.httpClient(time.Minute).Get(p.url("/metrics"))
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	var b bytes.Buffer
	_, _ = b.ReadFrom(resp.Body)
	return b.String()
}

func (f *fleet) within(d time.Duration, what string, ok func() bool) {
	f.t.Helper()
	deadline := time.Now().Add(d)
	for !ok() {
		if time.Now().After(deadline) {
			f.t.Fatalf("waited in vain for %s", what)
		}
		f.pause(20 * time.Millisecond)
	}
}
