package datacmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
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

In a failover, the writes after the newest restore point are lost. Nothing stops
the source, so the command asks whether its clients are stopped.

Before a switchover, run the command with "--planned next --dry-run" while the
source still serves. That also waits for one new restore point, and fails if none
arrives within the archiver's --max-lag. Then run "ringkv suspend" at the source,
and give its ID to --planned. The command waits until the archive has all writes.
Never resume the source after that.

--requested-at is for a scheduler that may start the command late, when the
source has returned. Give it the time of your decision. The command then refuses
to begin more than 10 minutes later, but does not limit its own duration.

The exit code is 4 if the standby differs from its restore point in the number
or size of its keys, or if the archive no longer has that restore point.
--force promotes it anyway, even if the archive is damaged, deleted or has ended,
and prints each check that it waives.

If the archive cannot be reached, --without-archive promotes the standby as it
is. The source's access tokens are then lost.

No flag promotes a restore point that is half loaded. If the archive is lost,
"ringkv salvage" saves the keys, but transactions may be torn.

` + targetHelp

const (
	// nextSuspension stands for the ID of a suspension that has not begun.
	nextSuspension = "next"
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

// check returns the usage error of the flags, and completes the options.
func (f *promoteFlags) check(hasTarget, planned bool) error {
	f.Planned = strings.TrimSpace(f.Planned)
	switch {
	case f.WithoutArchive == hasTarget:
		return errors.New("give either TARGET, or --without-archive if the archive is lost or cannot be reached")
	case planned && f.WithoutArchive:
		return errors.New("--planned excludes --without-archive: only the archive shows that no write is lost")
	case planned && f.Planned == "":
		return errors.New(`--planned needs the ID that "ringkv suspend" has printed`)
	case planned && f.yes:
		return errors.New("--planned excludes --yes: a switchover asks no question")
	case f.Planned == nextSuspension && !f.DryRun:
		return errors.New(`--planned next needs --dry-run. For the switchover itself, give the ID that "ringkv suspend" prints`)
	case f.Planned == nextSuspension:
		f.Planned, f.BeforeSwitchover = "", true
	}
	return f.checkStart()
}

// checkStart refuses a promotion that begins long after it was requested. A time far in the future would turn that check off.
func (f *promoteFlags) checkStart() error {
	if f.requestedAt == requestedNow {
		return nil
	}
	at, err := units.Time(f.requestedAt, "the output of date -u +%FT%TZ")
	if err != nil {
		return fmt.Errorf("--requested-at: %w", err)
	}
	if f.DryRun || time.Since(at).Abs() <= maxStartDelay {
		return nil
	}
	return fmt.Errorf("--requested-at %s is more than %.0f minutes from now, so this command has promoted nothing. If you still want the promotion, "+
		"give the current time. In a Kubernetes Job, set REQUESTED_AT=$(date -u +%%FT%%TZ)", f.requestedAt, maxStartDelay.Minutes())
}

func (a *app) standbyPromoteCommand() *cobra.Command {
	var f promoteFlags
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "promote TARGET|--without-archive",
		Short: "Let a standby take over",
		Long:  promoteLong,
		Example: cli.Examples("ringkv standby promote /mnt/safe/ringkv --node b1:8080 --dry-run", "ringkv standby promote /mnt/safe/ringkv --node b1:8080",
			"ringkv standby promote /mnt/safe/ringkv --node b1:8080 --planned next --dry-run",
			`ringkv standby promote /mnt/safe/ringkv --node b1:8080 --planned "$ID"`, "ringkv standby promote --without-archive --node b1:8080"),
		Args:              cli.UsageArgs(cobra.MaximumNArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			planned := cmd.Flags().Changed("planned")
			if err := f.check(len(args) > 0, planned); err != nil {
				return cli.UsageError(cmd, err)
			}
			if !planned && !f.yes {
				f.Confirm = func(p archive.Promoted) error { return a.confirmFailover(cmd.Context(), p) }
			}
			err := a.withStandby(cmd, args, &f.archiveFlags, func(ctx context.Context, c *client.Client, cfg archive.StandbyConfig) error {
				if f.WithoutArchive || planned {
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
			if err != nil && f.Planned != "" {
				_, _ = fmt.Fprintln(a.Stderr, stillSuspended)
			}
			return err
		},
	})
	cmd.Flags().StringVar(&f.Planned, "planned", "", "switch over without loss: wait for the suspension with this `ID`. With --dry-run, the ID may be \"next\"")
	cmd.Flags().StringVar(&f.requestedAt, "requested-at", requestedNow, "promote nothing if the command begins more than 10 minutes after this `TIME`")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "fail over without a question: the clients of the source are stopped")
	cmd.Flags().BoolVar(&f.DryRun, "dry-run", false, "load the remaining restore points and make all checks, but do not promote")
	cmd.Flags().BoolVar(&f.Force, "force", false, "promote even if the counts of keys differ, or the archive is damaged or lost")
	cmd.Flags().BoolVar(&f.WithoutArchive, "without-archive", false, "promote the standby as it is, without the source's access tokens")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	f.addKeyFile(cmd)
	return cmd
}

// stillSuspended goes with each error of a switchover, because the guide suspends the source in the same command line.
const stillSuspended = `The source stays suspended. Correct the cause of the error below, and then run this command again. To cancel ` +
	`instead, check that "ringkv status" at the standby shows a standby whose promotion has not begun, and run "ringkv suspend --undo" at the source.`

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
	agreed, err := a.Ask(ctx, describePromoted(p)+"\nLater writes will be lost. If clients still write to the source, the two sites will diverge.\n"+
		"Are all clients of the source stopped?")
	if !output.IsTerminal(a.Stdin) { // no echo has ended the line
		_, _ = fmt.Fprintln(a.Stderr)
	}
	if err != nil || agreed {
		return err
	}
	return errors.New("nothing was promoted. Stop the clients and answer yes, or give --yes. If the source still serves clients, " +
		`"ringkv suspend" and --planned lose no write`)
}

// promotedJSON is the JSON of "standby promote".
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
	return a.PrintResult(result, "%s\n%s\n", describePromoted(p), outcome)
}
