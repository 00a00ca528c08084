package fleet

import (
	"context"
	"crypto/tls"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/secret"
)

// SecretFile returns the file with the secret of all clusters of this run.
func SecretFile() string { return secretFile() }

//nolint:gochecknoglobals // all tests of a process share the secret
var secretFile = sync.OnceValue(func() string {
	path := runFile("cluster.secret")
	if _, err := secret.Create(path); err != nil {
		panic(err)
	}
	return path
})

// Credentials returns the settings of a client of secured nodes.
func Credentials() (*tls.Config, string) {
	secrets, err := secret.Read(SecretFile())
	if err != nil {
		panic(err)
	}
	return secret.ClientTLS(secrets), secrets[0].Operator()
}

// Addrs returns the HTTP addresses of all nodes.
func (f *Fleet) Addrs() (addrs []string) {
	for _, p := range f.Nodes {
		addrs = append(addrs, p.HTTP)
	}
	return addrs
}

// Client returns a client for all nodes. The caller closes it.
func (f *Fleet) Client() *client.Client {
	f.T.Helper()
	c, err := f.Nodes[0].Connect(client.Config{Nodes: f.Addrs()})
	if err != nil {
		f.T.Fatal(err)
	}
	return c
}

// ClientOf returns a client that uses only one node, without retries.
func (f *Fleet) ClientOf(i int) *client.Client {
	f.T.Helper()
	c, err := f.Nodes[i].Connect(client.Config{Direct: true, MaxAttempts: 1})
	if err != nil {
		f.T.Fatal(err)
	}
	f.T.Cleanup(func() { _ = c.Close() })
	return c
}

// Connect returns a client with the credentials that the node needs. Unless cfg names nodes, it uses only this one.
func (p *Node) Connect(cfg client.Config) (*client.Client, error) {
	if len(cfg.Nodes) == 0 {
		cfg.Nodes = []string{p.HTTP}
	}
	if p.Secured {
		cfg.TLS, cfg.Token = Credentials()
	}
	return client.New(cfg)
}

// URL returns the URL of a path on a node.
func (p *Node) URL(path string) string {
	if p.Secured {
		return "https://" + p.HTTP + path
	}
	return "http://" + p.HTTP + path
}

// HTTPClient returns a plain HTTP client with the credentials that the node needs. Each request has a connection of its own.
func (p *Node) HTTPClient(timeout time.Duration) *http.Client {
	transport := &http.Transport{DisableKeepAlives: true}
	if !p.Secured {
		return &http.Client{Timeout: timeout, Transport: transport}
	}
	tlsConfig, token := Credentials()
	transport.TLSClientConfig = tlsConfig
	return &http.Client{Timeout: timeout, Transport: authorized{token, transport}}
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

// Command returns a client command of ringkv for nodes of the cluster.
func (f *Fleet) Command(ctx context.Context, nodes []*Node, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, Binary(f.T), args...)
	var addrs []string
	for _, p := range nodes {
		addrs = append(addrs, p.HTTP)
	}
	cmd.Env = append(os.Environ(), "RINGKV_NODES="+strings.Join(addrs, ","))
	if nodes[0].Secured {
		cmd.Env = append(cmd.Env, "RINGKV_SECRET_FILE="+SecretFile())
	}
	return cmd
}

// Ringkv runs a client command with the first node, and returns its output.
func (f *Fleet) Ringkv(args ...string) string {
	f.T.Helper()
	ctx, cancel := context.WithTimeout(f.T.Context(), Patience)
	defer cancel()
	out, err := f.Command(ctx, f.Nodes[:1], args...).CombinedOutput()
	if err != nil {
		f.T.Fatalf("ringkv %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}
