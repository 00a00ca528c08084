package trycmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/demo"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// demoFlags are the flags of the demos.
type demoFlags struct {
	cfg      demo.Config
	protocol string
}

const demoLong = `Run the transactions of an example business on a cluster, and then check the
data.

Several clients run transactions on the same keys. Afterwards a read-only
transaction reads all keys, and the demo checks that the data is consistent: no
money appeared or disappeared, nothing was sold twice, and every transaction was
applied exactly once. If a check fails, the exit code is 1.

You can kill nodes during the run, as long as a majority of them stays up. If a
response is lost, the client retries the transaction. It is still applied only
once, because it has an idempotency key or fails if its order exists. The demo
counts transactions that failed or whose outcome is unknown, and the checks
allow for them.

All keys begin with demo/ and a random name. They are deleted at the end.`

func (a *app) demoCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "demo",
		Short:   "Run example transactions and check their results",
		Long:    demoLong,
		Example: cli.Examples("ringkv demo bank", "ringkv demo shop --clients 64", "ringkv demo delivery --count 5000 --keep --json"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(
		a.businessCommand("bank", "Transfer money between accounts", "number of accounts; fewer cause more conflicts",
			`Transfer money between accounts. Half of the transfers are two bounded adds; the
others read both balances, and write them if they are unchanged. From time to
time a client adds up all accounts while transfers continue.

Checks: the sum of all accounts never changes, no balance is below 0, and each
transfer was applied exactly once.`),
		a.businessCommand("shop", "Sell one article to many buyers at once: a flash sale", "stock of the article, in thousands of pieces",
			`Sell one article to many buyers at once. One transaction takes a piece from the
stock and writes the buyer's order, so all transactions change the same key. A
bound keeps the stock from going below 0. The sale ends early when the article
is sold out.

Checks: no more was sold than there was, every confirmed order exists, and each
took exactly one piece.`),
		a.businessCommand("delivery", "Move parcels between hubs", "number of parcels; fewer cause more conflicts",
			`Move parcels between hubs. One transaction changes the parcel's record, the
shelves of both hubs and their counts, and appends the move to the parcel's
history, a journal that keeps the last 100 moves. Clients often choose the same
parcel, so many transactions conflict and are retried.

Checks: each parcel is on exactly one shelf, the one that its record names; the
counts and the histories are correct; and each move was applied exactly once.`),
	)
	return cmd
}

func (a *app) businessCommand(name, short, size, long string) *cobra.Command {
	f := demoFlags{cfg: demo.Config{Business: name}}
	cmd := a.StreamCommand(&cobra.Command{
		Use:     name,
		Short:   short,
		Long:    long,
		Example: cli.Examples("ringkv demo "+name, "ringkv demo "+name+" --node 10.0.0.7:8080 --clients 32 --duration 1m"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			opts, err := cli.ProtocolOption(f.protocol)
			if err == nil {
				err = f.check(cmd)
			}
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			f.cfg.Options = opts
			return a.demo(cmd.Context(), &f)
		},
	})
	fs := cmd.Flags()
	fs.IntVar(&f.cfg.Clients, "clients", 8, "number of clients")
	fs.DurationVar(&f.cfg.Duration, "duration", 10*time.Second, "how long the clients run transactions")
	fs.Int64Var(&f.cfg.Count, "count", 0, "total number of transactions; overrides --duration")
	fs.IntVar(&f.cfg.Size, "size", 20, size)
	fs.StringVar(&f.protocol, "protocol", "", "commit protocol: auto, 2pc or 3pc (default auto)")
	fs.BoolVar(&f.cfg.Keep, "keep", false, "keep the keys at the end")
	fs.BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	return cmd
}

