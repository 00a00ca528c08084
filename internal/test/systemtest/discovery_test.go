package systemtest

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestDiscovery registers a service in Python and finds it from Go, and the other way round.
func TestDiscovery(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InBothShapes(t, func(t *testing.T) { fleet.InWay(t, testDiscovery, fleet.Mixed, fleet.Today) })
}

func testDiscovery(t *testing.T) {
	if fleet.WayOf(t) == fleet.Secured {
		t.Skip("the programs get no token")
	}
	python, err := exec.LookPath("python3")
	if err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	r := recipes{Fleet: fleet.New(t, 1), dir: t.TempDir() + "/"}
	build := exec.Command("go", "build", tier.TrimPathFlag(), "-o", r.dir, "./recipes/discovery")
	build.Dir = "../../.."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	script := "#!/bin/sh\nPYTHONPATH=../../../api/python exec '" + python + "' -B ../../../recipes/discovery/discovery.py \"$@\"\n"
	if err := os.WriteFile(r.dir+"discovery.py", []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	r.Start(0)
	r.Ready(0)

	finders := []*program{r.run(nil, "discovery", "find", "shop"), r.run(nil, "discovery.py", "find", "shop")}
	found := func(want string) {
		for _, p := range finders {
			r.eventually(p.Path+" prints "+want, func() bool { lines := p.lines(); return lines[len(lines)-1] == want })
		}
	}
	found("instances:")
	var running []*program
	for _, args := range [][]string{{"discovery.py", "a:1"}, {"discovery", "b:1"}, {"discovery.py", "c:1"}, {"discovery", "d:1"}} {
		running = append(running, r.run(nil, args[0], "register", "shop", args[1]))
	}
	found("instances: a:1 b:1 c:1 d:1")

	c := r.Client()
	defer c.Close()
	for _, key := range []string{"services/shop/c:1", "services/shop/d:1"} {
		first, err := c.Get(t.Context(), key)
		r.eventually(key+" is renewed", func() bool {
			item, _ := c.Get(t.Context(), key)
			return err == nil && item.Version > first.Version && item.ContentType == first.ContentType // the same holder
		})
	}
	for i, address := range []string{"a:1", "b:1"} {
		_ = running[i].Process.Signal(syscall.SIGTERM)
		err := running[i].Wait()
		if exists, read := c.Exists(t.Context(), "services/shop/"+address); err != nil || read != nil || exists {
			t.Errorf("%s has ended with %v; its key exists: %v, %v", address, err, exists, read)
		}
	}
	found("instances: c:1 d:1")
	running[2].kill()
	running[3].kill()
	found("instances:")
}
