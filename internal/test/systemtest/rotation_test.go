package systemtest

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestReplaceSecret replaces the secret of a running cluster under load as docs/security-reference.md says: three changes of the file,
// on one node after the other, without a restart. Clients that were given their files by name go on.
func TestReplaceSecret(t *testing.T) {
	tier.Search(t)
	f := fleet.New(t, 3)
	old, next := secret.New(), secret.New()
	files := make([]string, len(f.Nodes))
	write := func(i int, secrets ...secret.Secret) {
		var lines strings.Builder
		for _, s := range secrets {
			lines.WriteString(s.Line() + "\n")
		}
		if err := os.WriteFile(files[i], []byte(lines.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for i := range f.Nodes {
		files[i] = filepath.Join(t.TempDir(), "cluster.secret")
		write(i, old)
		f.Extra = []string{"--secret-file", files[i]}
		f.Start(i)
	}
	l := &steadyLoad{f: f}
	oldClient, nextClient := l.clientWith(old), l.clientWith(next, old)
	f.Settled(oldClient, 3)
	l.use(old)
	lasting := startLastingClients(f, files[0], old)
	lasting.work(t, oldClient)
	kept := http.Client{Transport: &http.Transport{TLSClientConfig: secret.ClientTLS([]secret.Secret{old}), MaxConnsPerHost: 1}}
	defer kept.CloseIdleConnections()
	if endsAfter(t, &kept, f.Nodes[0]) {
		t.Error("a client's connection ends while its secret is valid")
	}

	asked := oldClient
	for _, step := range []struct {
		secrets []secret.Secret
		says    string // of ringkv secret status
	}{
		{[]secret.Secret{old, next}, "If " + old.ID() + " is the old secret: give clients"},
		{[]secret.Secret{next, old}, "If " + next.ID() + " is the new secret: delete the line of " + old.ID()},
		{[]secret.Secret{next}, "All nodes have the same secret."},
	} {
		if step.secrets[0] == next {
			l.use(next, old) // accepted since the first step
			lasting.trust(step.secrets...)
			asked = nextClient
		}
		want := "on " + strings.Join(secret.IDs(step.secrets), " ")
		for i, p := range f.Nodes {
			write(i, step.secrets...)
			f.Eventually(p.Name+" has taken over the file", func() bool {
				cluster, err := asked.Cluster(t.Context())
				return err == nil && len(cluster.Nodes) == 3 && cluster.Nodes[i].Security == want
			})
		}
		f.Eventually("ringkv secret status says: "+step.says, func() bool { // the node hears of the others by gossip
			out, err := exec.Command(fleet.Binary(t), "secret", "status", "--node", f.Nodes[0].HTTP, "--secret-file", files[0]).CombinedOutput()
			return err == nil && strings.Contains(string(out), step.says)
		})
		lasting.work(t, asked)
	}
	if !endsAfter(t, &kept, f.Nodes[0]) {
		t.Error("a client's connection stays open after its secret was deleted")
	}
	l.check(nextClient)
	if _, err := oldClient.Get(t.Context(), "a"); err == nil {
		t.Error("the old secret is still accepted")
	}
	for _, p := range f.Nodes {
		_, log, _ := strings.Cut(p.Log.String(), "took over the changed secret file")
		if strings.Contains(log, "no stream to a peer") || strings.Contains(log, "closed a peer's stream") {
			t.Errorf("%s lost a connection:\n%s", p.Name, log)
		}
	}
	if err := f.Nodes[0].Stop(); err != nil { // so that every client needs a new connection
		t.Fatal(err)
	}
	f.Extra = []string{"--secret-file", files[0]}
	f.Start(0)
	f.Settled(nextClient, 3)
	lasting.work(t, nextClient)
}

// endsAfter sends a request, and reports whether the node ends the connection with its response.
func endsAfter(t *testing.T, c *http.Client, p *fleet.Node) bool {
	t.Helper()
	resp, err := c.Get("https://" + p.HTTP + "/healthz")
	if err != nil {
		t.Fatal(err) // also if the client needs a new connection, because it does not trust the new certificate
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.Close
}
