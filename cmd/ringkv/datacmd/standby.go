package datacmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/units"
)

func (a *app) standbyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "standby",
		Short: "Keep a second cluster ready to take over",
		Long: `A standby is a cluster that keeps restoring the archive of another cluster, its
source. It serves no keys until it is promoted. It may have any number of nodes,
partitions and replicas, and needs no connection to the source. The archive must
be at the standby's site.

"ringkv restore --undo" gives a standby up, and deletes its keys. If the source
is lost, they may be the only copy, so promote the standby instead.

` + targetHelp,
		Example: cli.Examples("ringkv standby run /mnt/safe/ringkv --node b1:8080", "ringkv standby promote /mnt/safe/ringkv --node b1:8080"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.SuggestionsMinimumDistance = 2 // changed letters
	cmd.AddCommand(a.standbyRunCommand(), a.standbyPromoteCommand())
	return cmd
}

// withStandby calls fn with the cluster of --node, and with the archive that args names, if any.
func (a *app) withStandby(cmd *cobra.Command, args []string, f *archiveFlags, fn func(context.Context, *client.Client, archive.StandbyConfig) error) (err error) {
	cfg := archive.StandbyConfig{Logger: a.archiveLogger()}
	if len(args) > 0 {
		if cfg.Target, cfg.Key, err = a.archiveTarget(cmd, args[0], f); err != nil {
			return err
		}
	}
	err = a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
		cfg.Cluster = c
		return fn(ctx, c, cfg)
	})
	if errors.Is(err, archive.ErrStandbyLost) || errors.Is(err, archive.ErrGivenUp) {
		return &cli.CodedError{Code: cli.ExitCondition, Err: err}
	}
	return err
}

func (a *app) standbyRunCommand() *cobra.Command {
	var f archiveFlags
	maxLag := archive.DefaultSettings().MaxLag
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "run TARGET",
		Short: "Make an empty cluster a standby, and keep it up to date",
		Long: `Load the newest restore point of an archive into a cluster without keys, and
then each new one. --node names the standby, not the source. The command needs
the permission "admin". It continues where an earlier one has stopped, and
retries whatever fails. The standby's health warns when its data is older than
--max-lag, when steps have failed or the source has been suspended for that
long, and when it differs from the archive in the number or size of its keys.

The exit code is 0 after Ctrl-C, SIGTERM or a promotion. It is 1 if the cluster
has keys of its own, or if the archive is of another cluster, is damaged or has
ended. It is 4 if the archive no longer has the standby's restore point. The
standby keeps its keys in all these cases. It is also 4 after "restore --undo".

` + targetHelp,
		Example: cli.Examples("ringkv standby run /mnt/safe/ringkv --node b1:8080,b2:8080,b3:8080",
			"ringkv standby run 's3://backups/ringkv?region=eu-west-1' --key-file archive.key"),
		Args:              cli.UsageArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			if maxLag < time.Second {
				return cli.UsageError(cmd, fmt.Errorf("--max-lag %v: must be at least 1s, and better not below that of the archiver", maxLag))
			}
			a.Endless = true
			a.Timeouts.OnOutage = func(error) {} // the follower logs its own failures
			return a.withStandby(cmd, args, &f, func(ctx context.Context, _ *client.Client, cfg archive.StandbyConfig) error {
				err := archive.RunStandby(ctx, cfg, maxLag)
				if errors.Is(err, archive.ErrStandbyLost) {
					return fmt.Errorf("%w\n%s", err, archive.RebuildAdvice)
				}
				return err
			})
		},
	})
	cmd.Flags().DurationVar(&maxLag, "max-lag", maxLag, "health warns if the standby's data is older")
	f.addKeyFile(cmd)
	return cmd
}

const promoteLong = `Load the remaining restore points, and let the standby serve clients. This cannot
be undone. "ringkv standby run" may still be running. If this command is
interrupted, run it again.

This is a failover: the writes after the newest restore point are lost. Nothing
stops the source, so the command asks whether its clients are stopped. If the
source still runs, use "ringkv switchover", which loses no write.

--requested-at is for a scheduler that may start the command late, when the
source has returned. Give it the time of your decision. The command then refuses
to begin more than 10 minutes later, but does not limit its own duration.

The exit code is 4 if the standby differs from its restore point in the number
or size of its keys, or if the archive no longer has that restore point.
--force promotes it anyway, even if the archive is damaged, deleted or has ended,
and prints each check that it waives. If a missing file only keeps the archive's
newest files from being loaded, the command promotes, and then exits with 4.

If the archive cannot be reached, --without-archive promotes the standby as it
is. The source's access tokens are then lost.

No flag promotes a restore point that is half loaded. If the archive is lost,
"ringkv salvage" saves the keys, but transactions may be torn.

` + targetHelp

const (
	// requestedNow is the default of --requested-at, with which the command may begin at any time.
	requestedNow = "now"
	// maxStartDelay is how long after --requested-at a promotion may begin. It covers the pull of an image, and no work of the promotion.
	maxStartDelay = 10 * time.Minute
)

// promoteFlags are the flags of "standby promote".
type promoteFlags struct {
	archiveFlags
	archive.PromoteOptions
	yes         bool
	requestedAt string
}

func addRequestedAt(cmd *cobra.Command, requestedAt *string) {
	cmd.Flags().StringVar(requestedAt, "requested-at", requestedNow, "promote nothing if the command begins more than 10 minutes after this `TIME`")
}