// check validates the flags: package demo replaces zeros with its defaults.
func (f *demoFlags) check(cmd *cobra.Command) error {
	counted := cmd.Flags().Changed("count")
	switch {
	case min(f.cfg.Clients, f.cfg.Size) <= 0, f.cfg.Duration <= 0, counted && f.cfg.Count <= 0:
		return errors.New("--clients, --size, --duration and --count: must be more than 0")
	case counted && cmd.Flags().Changed("duration"):
		return errors.New("--count and --duration exclude each other")
	}
	return nil
}

func (a *app) demo(ctx context.Context, f *demoFlags) error {
	direct, err := a.DirectClient()
	if err != nil {
		return err
	}
	defer func() { _ = direct.Close() }()
	if _, err := a.countPartitions(ctx, direct, a.Addrs()); err != nil {
		return err
	}
	c, err := a.NewClient(client.Config{Nodes: a.Addrs(), OnOutage: a.WarnOfOutage(a.Addrs())})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	show := output.Progress(a.Stderr)
	f.cfg.Progress = func(part float64, now demo.Tally) { show(demoLine(f.cfg.Business, part, now)) }
	report, err := demo.Run(ctx, c, f.cfg)
	show("")
	if report != nil {
		if err := a.printDemo(report, f); err != nil {
			return err
		}
	}
	return err
}

// demoLine returns the progress line of a demo. It shows failures only if there are some; the bar fills the rest of the line.
func demoLine(name string, part float64, now demo.Tally) string {
	const longest, shortest = 24, 5
	numbers := fmt.Sprintf("%3.0f %%  %d committed  %d refused  %d conflicts", 100*part, now.Committed, now.Refused, now.Conflicts)
	if now.Unknown > 0 {
		numbers += fmt.Sprintf("  %d unknown", now.Unknown)
	}
	if now.Failed > 0 {
		numbers += fmt.Sprintf("  %d failed", now.Failed)
	}
	width := min(longest, output.Width-1-len(name)-len(" [] ")-len(numbers))
	if width < shortest {
		line := name + " " + numbers
		return line[:min(len(line), output.Width-1)]
	}
	done := int(part * float64(width))
	return fmt.Sprintf("%s [%s%s] %s", name, strings.Repeat("#", done), strings.Repeat(".", width-done), numbers)
}

func (a *app) printDemo(r *demo.Report, f *demoFlags) error {
	if a.AsJSON {
		return a.PrintJSON(r)
	}
	what := "transactions"
	if r.Business == "shop" {
		what = "orders"
	}
	_, _ = fmt.Fprintf(a.Stdout, "%s: %d %s committed in %.1f s, %.0f a second, by %d clients\n",
		r.Business, r.Committed, what, r.Seconds, r.PerSecond, r.Clients)
	_, _ = fmt.Fprintf(a.Stdout, "  refused %d, retried after conflicts %d, responses replayed %d\n",
		r.Refused, r.Conflicts, r.Replayed)
	_, _ = fmt.Fprintf(a.Stdout, "  aborted by conflicts %d, failed %d, unknown outcome %d\n", r.GivenUp, r.Failed, r.Unknown)
	_, _ = fmt.Fprintf(a.Stdout, "  latency ms: p50 %.1f, p99 %.1f, max %.1f\n", r.P50Ms, r.P99Ms, r.MaxMs)
	if r.LastError != "" {
		_, _ = fmt.Fprintln(a.Stdout, output.Fold("  last error: "+r.LastError))
	}
	if len(r.Checks) > 0 {
		_, _ = fmt.Fprintln(a.Stdout, output.Fold(fmt.Sprintf("checked %d keys in %s", r.Keys, r.ReadIn)))
	}
	for _, c := range r.Checks {
		verdict := "kept  "
		if !c.Kept {
			verdict = "BROKEN"
		}
		_, _ = fmt.Fprintln(a.Stdout, output.Fold(fmt.Sprintf("  %s  %s: %s", verdict, c.Name, c.Detail)))
	}
	if !f.cfg.Keep {
		return nil
	}
	return a.Printf("the keys are kept: ringkv list %s --values\n", r.Prefix)
}
