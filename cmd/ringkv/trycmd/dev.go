package trycmd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
)

// devFlags are the flags of dev.
type devFlags struct {
	nodes                          int
	partitions                     int
	partitionsGiven                bool // otherwise a kept cluster with another number would warn
	dir                            string
	secure                         bool
	restart                        bool
	migrate                        bool
	httpPort, peerPort, gossipPort int
	redisPort                      int
	readyWithin                    time.Duration
	logLevel                       string
}

// maxDevNodes is low enough that the default ports for HTTP, peers and gossip do not overlap.
const maxDevNodes = 99

func (a *app) devCommand() *cobra.Command {
	var f devFlags
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a whole cluster on this machine, to try it",
		Long: `Run a cluster on this machine until Ctrl-C stops it. Each node is a separate
process on a loopback address.

To see how the cluster handles a failure, kill a node with kill -9 PID. The
others continue, and dev restarts the node.

The data is in a temporary directory, which is deleted at the end. With --dir,
the data is kept and can be used again.

dev shows the warnings and errors of the nodes. --log-level info shows more of
their logs.

With --secure, the cluster uses TLS and requires credentials, as it should on a
network. Both are derived from a new secret. dev prints commands that use them.`,
		Example: cli.Examples("ringkv dev", "ringkv dev --secure", "ringkv dev --nodes 5 --dir ./dev-data"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.partitionsGiven = cmd.Flags().Changed("partitions")
			if err := f.check(); err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.dev(cmd.Context(), &f)
		},
	}
	cmd.Flags().IntVar(&f.nodes, "nodes", 3, "number of nodes")
	cmd.Flags().IntVar(&f.partitions, "partitions", 64, "number of partitions of a new cluster, a power of two up to 4096")
	cmd.Flags().StringVar(&f.dir, "dir", "", "data directory, which is kept (default: a temporary directory)")
	cli.FileFlags(cmd, "dir")
	cmd.Flags().BoolVar(&f.secure, "secure", false, "create a secret, and run the nodes with --secret-file")
	cmd.Flags().BoolVar(&f.restart, "restart", true, "restart nodes that exit")
	cmd.Flags().BoolVar(&f.migrate, "migrate", false, "run the nodes with --migrate, which converts the --dir of an old release")
	cmd.Flags().IntVar(&f.httpPort, "http-port", 8081, "HTTP port of the first node; the others use the next ports")
	cmd.Flags().IntVar(&f.peerPort, "peer-port", 7101, "peer port of the first node")
	cmd.Flags().IntVar(&f.gossipPort, "gossip-port", 7201, "gossip port of the first node")
	cmd.Flags().IntVar(&f.redisPort, "redis-port", 6381, "Redis port of the first node; 0: none")
	cmd.Flags().DurationVar(&f.readyWithin, "ready-within", time.Minute, "time limit for the nodes to become ready")
	cmd.Flags().StringVar(&f.logLevel, "log-level", "warn", "log level of the nodes: debug, info, warn or error")
	return cmd
}

func (f *devFlags) check() error {
	if f.nodes < 1 || f.nodes > maxDevNodes {
		return fmt.Errorf("--nodes %d: want 1 to %d", f.nodes, maxDevNodes)
	}
	if err := serve.CheckPartitions(f.partitions); err != nil {
		return err
	}
	ports := map[string]int{"--http-port": f.httpPort, "--peer-port": f.peerPort, "--gossip-port": f.gossipPort}
	if f.redisPort != 0 {
		ports["--redis-port"] = f.redisPort
	}
	for flag, port := range ports {
		if most := math.MaxUint16 + 1 - f.nodes; port < 1 || port > most {
			return fmt.Errorf("%s %d: want 1 to %d, because each further node uses the next port", flag, port, most)
		}
	}
	return serve.CheckLogLevel(f.logLevel)
}

// localCluster returns a cluster of these nodes, whose output goes to out. tlsConfig is nil unless they have a secret.
func (a *app) localCluster(nodes []localcluster.Node, tlsConfig *tls.Config, out io.Writer, restart bool) *localcluster.Cluster {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = n.Name
	}
	console := output.NewConsole(out, a.UseColour(out), names...)
	return localcluster.New(localcluster.Config{
		Nodes: nodes, Console: console, Env: cli.WithoutSettings(a.Env), TLS: tlsConfig, Restart: restart,
		StopTimeout: serve.StopGrace + 5*time.Second, LeftCode: cli.ExitLeft,
	})
}

// dev runs a cluster until ctx ends.
func (a *app) dev(ctx context.Context, f *devFlags) (err error) {
	if err := serve.CheckPlatform(); err != nil {
		return err
	}
	dir, cleanup, err := dataDir(f.dir, "ringkv-dev-")
	if err != nil {
		return err
	}
	defer cleanup()
	nodes := localcluster.Layout(f.nodes, dir, f.httpPort, f.peerPort, f.gossipPort)
	for i := range nodes {
		nodes[i].Flags = []string{"--log-level", f.logLevel}
		if f.partitionsGiven {
			nodes[i].Flags = append(nodes[i].Flags, "--partitions", strconv.Itoa(f.partitions))
		}
		if f.migrate {
			nodes[i].Flags = append(nodes[i].Flags, "--migrate")
		}
	}
	if err := localcluster.CheckPorts(ctx, nodes); err != nil {
		return err
	}
	var access devAccess
	if f.secure {
		if access, err = secureDev(ctx, dir, nodes); err != nil {
			return err
		}
	}
	redis, taken := openRedisPorts(ctx, nodes, f.redisPort)
	cluster := a.localCluster(nodes, access.tls, a.Stdout, f.restart)
	if taken != nil {
		cluster.Print("ringkv: warning: " + taken.Error() + "\n")
	}
	defer cluster.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	readyCtx, cancelReady := context.WithTimeout(ctx, f.readyWithin)
	defer cancelReady()
	if err := cluster.Start(ctx, readyCtx); err != nil {
		if cli.Interrupted(ctx, ctx.Err()) {
			return nil
		}
		return err
	}
	cluster.Print(welcome(nodes, cluster.PIDs(), redis, access, dir, f.dir != ""))
	return untilStopped(ctx, cluster, f.nodes, f.restart)
}

// runningCluster is what untilStopped uses of a *localcluster.Cluster.
type runningCluster interface {
	Ended() <-chan error
	Print(text string)
}

// untilStopped waits until ctx ends or, without restarts, all nodes have ended.
func untilStopped(ctx context.Context, cluster runningCluster, nodes int, restart bool) error {
	ended := cluster.Ended()
	if restart {
		ended = nil // only nodes that left the cluster are not restarted, and the cluster has already printed that
	}
	for alive := nodes; alive > 0; alive-- {
		select {
		case <-ctx.Done():
			cluster.Print("\nstopping all nodes\n")
			return nil
		case err := <-ended:
			cluster.Print("ringkv: " + err.Error() + "\n")
		}
	}
	return errors.New("all nodes have ended")
}

// dataDir creates dir, or a temporary directory if dir is empty. cleanup deletes the temporary directory.
func dataDir(dir, pattern string) (path string, cleanup func(), err error) {
	if dir != "" {
		return dir, func() {}, os.MkdirAll(dir, 0o700)
	}
	dir, err = os.MkdirTemp("", pattern)
	return dir, func() { _ = os.RemoveAll(dir) }, err
}
