package fleet

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/freeport"
)

// Fleet is the nodes of one test cluster. Its methods name a node by its index in Nodes, and fail T on an error.
type Fleet struct {
	T     *testing.T
	Extra []string // additional flags of serve
	Nodes []*Node
}

// New returns n nodes with free loopback ports, which run in the way that the test's name says. They are not started yet. The
// end of the test kills them.
func New(t *testing.T, n int) *Fleet {
	t.Helper()
	f := &Fleet{T: t}
	runs := WayOf(t)
	binary := Binary(t) // before the ports are chosen, since a build takes long
	ports := freeport.Addrs(t, 3*n)
	for i := range n {
		p := &Node{
			Name: fmt.Sprintf("n%d", i+1), Dir: filepath.Join(t.TempDir(), "data"), Binary: binary,
			HTTP: ports[3*i], Peer: ports[3*i+1], Gossip: ports[3*i+2], Secured: runs == Secured,
		}
		if i > 0 {
			p.Join = f.Nodes[0].Gossip
		}
		f.Nodes = append(f.Nodes, p)
	}
	for i, p := range f.Nodes {
		if withRaceDetector(t, i) {
			p.Binary = racedBuild(t)
		}
	}
	if runs == Mixed {
		f.Use(Released(t), 0) // n1 forms the cluster, so the feature level stays that of its build
	}
	t.Cleanup(f.end)
	return f
}

// StartCluster starts n nodes, and waits until they share all partitions.
func StartCluster(t *testing.T, n int, extra ...string) (*Fleet, *client.Client) {
	t.Helper()
	f := New(t, n)
	f.Extra = extra
	return f, f.StartAll()
}

// Use sets the program that nodes run from their next start on.
func (f *Fleet) Use(path string, nodes ...int) {
	for _, i := range nodes {
		f.Nodes[i].Binary = path
	}
}

// end kills all nodes. It prints their logs if the test failed, and fails the test if a node panicked or had a data
// race.
func (f *Fleet) end() {
	for _, p := range f.Nodes {
		p.Kill()
		if f.T.Failed() {
			f.T.Logf("log of %s:\n%s", p.Name, Tail(p.Log.String(), 60))
		}
		if s := p.Log.String(); strings.Contains(s, "DATA RACE") || strings.Contains(s, "panic:") {
			f.T.Errorf("%s raced or panicked:\n%s", p.Name, s)
		}
	}
}

// Tail returns the last lines of s.
func Tail(s string, lines int) string {
	all := strings.Split(s, "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// Start starts a node, without waiting until it is ready.
func (f *Fleet) Start(i int) {
	f.T.Helper()
	p := f.Nodes[i]
	cmd := p.Serve(f.Extra...)
	if slices.Contains(strings.Split(f.T.Name(), "/"), onePartition) {
		cmd.Args = append(cmd.Args, "--partitions", "1") // the last value counts
	}
	cmd.Stdout, cmd.Stderr = &p.Log, &p.Log
	if err := cmd.Start(); err != nil {
		f.T.Fatalf("start %s: %v", p.Name, err)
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

// StartReady starts the nodes at once, and waits until they are ready.
func (f *Fleet) StartReady(nodes ...int) {
	f.T.Helper()
	for _, i := range nodes {
		f.Start(i)
	}
	f.Ready(nodes...)
}

// StartAll starts one node after the other, and waits until they share all partitions.
func (f *Fleet) StartAll() *client.Client {
	f.T.Helper()
	for i := range f.Nodes {
		f.Start(i)
		f.Ready(i)
	}
	c := f.Client()
	f.T.Cleanup(func() { _ = c.Close() })
	f.Settled(c, len(f.Nodes))
	return c
}
