package datacmd

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

const switchoverLong = `Let a standby take over from its source, without losing an acknowledged write.
--from names the source, and --node the standby. The credentials must be valid
at both clusters, so use their shared secret. The source's archiver must run.

The command first rehearses while the source still serves, which takes until the
archiver stores its next restore point. Then it suspends the source, waits until
the standby has all writes, records the standby at the source, and promotes it.
A promotion cannot be undone.

If the command fails or is interrupted before the record, it resumes the source.
It waits at most the archiver's --max-lag for the last writes, and a minute for a
cluster that does not answer. After the record, the source stays suspended, and
accepts no other standby. You can run the command again after any failure, even
if it was killed.

` + targetHelp

func (a *app) switchoverCommand() *cobra.Command {
	var (
		f           archiveFlags
		from        cli.NodeList
		dryRun      bool
		requestedAt string
	)
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "switchover TARGET --from SOURCE",
		Short: "Move to a standby without losing a write",
		Long:  switchoverLong,
		Example: cli.Examples("ringkv switchover /mnt/safe/ringkv --from a1:8080,a2:8080 --node b1:8080,b2:8080",
			"ringkv switchover /mnt/safe/ringkv --from a1:8080 --node b1:8080 --dry-run"),
		Args:              cli.UsageArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(from) == 0 {
				return cli.UsageError(cmd, errors.New(`give --from the nodes of the source. If the source is lost, use "ringkv standby promote"`))
			}
			if err := checkStart(requestedAt, dryRun); err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.switchOver(cmd, args, &f, from, dryRun)
		},
	})
	cmd.Flags().Var(&from, "from", "HTTP host:port of any node of the source; repeatable, tried in this order")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only rehearse: make all checks, but do not suspend the source")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	addRequestedAt(cmd, &requestedAt)
	f.addKeyFile(cmd)
	return cmd
}

func (a *app) switchOver(cmd *cobra.Command, args []string, f *archiveFlags, from cli.NodeList, dryRun bool) error {
	if !signal.Ignored(syscall.SIGHUP) { // a terminal that closes must not leave the source suspended
		ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGHUP)
		defer stop()
		cmd.SetContext(ctx)
	}
	atSource := *a.App
	atSource.Nodes = from
	atSource.Timeouts.OnOutage = func(error) {} // its warning names --node, and the switchover logs what it retries
	source, err := atSource.DirectClient()
	if err != nil {
		return cli.UsageError(cmd, err)
	}
	defer func() { _ = source.Close() }()
	var failure error // WithClient would explain an error of the source with the standby's addresses
	err = a.withStandby(cmd, args, f, func(ctx context.Context, c *client.Client, cfg archive.StandbyConfig) error {
		a.warnOfStandby(ctx, c)
		promoted, err := archive.Switchover(ctx, cfg, source, dryRun)
		if errors.As(err, new(*archive.SourceError)) {
			failure = a.explainSource(err, from)
			return nil
		}
		if err != nil {
			return err
		}
		return a.printPromoted(promoted, dryRun)
	})
	return errors.Join(failure, err)
}

// explainSource is Explain for an error of the source. If no node responds, that would advise to change --node, or to start a new cluster.
func (a *app) explainSource(err error, from cli.NodeList) error {
	if errors.Is(err, client.ErrUnavailable) && !errors.Is(err, api.ErrWrongCluster) && !errors.As(err, new(*api.Problem)) && a.ExplainTLS(err) == nil {
		return fmt.Errorf("%w\nIf other nodes of the source run, name one with --from. If the source is lost, use \"ringkv standby promote\"", err)
	}
	return a.Explain(err, from)
}
