package systemtest

import (
	"context"
	"crypto/tls"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/tier"
)

// secretFile returns the file with the secret of all clusters of this run.
var secretFile = sync.OnceValue(func() string {
	path := filepath.Join(filepath.Dir(binary), "cluster.secret")
	if _, err := secret.Create(path); err != nil {
		panic(err)
	}
	return path
})

// newSecuredFleet is newFleet for tests that only make sense with a secret.
func newSecuredFleet(t *testing.T, n int) *fleet {
	t.Helper()
	f := newFleet(t, n)
	for _, p := range f.nodes {
		p.secured = true
	}
	return f
}

// credentials returns the settings of a client of secured nodes.
func credentials() (*tls.Config, string) {
	secrets, err := secret.Read(secretFile())
	if err != nil {
		panic(err)
	}
	return secret.ClientTLS(secrets), secrets[0].Operator()
}

// connect returns a client with the credentials that the node needs. Unless cfg names nodes, it uses only this one.
func (p *process) connect(cfg client.Config) (*client.Client, error) {
	if len(cfg.Nodes) == 0 {
		cfg.Nodes = []string{p.http}
	}
	if p.secured {
		cfg.TLS, cfg.Token = credentials()
	}
	return client.New(cfg)
}

// url returns the URL of a path on a node.
func (p *process) url(path string) string {
	if p.secured {
		return "https://" + p.http + path
	}
	return "http://" + p.http + path
}

// httpClient returns a plain HTTP client with the credentials that the node needs. Each request has a connection of its own.
func (p *process) httpClient(timeout time.Duration) *http.Client {
	transport := &http.Transport{DisableKeepAlives: true}
	if !p.secured {
		return &http.Client{Timeout: timeout, Transport: transport}
	}
	tlsConfig, token := credentials()
	transport.TLSClientConfig = tlsConfig
	return &http.Client{Timeout: timeout, Transport: authorized{token, transport}}
}

// command returns a client command of ringkv for nodes of the cluster.
func (f *fleet) command(ctx context.Context, nodes []*process, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, binary, args...)
	var addrs []string
	for _, p := range nodes {
		addrs = append(addrs, p.http)
	}
	cmd.Env = append(os.Environ(), "RINGKV_NODES="+strings.Join(addrs, ","))
	if nodes[0].secured {
		cmd.Env = append(cmd.Env, "RINGKV_SECRET_FILE="+secretFile())
	}
	return cmd
}

type authorized struct {
	token string
	http.RoundTripper
}

func (a authorized) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+a.token)
	return a.RoundTripper.RoundTrip(r)
}

// TestOtherSecret shows that nodes with different secrets never form one cluster, and that clients need the right one.
func TestOtherSecret(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f := newSecuredFleet(t, 2)
	f.start(0)
	f.ready(0)
	c := f.client()
	defer c.Close()
	if _, err := c.Put(t.Context(), "a", []byte("1")); err != nil {
		t.Fatal(err)
	}

	other := filepath.Join(t.TempDir(), "other.secret")
	if _, err := secret.Create(other); err != nil {
		t.Fatal(err)
	}
	f.extra = []string{"--secret-file", other} // the last one counts
	f.start(1)
	f.pause(5 * time.Second)
	if ok, _ := f.nodes[1].isReady(); ok {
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
	right, token := credentials()
	for name, cfg := range map[string]client.Config{
		"no token":         {TLS: right},
		"other token":      {TLS: right, Token: secrets[0].Operator()},
		"other authority":  {TLS: secret.ClientTLS(secrets), Token: token},
		"neither TLS here": {},
	} {
		cfg.Nodes, cfg.Direct, cfg.MaxAttempts = []string{f.nodes[0].http}, true, 1
		stranger, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stranger.Get(t.Context(), "a"); err == nil {
			t.Errorf("%s: a stranger reads keys", name)
		}
		_ = stranger.Close()
	}
	if log := f.nodes[0].log.String(); strings.Contains(log, token) {
		t.Error("the log has the operator's credential")
	}
	_ = os.Remove(other)
}
