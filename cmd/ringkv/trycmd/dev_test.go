package trycmd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// endedCluster is a cluster one of whose nodes has ended.
type endedCluster struct {
	ended   chan error
	printed string
}

func (c *endedCluster) Ended() <-chan error { return c.ended }
func (c *endedCluster) Print(text string)   { c.printed += text }

// TestDevEndsQuietly shows that dev does not repeat at its end that a node has left the cluster.
func TestDevEndsQuietly(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 50 { // select chooses at random if both channels are ready
		cluster := &endedCluster{ended: make(chan error, 1)}
		cluster.ended <- errors.New("node n3 has left the cluster")
		if err := untilStopped(ctx, cluster, 3, true); err != nil || cluster.printed != "\nstopping all nodes\n" {
			t.Fatalf("untilStopped returned %v and printed %q", err, cluster.printed)
		}
	}
}

func TestSecureDevReplacesOnlyItsOwnFiles(t *testing.T) {
	for _, name := range []string{"ca.pem", "curl.conf", "password"} {
		dir := t.TempDir()
		for range 2 {
			if _, err := secureDev(t.Context(), dir, nil); err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte("foreign"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := secureDev(t.Context(), dir, nil)
		if got, _ := os.ReadFile(path); err == nil || string(got) != "foreign" {
			t.Errorf("%s has %.20q: %v", name, got, err)
		}
	}
}
