package systemtest

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// readInPython reads a key at the nodes that are its arguments.
const readInPython = `
import sys, ringkv
try:
    print(ringkv.Client(*sys.argv[1:]).get("k", timeout=3))
except ringkv.Error as e:
    print(e)
`

// TestLostMajority shows that every client names the nodes that are down, and says what helps, while one of three nodes is left, and
// when none is. The last node still serves stale reads.
func TestLostMajority(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	needProgram(t, "python3")
	f := fleet.New(t, 3)
	for i := range f.Nodes {
		f.Start(i)
	}
	f.Ready(0, 1, 2)
	c := f.Client()
	defer func() { _ = c.Close() }()
	f.Settled(c, 3)
	fill(t, c, 1)
	one, err := f.Nodes[0].Connect(client.Config{Direct: true, MaxAttempts: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer one.Close()
	f.Eventually("n1 has the key", func() bool { _, err := one.Get(t.Context(), "fill/0", client.Stale()); return err == nil })
	for _, i := range []int{1, 2} {
		f.Nodes[i].Kill()
	}
	get := func() string {
		resp, err := f.Nodes[0].HTTPClient(time.Minute).Get(f.Nodes[0].URL("/v1/kv/k"))
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		b, _ := io.ReadAll(resp.Body)
		return resp.Status + " " + string(b)
	}
	want := []string{"n2 and n3 are down", "Start n2 or n3", "ringkv salvage"}
	f.Eventually("the remaining node names the others", func() bool { return missing(get(), append(want, "503 ")) == "" })
	everyClient(f, c, want, want)
	if item, err := one.Get(t.Context(), "fill/0", client.Stale()); err != nil || string(item.Value) != "value 0" {
		t.Errorf("stale read: %q, %v", item.Value, err)
	}

	f.Nodes[0].Kill()
	// Only a client that has reached the cluster knows that the addresses are right.
	addrs := []string{f.Nodes[0].HTTP, f.Nodes[1].HTTP, f.Nodes[2].HTTP}
	everyClient(f, c, append([]string{"Start ", "again", "ringkv salvage"}, addrs...),
		append([]string{"Check the addresses", "ringkv dev"}, addrs...))
}

// everyClient has each client read a key, and expects texts in its error: ofOld in that of c, and ofNew in those of new processes.
func everyClient(f *fleet.Fleet, c *client.Client, ofOld, ofNew []string) {
	f.T.Helper()
	var addrs []string
	for _, p := range f.Nodes {
		addrs = append(addrs, p.HTTP)
	}
	run := func(cmd *exec.Cmd) string {
		out, _ := cmd.CombinedOutput() // that it fails is part of the test
		return string(out)
	}
	var clients sync.WaitGroup
	for name, read := range map[string]func() string{
		"Go SDK": func() string {
			ctx, cancel := context.WithTimeout(f.T.Context(), 3*time.Second)
			defer cancel()
			_, err := c.Get(ctx, "k")
			if err == nil {
				return "no error"
			}
			return err.Error()
		},
		"command line": func() string {
			return run(exec.Command(fleet.Binary(f.T), "get", "k", "--timeout", "3s", "--node", strings.Join(addrs, ",")))
		},
		"Python": func() string {
			cmd := exec.Command("python3", append([]string{"-c", readInPython}, addrs...)...)
			cmd.Env = append(os.Environ(), "PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH="+filepath.Join("..", "..", "..", "api", "python"))
			return run(cmd)
		},
	} {
		clients.Go(func() {
			text, want := read(), ofNew
			if name == "Go SDK" {
				want = ofOld
			}
			if lacks := missing(text, want); lacks != "" {
				f.T.Errorf("%s: %q is missing in: %s", name, lacks, text)
			}
		})
	}
	clients.Wait()
}

// missing returns the first of want that text does not contain, "" if it contains all.
func missing(text string, want []string) string {
	for _, w := range want {
		if !strings.Contains(text, w) {
			return w
		}
	}
	return ""
}
