package systemtest

import (
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// steadyLoad is a load whose clients may change their credentials, and of which every request must succeed.
type steadyLoad struct {
	f       *fleet.Fleet
	secrets []secret.Secret // of the current clients
	load    *load
}

// withSecrets makes a client trust nodes with any of the secrets, and gives it the credential of the first one. Without any it is plain.
func withSecrets(cfg client.Config, secrets []secret.Secret) client.Config {
	if len(secrets) > 0 {
		cfg.TLS, cfg.Token = secret.ClientTLS(secrets), secrets[0].Operator()
	}
	return cfg
}

func (l *steadyLoad) clientWith(secrets ...secret.Secret) *client.Client {
	return connect(l.f, withSecrets(client.Config{Nodes: l.f.Addrs()}, secrets))
}

// use starts the load with clients that have the secrets, or replaces its clients by such. It returns once their requests succeed.
func (l *steadyLoad) use(secrets ...secret.Secret) {
	l.secrets = secrets
	if l.load != nil {
		l.load.Reconnect()
	} else {
		l.start()
	}
	l.load.require(l.load.Progress(workload.All, leastSuccesses))
}

func (l *steadyLoad) start() {
	l.load = startLoad(l.f, workload.Config{
		Parts: workload.Registers | workload.Lists | workload.Bank | workload.Receipts, Clients: 4, Pause: briskPause, Strict: true,
		Connect: func(_ int, direct bool, rng *rand.Rand) *client.Client {
			return connect(l.f, withSecrets(client.Config{Nodes: shuffledAddrs(l.f, rng), Direct: direct}, l.secrets))
		},
	})
}

// check ends the load. It fails the test if a request was not answered, or an answer was wrong.
func (l *steadyLoad) check(last *client.Client) {
	l.load.stop()
	l.load.ReadAll(true, last)
	l.load.check()
}

// restartEach restarts the nodes one by one with further flags.
func restartEach(f *fleet.Fleet, c *client.Client, flags ...string) {
	f.T.Helper()
	f.Extra = flags
	for i, p := range f.Nodes {
		if err := p.Stop(); err != nil {
			f.T.Fatal(err)
		}
		f.Start(i)
		f.Eventually(p.Name+" serves again", func() bool { _, whole := fleet.Describe(f.T.Context(), c, len(f.Nodes)); return whole })
	}
}

// TestTransition turns security on in a running cluster with three rolling restarts, as docs/security-reference.md says, and off again.
func TestTransition(t *testing.T) {
	tier.Search(t)
	path := filepath.Join(t.TempDir(), "cluster.secret")
	s, err := secret.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	f := fleet.New(t, 3)
	l := &steadyLoad{f: f}
	plain, secured := l.clientWith(), l.clientWith(s)
	for i := range f.Nodes {
		f.Start(i)
	}
	f.Settled(plain, 3)
	if !answersPing(t, f.Nodes[0]) {
		t.Fatal("the gossip port does not answer a plain ping while the cluster is not secured")
	}
	l.use()

	restartEach(f, plain, "--secret-file", path, "--transition", "accept")
	l.use(s)
	restartEach(f, secured, "--secret-file", path, "--transition", "send")
	restartEach(f, secured, "--secret-file", path)
	for _, p := range f.Nodes {
		refusesPlain(t, p)
	}
	restartEach(f, secured, "--secret-file", path, "--transition", "send")
	l.use()
	restartEach(f, plain, "--secret-file", path, "--transition", "accept")
	restartEach(f, plain)
	l.check(plain)
}

// refusesPlain checks that no port of a node answers to a request without TLS or encryption.
func refusesPlain(t *testing.T, p *fleet.Node) {
	t.Helper()
	for port, addr := range map[string]string{"http": p.HTTP, "peer": p.Peer} {
		resp, err := http.Get("http://" + addr + "/v1/cluster")
		if err != nil {
			continue
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusBadRequest { // net/http tells clients that they should use HTTPS
			t.Errorf("%s: the %s port answers a plain request with %s", p.Name, port, resp.Status)
		}
	}
	if answersPing(t, p) {
		t.Errorf("%s: the gossip port answers a plain ping", p.Name)
	}
}

// answersPing reports whether the gossip port answers a ping without encryption.
func answersPing(t *testing.T, p *fleet.Node) bool {
	t.Helper()
	conn, err := net.Dial("tcp", p.Gossip)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	const ping, acknowledged = "\x00\x82\xa4Node\xa0\xa5SeqNo\x07", 2 // of memberlist: {"Node": "", "SeqNo": 7}
	if _, err := conn.Write([]byte(ping)); err != nil {
		t.Fatal(err)
	}
	var answer [1]byte
	n, _ := conn.Read(answer[:])
	return n == 1 && answer[0] == acknowledged
}
