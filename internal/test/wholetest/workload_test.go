//go:build unix

package wholetest

import (
	"cmp"
	"context"
	"crypto/tls"
	"math/rand/v2"
	"net"
	"path/filepath"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// workers is the number of clients that send requests. Each has a host of its own.
const workers = workload.DefaultClients

const redisPort = "6379"

func (w *world) startWorkload(parts workload.Parts) *workload.Workload {
	return workload.Start(w.t.Context(), w.workloadConfig(parts))
}

func (w *world) workloadConfig(parts workload.Parts) workload.Config {
	s := w.shape
	cfg := workload.Config{
		Trace: &w.Trace, Seed: s.seed, Parts: parts, Level: cmp.Or(w.foundingLevel, feature.Newest),
		Connect: w.connect, DialRedis: w.redisDialer(), ArchiveDir: w.archiveDir(), ArchiveMaxLag: maxLag, Await: w.await,
		Pause: s.pause, Latency: s.latency, Fsync: s.fsync, LargestValue: s.largestValue,
		MayDropChanges: w.mayDropChanges, KeepsChanges: w.onlyVacuumsDropChanges,
	}
	if s.tls {
		cfg.RedisPassword = cmp.Or(w.loadToken, w.secret.Operator())
	}
	return cfg
}

func (w *world) archiveDir() string { return filepath.Join(w.scratch, "archive") }

func (w *world) connect(id int, direct bool, rng *rand.Rand) *client.Client {
	cfg := client.Config{Direct: direct, Token: w.loadToken}
	for _, i := range rng.Perm(w.maxNodes()) {
		if i < w.shape.nodes {
			cfg.Nodes = append(cfg.Nodes, nodeIP(i+1).String()+":8080")
		}
	}
	// A client that only watches learns of no new nodes while its stream lasts, and all that it knows may be lost meanwhile.
	for i := w.shape.nodes; id > workers && i < w.maxNodes(); i++ {
		cfg.Nodes = append(cfg.Nodes, nodeIP(i+1).String()+":8080")
	}
	return w.newClient(w.net.Host(clientIP(id)), cfg)
}

// redisDialer connects to one of the first nodes, or to the first that joins.
func (w *world) redisDialer() func(context.Context, *rand.Rand) (net.Conn, error) {
	host, s := w.net.Host(clientIP(1)), w.shape
	return func(ctx context.Context, rng *rand.Rand) (net.Conn, error) {
		conn, err := host.Dial(ctx, net.JoinHostPort(nodeIP(1+rng.IntN(s.nodes+1)).String(), redisPort))
		if err == nil && s.tls {
			conn = tls.Client(conn, secret.ClientTLS([]secret.Secret{w.secret}))
		}
		return conn, err
	}
}

// readEverything reads all data once more. That must succeed if the cluster is whole.
func (w *world) readEverything(whole bool) {
	var admins []*client.Client
	for _, n := range w.sample(w.filter((*node).running)) {
		admins = append(admins, n.admin)
	}
	w.load.ReadAll(whole, admins...)
}
