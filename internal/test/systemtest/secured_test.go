package systemtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// newSecuredFleet is fleet.New for tests that only make sense with a secret.
func newSecuredFleet(t *testing.T, n int) *fleet.Fleet {
	t.Helper()
	f := fleet.New(t, n)
	for _, p := range f.Nodes {
		p.Secured = true
	}
	return f
}

// TestOtherSecret shows that nodes with different secrets never form one cluster, and that clients need the right one.
func TestOtherSecret(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := newSecuredFleet(t, 2)
	f.Start(0)
	f.Ready(0)
	c := f.Client()
	defer c.Close()
	if _, err := c.Put(t.Context(), "a", []byte("1")); err != nil {
		t.Fatal(err)
	}

	other := filepath.Join(t.TempDir(), "other.secret")
	if _, err := secret.Create(other); err != nil {
		t.Fatal(err)
	}
	f.Extra = []string{"--secret-file", other} // the last one counts
	f.Start(1)
	f.Pause(5 * time.Second)
	if ok, _ := f.Nodes[1].IsReady(); ok {
		t.Error("a node with another secret was admitted")
	}
	cluster, err := c.Cluster(t.Context())
	if err != nil || len(cluster.Nodes) != 1 {
		t.Errorf("%d nodes, %v", len(cluster.Nodes), err)
	}

	secrets, err := secret.Read(other)
	if err != nil {
		t.Fatal(err)
	}
	right, token := fleet.Credentials()
	for name, cfg := range map[string]client.Config{
		"no token":         {TLS: right},
		"other token":      {TLS: right, Token: secrets[0].Operator()},
		"other authority":  {TLS: secret.ClientTLS(secrets), Token: token},
		"neither TLS here": {},
	} {
		cfg.Nodes, cfg.Direct, cfg.MaxAttempts = []string{f.Nodes[0].HTTP}, true, 1
		stranger, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stranger.Get(t.Context(), "a"); err == nil {
			t.Errorf("%s: a stranger reads keys", name)
		}
		_ = stranger.Close()
	}
	if log := f.Nodes[0].Log.String(); strings.Contains(log, token) {
		t.Error("the log has the operator's credential")
	}
	_ = os.Remove(other)
}
