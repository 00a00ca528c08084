package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cmd/ringkv/cgroup"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/routine"
)

// StopGrace is how long a stopping node may take to transfer its leaderships and to finish requests.
const StopGrace = 20 * time.Second

// Node is a running node with its HTTP server.
type Node interface {
	// Done is closed when the node has stopped because of a fault.
	Done() <-chan struct{}
	// Err returns the reason after Done is closed.
	Err() error
	// Stop waits for running requests until ctx ends, and then stops the node completely.
	Stop(ctx context.Context) error
}

// StartFunc starts a node, and returns when the node responds on its HTTP address. ctx limits only the start.
type StartFunc func(ctx context.Context, cfg Config, log *slog.Logger) (Node, error)

func (a *app) serveCommand() *cobra.Command {
	var (
		cfg  Config
		file string
	)
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a node",
		Long: `Run a node until SIGINT or SIGTERM. A second signal stops it immediately.

A node with an empty data directory needs a cluster:
  - Without --join, it forms a new cluster by itself.
  - With --join, it joins the cluster of the given nodes.
  - With --expect 3 and the same --join on three nodes, they form a new cluster
    together, or join an existing one.
When it starts again, it uses the cluster and the name in its data directory.

You can also set each flag as an environment variable, for example --data-dir as
RINGKV_DATA_DIR, or in a YAML file, for example as "data-dir: …". Separate the
values of a list with commas. --config or RINGKV_CONFIG names the file. Flags
override variables, and variables override the file.`,
		Example: cli.Examples(
			"ringkv serve --name n1 --data-dir /var/lib/ringkv",
			"ringkv serve --name n2 --http 127.0.0.1:8082 --peer 127.0.0.1:7957 --gossip 127.0.0.1:7956 "+
				"--data-dir n2 --join 127.0.0.1:7946",
			"ringkv serve --name db1 --insecure --http db1:8080 --peer db1:7947 --gossip db1:7946 "+
				"--expect 3 --join db1:7946,db2:7946,db3:7946"),
		Args: cli.UsageArgs(cobra.NoArgs),
		// This replaces the root's warning of unknown variables, which comes before the format of the log is known.
		PersistentPreRun: func(*cobra.Command, []string) {},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := CheckPlatform(); err != nil {
				return err
			}
			err := fillFlags(cmd.Flags(), file, a.Env)
			a.beginServeLog(&cfg)
			if err != nil {
				return cli.UsageError(cmd, nameUser(err))
			}
			if !cmd.Flags().Changed("name") { // a container has another host name each time it is created
				cfg.Name = cmp.Or(datadir.StoredName(cfg.DataDir), cfg.Name)
			}
			if !cmd.Flags().Changed("secret-file") {
				cfg.SecretFile = a.secretFromUnit()
			}
			if err := cfg.validate(); err != nil {
				return cli.UsageError(cmd, err)
			}
			cfg.Settings = settingsOf(cmd.Flags())
			cfg.DefaultPartitions, cfg.DefaultReplicas = !cmd.Flags().Changed("partitions"), !cmd.Flags().Changed("replicas")
			if !cmd.Flags().Changed("idle-timeout") {
				cfg.IdleTimeout = 0 // each port has its own default
			}
			return withExitCode(nameUser(a.serve(cmd.Context(), cfg)))
		},
	}
	cfg.Flags(cmd.Flags())
	parseAsTyped(cmd.Flags())
	cmd.Flags().StringVar(&file, configFlag, "", "YAML file with these settings (env RINGKV_CONFIG)")
	cli.FileFlags(cmd, configFlag, "data-dir", "tls-cert", "tls-key", "audit-log")
	return cmd
}

// nameUser adds the user of this process to an error about the permissions of a file. In a container that user is not obvious.
func nameUser(err error) error {
	if !errors.Is(err, fs.ErrPermission) || errors.As(err, new(*net.OpError)) {
		return err
	}
	user, group := os.Geteuid(), os.Getegid()
	return fmt.Errorf("%w; this node runs as user id %d: give that user access, for example with chown -R %d:%d on the file or the "+
		"data directory (for a container, on the host)", err, user, user, group)
}

// withExitCode adds its own exit code to an error after which the node must not be started again.
func withExitCode(err error) error {
	switch {
	case hasLeft(err):
		return &cli.CodedError{Code: cli.ExitLeft, Err: err}
	case hasDiverged(err):
		return &cli.CodedError{Code: cli.ExitDiverged, Err: err}
	case needsMigration(err):
		return &cli.CodedError{Code: cli.ExitUsage, Err: err}
	}
	return err
}

// serve runs a node until ctx ends or the node fails.
func (a *app) serve(ctx context.Context, cfg Config) error {
	tail, log := newLogTail(cfg.logger(a.Stderr), logLevels[strings.ToLower(cfg.LogLevel)])
	cfg.Build = a.build
	cfg.Tail = tail
	cfg.Stderr = a.Stderr
	if a.LogQueue != nil {
		a.LogQueue.SetReport(cfg.droppedLines)
		cfg.LogDropped = a.LogQueue.Dropped
	}
	cfg.settleMemory(os.DirFS("/"), log)
	defer cgroup.LimitHeap(cfg.MemoryBytes, a.Env)()
	n, err := a.start(ctx, cfg, log)
	if err != nil {
		if cli.Interrupted(ctx, err) {
			return nil
		}
		return fmt.Errorf("serve: %w", err)
	}
	if !gcPercentIsSet(a.Env) {
		defer routine.Start(ctx, func(ctx context.Context) { tuneGC(ctx, cfg.MemoryBytes) })()
	}
	log.Info("node is up", "name", cfg.Name, "http", cfg.HTTP, "data_dir", cfg.DataDir, "memory_bytes", cfg.MemoryBytes)
	a.notify(log, "READY=1\nSTATUS="+cfg.Name+" serves "+cfg.HTTP)
	select {
	case <-ctx.Done():
		log.Info("stopping", "name", cfg.Name)
	case <-n.Done():
		err = n.Err()
	}
	a.notify(log, "STOPPING=1\nSTATUS="+cfg.Name+" stops")
	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), StopGrace)
	defer cancel()
	if err := cmp.Or(err, n.Stop(stopCtx)); err != nil {
		return fmt.Errorf("serve: %w", err)
	}
	log.Info("stopped", "name", cfg.Name)
	return nil
}
