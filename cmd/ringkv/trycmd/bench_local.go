package trycmd

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/bench"
	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
	"github.com/ringkv/ringkv/internal/secret"
)

const (
	benchNodes = 3
	// benchStartTimeout is how long the nodes of --local may take until they share all partitions.
	benchStartTimeout = 2 * time.Minute
	// maxRounds is the most rounds of a comparison.
	maxRounds = 1000
)

// benchLocal starts the clusters that f names, runs the workloads against them, and stops them.
func (a *app) benchLocal(ctx context.Context, f *benchFlags) error {
	if err := serve.CheckPlatform(); err != nil {
		return err
	}
	dir, cleanup, err := dataDir(f.dir, "ringkv-bench-")
	if err != nil {
		return err
	}
	defer cleanup()
	if !localcluster.IsEmptyDir(dir) {
		return fmt.Errorf("--dir %s must be empty: the nodes get new ports, so an existing cluster could not start", dir)
	}
	if f.rounds > 0 {
		return a.benchCompared(ctx, f, dir)
	}
	cfg, stop, err := a.startBenchCluster(ctx, f, dir, f.secured)
	defer stop()
	if err != nil {
		return err
	}
	f.cfg, f.cfg.Idle = cfg, f.idle
	return a.bench(ctx, f)
}

// benchCompared measures a secured cluster and a plain one in alternating rounds.
func (a *app) benchCompared(ctx context.Context, f *benchFlags, dir string) error {
	plain, stopPlain, err := a.startBenchCluster(ctx, f, filepath.Join(dir, "plain"), false)
	defer stopPlain()
	if err != nil {
		return err
	}
	secured, stopSecured, err := a.startBenchCluster(ctx, f, filepath.Join(dir, "secured"), true)
	defer stopSecured()
	if err != nil {
		return err
	}
	for _, cfg := range []*bench.Config{&plain, &secured} {
		if cfg.Partitions, err = a.benchPartitions(ctx, cfg); err != nil {
			return err
		}
		cfg.Progress = output.Progress(a.Stderr)
	}
	results, err := bench.Compare(ctx, plain, secured, f.rounds)
	if err != nil {
		return err
	}
	if a.AsJSON {
		return a.PrintJSON(results)
	}
	return bench.PrintCostOfTLS(a.Stdout, results)
}

// startBenchCluster starts three nodes with data directories below dir, and returns cfg for them. They run until stop is called,
// which must also be done after an error.
func (a *app) startBenchCluster(ctx context.Context, f *benchFlags, dir string, secured bool) (cfg bench.Config, stop func(), err error) {
	cfg, stop = f.cfg, func() {}
	all, err := localcluster.LayoutOnFreePorts(ctx, benchNodes+1, dir) // the last one is only started by the workload rebalance
	if err != nil {
		return cfg, stop, err
	}
	flags := []string{"--log-level", "warn"}
	if secured {
		file := filepath.Join(dir, "cluster.secret")
		secrets, err := ownSecrets(file)
		if err != nil {
			return cfg, stop, err
		}
		cfg.TLS, cfg.Token = secret.ClientTLS(secrets), secrets[0].Operator()
		flags = append(flags, "--secret-file", file)
	}
	if f.copying != 0 {
		flags = append(flags, "--copy-bytes-per-second", strconv.FormatInt(f.copying, 10))
	}
	for i := range all {
		all[i].Flags = flags
	}
	nodes, spare := all[:benchNodes], all[benchNodes:]
	for i := range nodes {
		cfg.Nodes, cfg.Dirs = append(cfg.Nodes, nodes[i].HTTP), append(cfg.Dirs, nodes[i].Dir)
	}
	cluster, added := a.localCluster(nodes, cfg.TLS, a.Stderr, false), a.localCluster(spare, cfg.TLS, a.Stderr, false)
	ctx, cancel := context.WithCancel(ctx)
	stop = func() {
		cancel()
		cluster.Wait()
		added.Wait()
	}
	cfg.AddNode = func(readyCtx context.Context) (string, error) { return spare[0].Name, added.Start(ctx, readyCtx) }
	readyCtx, cancelReady := context.WithTimeout(ctx, benchStartTimeout)
	defer cancelReady()
	if err := cluster.Start(ctx, readyCtx); err != nil {
		return cfg, stop, err
	}
	cfg.PIDs = cluster.PIDs()
	return cfg, stop, localcluster.AwaitPlacement(readyCtx, client.Config{Nodes: cfg.Nodes, TLS: cfg.TLS, Token: cfg.Token})
}
