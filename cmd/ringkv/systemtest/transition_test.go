package systemtest

import (
	"context"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
)

// steadyLoad is a load whose clients may change their credentials, and of which every request must succeed.
type steadyLoad struct {
	*load
	t       *testing.T
	nodes   []string
	stop    context.CancelFunc
	workers sync.WaitGroup
}

func newSteadyLoad(f *fleet.Fleet) *steadyLoad {
	l := &steadyLoad{load: newLoad(f, 30, 5*time.Second), t: f.T, stop: func() {}}
	for _, p := range f.Nodes {
		l.nodes = append(l.nodes, p.HTTP)
	}
	return l
}

// clientWith returns a client that trusts nodes with any of the secrets and has the credential of the first one, or a plain one without
// secrets.
func (l *steadyLoad) clientWith(secrets ...secret.Secret) *client.Client {
	l.t.Helper()
	cfg := client.Config{Nodes: l.nodes}
	if len(secrets) > 0 {
		cfg.TLS, cfg.Token = secret.ClientTLS(secrets), secrets[0].Operator()
	}
	c, err := client.New(cfg)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _ = c.Close() })
	return c
}

// use replaces the clients by others, as clientWith makes them. The old ones end after their current requests.
func (l *steadyLoad) use(secrets ...secret.Secret) {
	l.t.Helper()
	l.stop()
	ctx, cancel := context.WithCancel(l.t.Context())
	l.stop = cancel
	for id := range 4 {
		c := l.clientWith(secrets...)
		l.workers.Go(func() {
			rng := rand.New(rand.NewPCG(uint64(id), 1))
			for i := 0; ctx.Err() == nil; i++ {
				l.step(c, id, i, rng)
			}
		})
	}
}

// check ends the load. It fails the test if a request was not answered, or an answer was wrong.
func (l *steadyLoad) check(last *client.Client) {
	l.t.Helper()
	l.stop()
	l.workers.Wait()
	for key := range l.all {
		l.get(l.t.Context(), last, 1<<20, key)
	}
	if l.refused.Load()+l.unknown.Load() > 0 {
		l.t.Errorf("%d requests refused, %d of unknown outcome: %v", l.refused.Load(), l.unknown.Load(), l.errs)
	}
	l.t.Logf("%d writes acknowledged", l.acked.Load())
	l.history.check(l.t)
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

// TestTransition turns security on in a running cluster with three rolling restarts, as docs/security.md says, and off again.
func TestTransition(t *testing.T) {
	tier.Long(t)
	path := filepath.Join(t.TempDir(), "cluster.secret")
	s, err := secret.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	f := fleet.New(t, 3)
	l := newSteadyLoad(f)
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
