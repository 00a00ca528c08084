package systemtest

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/browser"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

var picturesFlag = flag.String("pictures", "", "existing directory in which TestDashboardStates keeps a picture of each state")

// TestDashboardStates brings real nodes into trouble, and reads in a browser what the dashboard says and advises.
func TestDashboardStates(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testDashboardStates, fleet.Today, fleet.Secured)
}

func testDashboardStates(t *testing.T) {
	f := fleet.New(t, 4)
	useSmallDisks(f)
	slow := slowDisk(t, f.Nodes[2].Binary)
	f.Extra = append(f.Extra, "--copy-bytes-per-second", fmt.Sprint(mib))
	f.Start(0)
	f.Ready(0)
	f.Start(1)
	f.Start(2)
	f.Ready(0, 1, 2)
	c := f.Client()
	t.Cleanup(func() { _ = c.Close() })
	f.Settled(c, 3)
	for i := range 12 {
		if _, err := c.Put(t.Context(), fmt.Sprintf("large/%d", i), make([]byte, mib)); err != nil {
			t.Fatal(err)
		}
	}

	b := browser.New(t)
	now := b.Open(t, pageURL(f.Nodes[0], "now"), browser.Look{Width: 1400, Height: 900})
	ring := b.Open(t, pageURL(f.Nodes[1], "ring"), browser.Look{Width: 1400, Height: 900})
	says(now, "All is well.", "Every partition has 3 replicas. Any one node can fail and all keys stay available.")

	ring.Click("Plan a change…")
	ring.Click("Add a node")
	ring.UntilText("Adding n4 would move 48 replicas")
	ring.UntilText("ringkv serve --name n4")
	f.Start(3)
	says(now, "All is well.", "n4 has ")
	ring.Click("Close the plan")
	ring.UntilText("moving to n4")
	ring.Until("a copy under way", `[...document.querySelectorAll(".panel .bar")].some(b => b.ariaValueNow > 0 && b.ariaValueNow < 100)`)
	keepPicture(ring, "ring of a moving cluster")
	ring.UntilText("on 4 nodes, and nothing moves.")
	f.Settled(c, 4)
	says(now, "All is well.", "Every partition has 3 replicas.")
	ring.Until("the planned replicas on n4", `[...document.querySelectorAll("tr")].some(r => /^n4\s.*\s48\s/.test(r.innerText))`)

	ring.Click("Plan a change…")
	ring.Click("Drain a node")
	setField(ring, `select[aria-label="Node"]`, "n4")
	ring.UntilText("Draining n4 would move")
	ring.Click("Drain n4…")
	ring.Click("Drain n4")
	says(now, "All is well.", "n4 is being drained: ")
	says(now, "All is well.", "n4 is drained: it holds no data and can be stopped.")
	f.Nodes[3].Kill()
	says(now, "All is well.", "Every partition has 3 replicas.")
	fill(t, c, 100)

	f.Nodes[2].Kill() // its fsyncs take 200 ms from now on, which takes half a minute to judge
	f.Use(slow, 2)
	f.Start(2)
	f.Ready(2)
	stop := keepWriting(t, c)
	fillDisk(f, f.Nodes[1], diskReserve-16*mib)
	says(now, "The disk of n2 is nearly full: ", "Other nodes lead its partitions now, and clients are not affected.")
	now.UntilText("Free space on the disk of n2, or enlarge it.")
	f.Eventually("others to lead the partitions of n2", func() bool {
		cl, err := c.Cluster(t.Context())
		return err == nil && cl.Nodes[1].Name == "n2" && cl.Nodes[1].Leaders == 0
	})
	fillDisk(f, f.Nodes[1], diskBytes)
	says(now, "n3 is slow: its fsyncs take up to ", "No data is at risk.")
	now.UntilText("Look at its disk")
	now.UntilText("n3 is degraded by a slow disk: its fsyncs take ")
	stop()

	f.Nodes[2].Kill()
	says(now, "n3 is down. All keys are available and no data is lost.", "")
	now.UntilText("Find out why n3 stopped.")
	fill(t, c, 100)
	f.Nodes[1].Kill()
	says(now, "64 of 64 partitions are unavailable because n2 and n3 are down.", "No key can be read or written.")
	now.UntilText("Start n2 or n3.")
	f.Start(1)
	says(now, "n3 is down. All keys are available and no data is lost.", "")
	fill(t, c, 100)
}

// says waits until the sentence on top of the page begins with summary, and the one below it contains effect.
func says(tab *browser.Tab, summary, effect string) {
	tab.Until(fmt.Sprintf("%q, %q", summary, effect), fmt.Sprintf(`document.querySelector("h1")?.innerText.startsWith(%q) && (document.querySelector(".lead")?.innerText || "").includes(%q)`, summary, effect))
	keepPicture(tab, summary+effect)
}

// slowDisk returns a program that runs a node whose fsyncs take 200 ms. Where strace is missing or not permitted the test is skipped, but
// fails in CI.
func slowDisk(t *testing.T, node string) string {
	t.Helper()
	strace, err := exec.LookPath("strace")
	if err == nil {
		err = exec.Command(strace, "-o", os.DevNull, "true").Run()
	}
	if err != nil && os.Getenv("CI") == "" {
		t.Skipf("NOT TESTED: slow fsyncs: %v: install strace, and permit ptrace", err)
	}
	if err != nil {
		t.Fatalf("slow fsyncs must be tested in CI: %v: install strace, and permit ptrace", err)
	}
	// With -D the node stays the child of the test, which can end it as usual.
	script := fmt.Sprintf("#!/bin/sh\nexec %s -D -f --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_exit=200000 %s \"$@\"\n", strace, node)
	path := filepath.Join(t.TempDir(), "slow-disk")
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil { //nolint:gosec // it has to be executable
		t.Fatal(err)
	}
	return path
}

// keepWriting writes a few keys a second, all over the ring, until stop is called.
func keepWriting(t *testing.T, c *client.Client) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var done sync.WaitGroup
	done.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			_, _ = c.Put(ctx, fmt.Sprintf("written/%d", i%100), nil) // a node may be about to give its leaderships away
			select {
			case <-ctx.Done():
			case <-time.After(200 * time.Millisecond):
			}
		}
	})
	return func() {
		cancel()
		done.Wait()
	}
}

// keepPicture stores what a tab shows, if -pictures says where.
func keepPicture(tab *browser.Tab, what string) {
	if *picturesFlag == "" {
		return
	}
	words := strings.FieldsFunc(what, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	tab.Screenshot(*picturesFlag, time.Now().Format("150405-")+strings.Join(words[:min(8, len(words))], "-"))
}
