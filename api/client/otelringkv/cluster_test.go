package otelringkv_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/otelringkv"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// scene is a cluster of three nodes with TLS and tokens, in virtual time, and OpenTelemetry's SDK.
type scene struct {
	t       *testing.T
	net     *memnet.Network
	clients *memnet.Host
	secrets []secret.Secret
	nodes   []*wholenode.Node
	servers []*server.Server
	log     testlog.Log // of all servers

	spans   *tracetest.SpanRecorder
	tracers *sdktrace.TracerProvider
	metrics *metric.ManualReader
}

func inScene(t *testing.T, test func(s *scene)) {
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its goroutines
		s := &scene{t: t, net: memnet.New(1, 200*time.Microsecond), secrets: []secret.Secret{secret.New()}}
		s.clients = s.net.Host(netip.MustParseAddr("10.0.1.1"))
		s.spans = tracetest.NewSpanRecorder()
		s.tracers = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(s.spans))
		join := []string{"10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946"}
		for _, gossip := range join {
			s.start(netip.MustParseAddrPort(gossip).Addr(), join)
		}
		for _, n := range s.nodes {
			for end := time.Now().Add(time.Minute); n.Ready(t.Context()) != nil || n.Incarnation().Current() == 0; time.Sleep(50 * time.Millisecond) {
				if time.Now().After(end) {
					t.Fatal("a node is not ready within a minute")
				}
			}
		}
		time.Sleep(3 * time.Second) // leaders move to their places
		test(s)
	})
}

func (s *scene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) start(ip netip.Addr, join []string) {
	host, keys := s.net.Host(ip), secret.NewKeys(s.secrets, nil, time.Now)
	cfg := cluster.Config{
		Name: ip.String(), DataDir: s.t.TempDir(), HTTP: ip.String() + ":8080", Peer: ip.String() + ":7947", Gossip: ip.String() + ":7946",
		Partitions: 4, MemoryBytes: budget.MinBytes, Join: join, Expect: len(join), PeerTLS: keys.Peers,
		Network: host,
	}
	node, err := wholenode.Start(cfg)
	s.must(err)
	log := slog.New(slog.NewTextHandler(&s.log, nil))
	srv, err := node.NewServer(server.Config{TLS: keys.HTTPS(), Authenticate: keys.IsOperator, Logger: log})
	s.must(err)
	ln, err := host.Listen(cfg.HTTP)
	s.must(err)
	served := make(chan error, 1)
	go func() { served <- srv.Serve(ln) }()
	s.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(s.t.Context()), time.Minute)
		defer cancel()
		if err := errors.Join(srv.Shutdown(ctx), <-served, node.Close()); err != nil {
			s.t.Errorf("stop: %v", err)
		}
	})
	s.nodes, s.servers = append(s.nodes, node), append(s.servers, srv)
}

func (s *scene) connect(cfg client.Config) *client.Client {
	cfg.Nodes, cfg.TLS = []string{"10.0.0.1:8080"}, secret.ClientTLS(s.secrets)
	cfg.Network = s.clients
	c, err := client.New(cfg)
	s.must(err)
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// shop returns a client with the hook, and with a token for the keys that begin with "private".
func (s *scene) shop(opts ...otelringkv.Option) *client.Client {
	rights := api.TokenRequest{Name: "shop", Read: []string{"private"}, Write: []string{"private"}}
	token, err := s.connect(client.Config{Token: s.secrets[0].Operator()}).CreateToken(s.t.Context(), rights)
	s.must(err)
	s.metrics = metric.NewManualReader()
	meters := metric.NewMeterProvider(metric.WithReader(s.metrics))
	opts = append(opts, otelringkv.WithTracerProvider(s.tracers), otelringkv.WithMeterProvider(meters))
	return s.connect(client.Config{Token: token.Token, Name: "checkout", Hook: otelringkv.Hook(opts...)})
}

// newTrace begins a trace, as a service does for each of its requests.
func (s *scene) newTrace() (context.Context, trace.SpanContext) {
	ctx, span := s.tracers.Tracer("service").Start(s.t.Context(), "request")
	return ctx, span.SpanContext()
}

// batched returns how many operations have reached the nodes in batches.
func (s *scene) batched() (n int) {
	for _, srv := range s.servers {
		r, w := httptest.NewRequest(http.MethodGet, api.PathMetrics, nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+s.secrets[0].Operator())
		srv.ServeHTTP(w, r)
		_, rest, _ := strings.Cut(w.Body.String(), "\nringkv_batch_operations_total ")
		var count int
		_, err := fmt.Sscan(rest, &count)
		s.must(err)
		n += count
	}
	return n
}

// lock prepares a transaction on key without a coordinator, and aborts it after a second unless a recovery has decided it.
func (s *scene) lock(key string, seq uint64) {
	n := s.nodes[0]
	p := n.Ring().Partition([]byte(key))
	abort := command.Txn{ID: command.TxnID{Node: n.ID(), Incarnation: 1 << 20, Seq: seq}, Attempt: 1, Primary: p}
	prepare := abort
	prepare.Prepare = &command.Prepare{
		Protocol: command.Auto, Participants: []ring.PartitionID{p}, Partitions: 4,
		Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte(key)}},
	}
	res, err := n.Node.Txns().Transact(s.t.Context(), p, command.TxnCommand(command.KindPrepare, &prepare))
	if err != nil || res.Txn == nil || res.Txn.Kind != command.ReplyYes {
		s.t.Fatalf("prepare: %+v, %v", res.Txn, err)
	}
	time.AfterFunc(time.Second, func() { _, _ = n.Node.Txns().Transact(s.t.Context(), p, command.TxnCommand(command.KindAbort, &abort)) })
}