// checkStart refuses a promotion that begins long after it was requested. A time far in the future would turn that check off.
func checkStart(requestedAt string, dryRun bool) error {
	if requestedAt == requestedNow {
		return nil
	}
	at, err := units.Time(requestedAt, "the output of date -u +%FT%TZ")
	if err != nil {
		return fmt.Errorf("--requested-at: %w", err)
	}
	if dryRun || time.Since(at).Abs() <= maxStartDelay {
		return nil
	}
	return fmt.Errorf("--requested-at %s is more than %.0f minutes from now, so this command has promoted nothing. If you still want the promotion, "+
		"give the current time. In a Kubernetes Job, set REQUESTED_AT=$(date -u +%%FT%%TZ)", requestedAt, maxStartDelay.Minutes())
}

func (a *app) standbyPromoteCommand() *cobra.Command {
	var f promoteFlags
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "promote TARGET|--without-archive",
		Short: "Let a standby take over from a lost source",
		Long:  promoteLong,
		Example: cli.Examples("ringkv standby promote /mnt/safe/ringkv --node b1:8080 --dry-run", "ringkv standby promote /mnt/safe/ringkv --node b1:8080",
			"ringkv standby promote --without-archive --node b1:8080"),
		Args:              cli.UsageArgs(cobra.MaximumNArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.WithoutArchive == (len(args) > 0) {
				return cli.UsageError(cmd, errors.New("give either TARGET, or --without-archive if the archive is lost or cannot be reached"))
			}
			if err := checkStart(f.requestedAt, f.DryRun); err != nil {
				return cli.UsageError(cmd, err)
			}
			if !f.yes {
				f.Confirm = func(p archive.Promoted) error { return a.confirmFailover(cmd.Context(), p) }
			}
			return a.withStandby(cmd, args, &f.archiveFlags, func(ctx context.Context, c *client.Client, cfg archive.StandbyConfig) error {
				if f.WithoutArchive {
					a.warnOfStandby(ctx, c)
				}
				p, err := archive.Promote(ctx, cfg, f.PromoteOptions)
				if err != nil && ctx.Err() != nil {
					return fmt.Errorf(`%w: the promotion was interrupted. Run the command again, or "ringkv status" to see the state`, err)
				}
				if err != nil {
					return err
				}
				return a.printPromoted(p, f.DryRun)
			})
		},
	})
	addRequestedAt(cmd, &f.requestedAt)
	cmd.Flags().BoolVar(&f.yes, "yes", false, "fail over without a question: the clients of the source are stopped")
	cmd.Flags().BoolVar(&f.DryRun, "dry-run", false, "load the remaining restore points and make all checks, but do not promote")
	cmd.Flags().BoolVar(&f.Force, "force", false, "promote even if the counts of keys differ, or the archive is damaged or lost")
	cmd.Flags().BoolVar(&f.WithoutArchive, "without-archive", false, "promote the standby as it is, without the source's access tokens")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	f.addKeyFile(cmd)
	return cmd
}

// warnOfStandby repeats the standby's warnings. Only they tell of a source that was suspended long ago, and of counts that differ
// from a lost archive's.
func (a *app) warnOfStandby(ctx context.Context, c *client.Client) {
	health, _ := c.Health(ctx) // the promotion reports a cluster that does not answer
	for _, p := range health.Problems {
		if p.Code == "standby_failing" {
			a.Warn(p.Summary)
		}
	}
}

func describePromoted(p archive.Promoted) string {
	text := fmt.Sprintf("restore point %s, number %d, %v old", archive.FormatTime(p.At.Time), p.At.Number, p.Age.Round(time.Second))
	if time.Since(p.At.Time) < p.Age-standby.MaxClockSkew {
		text += " or more: the archiver's clock is ahead"
	}
	if p.Suspension != "" {
		text += ", of a source with suspension " + p.Suspension
	}
	return text
}

// confirmFailover asks whether the old site has stopped. Without an answer, nothing is promoted.
func (a *app) confirmFailover(ctx context.Context, p archive.Promoted) error {
	if p.Unloadable != nil {
		a.Warn(lossOf(p).Error())
	}
	agreed, err := a.Ask(ctx, describePromoted(p)+"\nLater writes will be lost. If clients still write to the source, the two sites will diverge.\n"+
		"Are all clients of the source stopped?")
	if !output.IsTerminal(a.Stdin) { // no echo has ended the line
		_, _ = fmt.Fprintln(a.Stderr)
	}
	if err != nil || agreed {
		return err
	}
	return errors.New("nothing was promoted. Stop the clients and answer yes, or give --yes. If the source still serves clients, " +
		`"ringkv switchover" loses no write`)
}

// promotedJSON is the JSON of "standby promote" and "switchover".
type promotedJSON struct {
	Time         string      `json:"time"`
	Number       uint64      `json:"number"`
	Suspension   string      `json:"suspension,omitempty"`
	Promoted     bool        `json:"promoted"`
	FirstVersion api.Version `json:"first_version,omitempty"`
}

func (a *app) printPromoted(p archive.Promoted, dryRun bool) error {
	keys := cli.Counted(int(p.Keys), "key")
	outcome := fmt.Sprintf("promoted with %s; new versions begin at %d", keys, p.FirstVersion)
	if p.Already {
		outcome = fmt.Sprintf("the cluster was already promoted; new versions begin at %d", p.FirstVersion)
	} else if dryRun {
		outcome = "dry run: the standby can be promoted, with " + keys
	}
	result := promotedJSON{archive.FormatTime(p.At.Time), p.At.Number, p.Suspension, p.Already || !dryRun, p.FirstVersion}
	if err := a.PrintResult(result, "%s\n%s\n", describePromoted(p), outcome); err != nil || p.Unloadable == nil {
		return err
	}
	return &cli.CodedError{Code: cli.ExitCondition, Err: lossOf(p)}
}

func lossOf(p archive.Promoted) error {
	return fmt.Errorf("the archive's newest files cannot be restored, so this restore point lacks their writes: %v", p.Unloadable)
}
