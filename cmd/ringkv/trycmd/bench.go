package trycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/bench"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// benchFlags are the flags of bench.
type benchFlags struct {
	cfg      bench.Config
	protocol string
	once     bool

	local   bool
	secured bool
	rounds  int // of the comparison with a plain cluster; 0 for none
	dir     string
	idle    time.Duration
	copying int64 // bytes per second at which the nodes receive replicas; 0 for the default of serve
}

const benchLong = `Send requests to a cluster from this machine, and measure throughput and
latency. Each client sends its next request when it has the response to the last
one. Every operation is an HTTP request of its own, unless --merge is given.

Workloads:
  put      overwrite random keys
  get      read random keys
  mix      half get, half put
  txn1     move 1 between two numbers in the same partition: a transaction with
           two bounded adds
  txn-add  the same between two partitions
  txn2     read two keys in different partitions, and write both in a
           transaction if they are unchanged; otherwise retry
  order    take 1 from a stock key, and write a new key in another partition;
           with --hot 1, all clients take from the same stock
  expire   mix, first as a baseline, and then while --expiring other keys expire
  backup   back up --keys keys, alone and during mix; the baseline is mix alone
  rebalance
           with --local: add a node to --keys keys during mix; the baseline is
           mix alone
  import   import --keys keys, alone and during mix; the baseline is mix alone
  lock     acquire a lock and release it; with --hot 1, all clients use the same
           lock, and the hand-over is measured

Several workloads run one after another and are compared. For example, "ringkv
bench put txn1 txn-add --clients 1" shows how much longer a transaction takes
than a put. With --hot 2, all clients use the same two keys.

The results cover the measured time after the warm-up. Failed requests are
counted by kind of error, and not as operations. With --server-pids, the result
includes the servers' memory, and their CPU time per operation (Linux and
macOS). The keys that a workload writes stay in the cluster.

To find a slow growth of memory, use --every. It prints the servers' memory at
that interval, even during --idle. --rate limits the load.

--local starts a cluster of three nodes on this machine, runs the workloads
(default: put, get and mix), and then measures the idle nodes. With --secured,
the nodes have a secret, so that all connections use TLS. With --rounds too, a
second cluster without a secret runs beside it, and each workload is measured on
both in turn. This shows what TLS costs.`

func (a *app) benchCommand() *cobra.Command {
	var f benchFlags
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "bench [WORKLOAD…]",
		Short: "Measure throughput and latency",
		Long:  benchLong,
		Example: cli.Examples("ringkv bench --local", "ringkv bench put --clients 64 --value-size 256 --duration 30s", "ringkv bench get --json",
			"ringkv bench put txn1 txn2 txn-add --clients 1", "ringkv bench txn-add --hot 2",
			"ringkv bench txn-add --local --count 1000000 --idle 16m --every 1m",
			"ringkv bench get put --local --secured --rounds 5 --duration 5s"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.finish(args, a.Nodes); err != nil {
				return cli.UsageError(cmd, err)
			}
			if f.local {
				return a.benchLocal(cmd.Context(), &f)
			}
			f.cfg.Nodes = a.Addrs()
			var err error
			if f.cfg.TLS, f.cfg.Token, err = a.Credentials(); err != nil {
				return err
			}
			f.cfg.TokenFile, f.cfg.CAFile, f.cfg.SecretFile = a.TokenPath(), a.OrEnv(a.CA, "ca"), a.SecretPath()
			return a.bench(cmd.Context(), &f)
		},
	})
	fs := cmd.Flags()
	fs.StringSliceVar(&f.cfg.Workloads, "workload", nil, "workloads, if not given as arguments (default put; with --local put, get and mix)")
	fs.IntVar(&f.cfg.Clients, "clients", 64, "number of clients, each with one request in flight")
	fs.IntVar(&f.cfg.ValueBytes, "value-size", 256, "size of each value in bytes")
	fs.IntVar(&f.cfg.Keys, "keys", 100_000, "number of keys")
	fs.IntVar(&f.cfg.Hot, "hot", 0, "number of contended keys, which all clients use; overrides --keys")
	fs.IntVar(&f.cfg.Expiring, "expiring", 1_000_000, "for the workload expire: number of keys that expire during --duration")
	fs.StringVar(&f.protocol, "protocol", "", "commit protocol of transactions: auto, 2pc or 3pc (default auto)")
	fs.BoolVar(&f.once, "exactly-once", false, "send each transaction with an idempotency key")
	fs.DurationVar(&f.cfg.Duration, "duration", 10*time.Second, "measured time")
	fs.Int64Var(&f.cfg.Count, "count", 0, "number of measured requests; overrides --duration")
	fs.IntVar(&f.cfg.Rate, "rate", 0, "maximum operations per second (default: no limit)")
	fs.DurationVar(&f.cfg.SampleEvery, "every", 0, "print the servers' memory at this interval, and with --local their disk space")
	fs.DurationVar(&f.cfg.Warmup, "warmup", 2*time.Second, "warm-up before measuring")
	fs.IntSliceVar(&f.cfg.PIDs, "server-pids", nil, "process ids of the nodes, to measure their CPU time and memory")
	fs.BoolVar(&f.cfg.Merge, "merge", false, "let concurrent operations share requests, as the Go SDK does by default")
	fs.BoolVar(&f.cfg.AnyNode, "any-node", false, "spread requests over the given nodes instead of sending them to the leaders")
	fs.BoolVar(&f.cfg.NetHTTP, "net-http", false, "use Go's net/http instead of the client's own transport")
	fs.BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	fs.BoolVar(&f.local, "local", false, "start three nodes on this machine and measure them")
	fs.BoolVar(&f.secured, "secured", false, "with --local: secure the nodes with a secret, so that all connections use TLS")
	fs.IntVar(&f.rounds, "rounds", 0, "with --secured: number of rounds to compare with a cluster without TLS (default: do not compare)")
	fs.Int64Var(&f.copying, "copy-bytes-per-second", 0, "with --local: rate limit for receiving raft snapshots (default: that of serve)")
	fs.StringVar(&f.dir, "dir", "", "with --local: empty data directory, which is kept (default: a temporary directory)")
	cli.FileFlags(cmd, "dir")
	fs.DurationVar(&f.idle, "idle", 5*time.Second, "with --local: how long to measure the idle nodes")
	return cmd
}

