package keycmd

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// untilReady collects output, and calls then after the line "ready".
type untilReady struct {
	strings.Builder
	then func()
}

func (w *untilReady) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "ready") {
		w.then()
	}
	return w.Builder.Write(line)
}

// The limit counts only the changes after the state.
func TestWatchPrintsState(t *testing.T) {
	for asJSON, want := range map[bool]string{
		false: "reset\nput\t1\tk\nready\nput\t2\tk\n",
		true: `{"event":"reset","cursor":"initial"}
{"event":"put","key":"k","value":"v","version":1,"cursor":"initial"}
{"event":"ready","cursor":"w1"}
{"event":"put","key":"k","value":"v","version":2,"cursor":"w2"}
`,
	} {
		cluster := clienttest.New(1)
		t.Cleanup(cluster.Close)
		c, err := client.New(client.Config{Nodes: cluster.Addrs()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		out := &untilReady{then: func() {
			if _, err := c.Put(t.Context(), "k", []byte("v")); err != nil {
				t.Fatal(err)
			}
		}}
		out.then()
		a := &app{App: &cli.App{Stdout: out, AsJSON: asJSON}}
		if err := a.watch(t.Context(), t.Context(), c, "", watchFlags{initial: true, limit: 1}); err != nil || out.String() != want {
			t.Errorf("got %v and\n%s", err, out)
		}
	}
}
