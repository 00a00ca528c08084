//go:build unix

package wholetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/raftlog"
)

const (
	minFreeBytes = 1 << 30
	requestGrace = 12 * time.Second // as in "ringkv serve"
)

// process is one run of a node, put together as "ringkv serve" does it.
type process struct {
	ip     netip.Addr
	host   *memnet.Host
	disk   *testDisk
	node   atomic.Pointer[cluster.Node] // nil until it has started
	killed atomic.Bool
	trace  *trace
	stop   context.CancelFunc // as SIGTERM
	ended  chan struct{}
	err    error // why it ended; valid once ended is closed
}

func (w *world) startProcess(n *node) *process {
	p := &process{ip: n.ip, host: w.net.Host(n.ip), disk: n.disk, trace: w.trace, ended: make(chan struct{})}
	var abandoned io.Closer
	log := w.Logger(n.name, &p.killed)
	var logFS raftlog.FS = p.disk
	if w.logInFiles {
		logFS = raftlog.OS()
	}
	cfg := cluster.Config{
		Name: n.name, DataDir: p.disk.dir, Zone: n.zone, Weight: w.shape.weights[n.name], Join: n.join, Expect: n.expect,
		HTTP: n.http(), Peer: n.addr("7947"), Gossip: n.gossip(),
		Partitions: w.shape.partitions, Replicas: w.shape.replicas,
		DeadAfter: w.shape.deadAfter, ScrubInterval: w.shape.scrubInterval,
		MinFreeBytes: minFreeBytes, RaftLogBytes: cmp.Or(w.shape.raftLogBytes, cluster.MinRaftLogBytes),
		MemoryBytes: w.shape.memory, CopyBytesPerSecond: w.shape.copyRate, Logger: log, Version: n.version,
		Network: p.host, LogFS: logFS,
		FreeBytes:      func(string) (int64, error) { return p.disk.free.Load(), nil },
		FoundingLevel:  w.foundingLevel,
		NoArbiter:      w.noArbiter,
		Abandon:        func(c io.Closer) { abandoned = c },
		Cores:          w.shape.cores,
		ChangeLogBytes: w.shape.changeLogBytes,
		Thresholds:     w.shape.thresholds,
		OnEngine:       func(e badgerdb.Event) { w.add(engineCount(e), 1) },
		OnMergeSlice:   func() { time.Sleep(time.Duration(p.disk.mergeSlice.Load())) },
	}
	serverCfg := server.Config{Logger: log}
	if w.shape.tls {
		keys := secret.NewKeys([]secret.Secret{w.secret}, []string{n.ip.String()}, time.Now)
		cfg.PeerTLS, cfg.GossipKeys = keys.Peers, [][]byte{w.secret.GossipKey()}
		serverCfg.TLS, serverCfg.Authenticate, serverCfg.ShouldEnd = keys.HTTPS(), keys.IsOperator, keys.ShouldEnd
	}
	ctx, stop := context.WithCancel(w.t.Context())
	p.stop = stop
	w.processes.Go(func() {
		defer close(p.ended)
		p.err = p.serve(ctx, cfg, serverCfg)
		w.checkMemory(n.name, p)
		p.host.Kill()
		if abandoned != nil {
			_ = abandoned.Close()
		}
	})
	return p
}

// serve runs the node until ctx ends or the node stops by itself.
func (p *process) serve(ctx context.Context, cfg cluster.Config, serverCfg server.Config) error {
	ln, err := p.host.Listen(cfg.HTTP)
	if err != nil {
		return err
	}
	defer ln.Close()
	redis, err := p.host.Listen(strings.Replace(cfg.HTTP, "8080", redisPort, 1))
	if err != nil {
		return err
	}
	defer redis.Close()
	n, err := wholenode.Start(cfg)
	if err != nil {
		return err
	}
	p.node.Store(n.Node)
	return errors.Join(p.serveClients(ctx, ln, redis, n, serverCfg), n.Close())
}

// checkMemory fails the test if a node that has stopped has not got all its memory and all shares of admission back.
func (w *world) checkMemory(name string, p *process) {
	if n := p.node.Load(); n != nil {
		for pool, memory := range n.Memory().Pools() {
			if memory.Used() != 0 {
				w.t.Errorf("%s has stopped with %d bytes taken from its pool %s", name, memory.Used(), pool)
			}
		}
		if held, waiting := admissionMetric(n, "running"), admissionMetric(n, "waiting"); held+waiting != 0 {
			w.t.Errorf("%s has stopped with shares of %v units, and %v requests that wait for admission", name, held, waiting)
		}
		w.add(countRefused, int(admissionMetric(n, "refusals_total")))
		w.add(countQueued, int(admissionMetric(n, "waits_total")))
	}
}

// scraper is the credential with which a process reads its own metrics.
const scraper = "scraper"

// countBatches adds the operations that s has got in batches to the counts of the run.
func (p *process) countBatches(s *server.Server) {
	r, w := httptest.NewRequest(http.MethodGet, "https://localhost/metrics", nil), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+scraper)
	s.ServeHTTP(w, r)
	const metric = "ringkv_batch_operations_total"
	var n int
	_, rest, _ := strings.Cut(w.Body.String(), "\n"+metric+" ")
	if _, err := fmt.Sscan(rest, &n); err != nil {
		p.trace.fail("the metrics have no %s: status %d: %v", metric, w.Code, err)
	}
	p.trace.add(countBatched, n)
}

func (p *process) serveClients(ctx context.Context, ln, redis net.Listener, n *wholenode.Node, cfg server.Config) error {
	if isOperator := cfg.Authenticate; isOperator != nil {
		cfg.Authenticate = func(credential string) bool { return credential == scraper || isOperator(credential) }
	}
	s, err := n.NewServer(cfg, server.WithRedis(server.RedisConfig{}))
	if err != nil {
		return err
	}
	served := make(chan error, 2)
	go func() { served <- s.Serve(ln) }()
	go func() { served <- s.ServeRedis(redis) }()
	select {
	case <-ctx.Done():
	case <-n.Done():
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestGrace)
	defer cancel()
	_ = s.Shutdown(grace) // an error says that requests were cut off, which their clients see
	p.countBatches(s)
	return errors.Join(n.Err(), <-served, <-served)
}

func (p *process) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// isMember reports whether the process has, or had, the identity of a member.
func (p *process) isMember() bool {
	n := p.node.Load()
	return n != nil && n.ID() != 0
}

func (p *process) runsAsMember() bool { return p.isMember() && !p.killed.Load() && !p.hasEnded() }

// partOf returns a field of a process's node. Every method of cluster.Node is promised for ever, so tests get none of their own.
func partOf[T any](p *process, field string) *T {
	return (*T)(reflect.ValueOf(p.node.Load()).Elem().FieldByName(field).UnsafePointer())
}