// finish takes the positional arguments and validates the flags.
func (f *benchFlags) finish(args, nodes []string) (err error) {
	switch {
	case len(args) > 0 && len(f.cfg.Workloads) > 0:
		return errors.New("give the workloads either as arguments or with --workload")
	case len(args) > 0:
		f.cfg.Workloads = args
	case len(f.cfg.Workloads) == 0 && f.local:
		f.cfg.Workloads = []string{"put", "get", "mix"}
	case len(f.cfg.Workloads) == 0:
		f.cfg.Workloads = []string{"put"}
	}
	if f.local && (len(nodes) > 0 || len(f.cfg.PIDs) > 0) {
		return errors.New("--local excludes --node and --server-pids")
	}
	switch {
	case f.secured && !f.local:
		return errors.New("--secured needs --local; for another cluster, use --secret-file, or --token-file and --ca")
	case f.copying != 0 && !f.local:
		return errors.New("--copy-bytes-per-second needs --local")
	case !f.local && slices.Contains(f.cfg.Workloads, "rebalance"):
		return errors.New("the workload rebalance needs --local: it adds a node")
	case f.rounds > 0 && slices.Contains(f.cfg.Workloads, "rebalance"):
		return errors.New("--rounds excludes the workload rebalance, which adds a node once")
	case f.rounds != 0 && !f.secured:
		return errors.New("--rounds needs --local --secured")
	case f.rounds < 0 || f.rounds > maxRounds:
		return fmt.Errorf("--rounds %d: want 0 to %d", f.rounds, maxRounds)
	case f.rounds > 0 && f.cfg.SampleEvery > 0:
		return errors.New("--rounds excludes --every")
	case f.rounds > 0 && slices.Contains(f.cfg.Workloads, "expire"):
		return errors.New("--rounds excludes the workload expire, whose keys expire only once")
	}
	if f.cfg.TxnOptions, err = cli.ProtocolOption(f.protocol); err != nil {
		return err
	}
	if f.once {
		f.cfg.TxnOptions = append(f.cfg.TxnOptions, client.ExactlyOnce())
	}
	return f.cfg.Validate()
}

// bench runs the workloads against the cluster of f.cfg.Nodes.
func (a *app) bench(ctx context.Context, f *benchFlags) (err error) {
	if f.cfg.Partitions, err = a.benchPartitions(ctx, &f.cfg); err != nil {
		return err
	}
	f.cfg.Progress = output.Progress(a.Stderr)
	if !a.AsJSON {
		f.cfg.Out = a.Stdout
	}
	report, err := bench.Run(ctx, f.cfg)
	switch {
	case err != nil || !a.AsJSON:
		return err
	case len(report.Workloads) == 1 && len(report.Samples) == 0 && !f.local:
		return a.PrintJSON(report.Workloads[0])
	default:
		return a.PrintJSON(report)
	}
}

// benchPartitions returns the number of partitions of the cluster of cfg.Nodes.
func (a *app) benchPartitions(ctx context.Context, cfg *bench.Config) (int, error) {
	c, err := client.New(client.Config{Nodes: cfg.Nodes, Direct: true, MaxAttempts: cli.Attempts, TLS: cfg.TLS, Token: cfg.Token})
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }()
	return a.countPartitions(ctx, c, cfg.Nodes)
}

// countPartitions returns the number of partitions of a cluster. If no node responds, the error says what to do.
func (a *app) countPartitions(ctx context.Context, c *client.Client, nodes []string) (int, error) {
	cluster, err := c.Cluster(ctx)
	return cluster.Partitions, a.Explain(err, nodes)
}
