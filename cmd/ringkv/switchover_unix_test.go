//go:build unix

package main

import (
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/api"
)

// The source does not confirm its suspension, so the command retries until its terminal closes.
func TestSwitchoverResumesTheSourceWhenItsTerminalCloses(t *testing.T) {
	hangUps := make(chan os.Signal, 1)
	signal.Notify(hangUps, syscall.SIGHUP) // the test's process may have inherited that the signal is ignored
	defer signal.Stop(hangUps)
	source := newScriptedNode(t, map[string]any{
		"GET " + api.PathCluster:    api.Cluster{ClusterID: "a"},
		"GET " + api.PathSwitchover: api.Switchover{Suspension: "1"},
		"POST " + api.PathSwitchover: func() any {
			_ = syscall.Kill(os.Getpid(), syscall.SIGHUP)
			<-hangUps
			return api.ErrUnknownOutcome
		},
		"DELETE " + api.PathSwitchover: api.Switchover{},
	})
	_, out := runAt(newScriptedNode(t, nil), "switchover "+t.TempDir()+" --from "+source.Addr())
	if !strings.Contains(out, "the switchover was interrupted") || !strings.Contains(out, "The source serves clients") {
		t.Error(out)
	}
}
