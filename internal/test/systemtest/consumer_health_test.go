package systemtest

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// workerMaxLag is more than the workers' takeover of 6 s.
const workerMaxLag = 10 * time.Second

// TestHealthOfAConsumerGroup takes a monitored group through a deploy, the death of all workers, a function that hangs, and restarts
// without progress. The bounds are those of the manual. Their slack of 15 s is for timers, not for work.
func TestHealthOfAConsumerGroup(t *testing.T) {
	tier.Search(t)
	commands := workerCommands(t, "../../..")
	for _, languages := range [][]string{{"go", "go"}, {"python", "python"}, {"go", "python"}} {
		t.Run(strings.Join(languages, " and "), func(t *testing.T) {
			t.Parallel()
			g := newMixedGroup(t, 3)
			for _, language := range languages {
				g.addWorker(language, append(commands[language], strings.TrimSuffix(workerMaxLag.String(), "s"))...)
			}
			g.deployOneByOne()

			for _, w := range g.workers {
				g.kill(w)
			}
			g.wantWarning("all workers are killed", func() {})
			for _, w := range g.workers {
				g.start(w)
			}
			g.Eventually("the warning ends", func() bool { return !g.warns() })

			g.hang("{a}", "the function hangs", func() {})
			restarted := time.Now()
			g.hang("{b}", "the workers restart every 5 s", func() {
				if time.Since(restarted) < 5*time.Second {
					return
				}
				restarted = time.Now()
				for _, w := range g.workers {
					g.kill(w)
					g.start(w)
				}
			})
		})
	}
}

// warns reports whether "ringkv status" names a consumer group that is behind.
func (g *mixedGroup) warns() bool {
	out, _ := g.Command(g.T.Context(), g.Nodes, "status", "--json").Output() // a warning may set the exit code
	if len(out) == 0 {
		g.T.Fatal("ringkv status has printed nothing")
	}
	return strings.Contains(string(out), "group_behind")
}

// wantWarning requires a warning that comes in time and stays. It calls meanwhile again and again.
func (g *mixedGroup) wantWarning(why string, meanwhile func()) {
	began := time.Now()
	g.Within(workerMaxLag+15*time.Second, "health warns when "+why, func() bool {
		meanwhile()
		return g.warns()
	})
	g.T.Logf("%s: health warns after %v", why, time.Since(began).Round(time.Second))
	g.Pause(time.Second) // the next report may be slightly below the lag that the cluster has estimated
	for end := time.Now().Add(12 * time.Second); time.Now().Before(end); g.Pause(500 * time.Millisecond) {
		if meanwhile(); !g.warns() {
			g.T.Fatalf("%s, but the warning has ended", why)
		}
	}
}

// hang lets the function hang in one journal until health warns, and requires that the warning then ends by itself.
func (g *mixedGroup) hang(name, why string, meanwhile func()) {
	if _, err := g.c.Transact(g.T.Context(), client.NewTxn().Delete("healed").Append("ledger/"+name, []byte("hang"))); err != nil {
		g.T.Fatal(err)
	}
	g.wantWarning(why, meanwhile)
	if _, err := g.c.Put(g.T.Context(), "healed", nil); err != nil {
		g.T.Fatal(err)
	}
	g.Eventually("the warning ends", func() bool { return !g.warns() })
}

// deployOneByOne replaces the workers by SIGTERM while journals grow, for longer than their MaxLag. It requires that health never warns.
func (g *mixedGroup) deployOneByOne() {
	for end := time.Now().Add(2 * workerMaxLag); time.Now().Before(end); {
		for _, w := range g.workers {
			grown := g.grow(50)
			w.signal(syscall.SIGTERM)
			if err := w.cmd.Wait(); err != nil {
				g.T.Fatalf("the %s worker after SIGTERM: %v", w.language, err)
			}
			g.start(w)
			grown()
			for range 4 {
				g.Pause(500 * time.Millisecond)
				if g.warns() {
					g.T.Fatal("health warns during a deploy")
				}
			}
		}
	}
}
