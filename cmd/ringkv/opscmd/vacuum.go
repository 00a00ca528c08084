package opscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// vacuumInterval is how often the command asks how far the vacuum is. While that waits for stored responses, it is vacuumWaitInterval.
	vacuumInterval     = 500 * time.Millisecond
	vacuumWaitInterval = 5 * time.Second
	// vacuumSilence is how long the cluster may fail to answer while the vacuum has work to do.
	vacuumSilence = 30 * time.Second
	// vacuumLineEvery is the least time between two lines of progress if standard error is no terminal.
	vacuumLineEvery = 5 * time.Second
)

func (a *app) vacuumCommand() *cobra.Command {
	var now, noWait, fresh, cancel bool
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "vacuum",
		Short: "Erase deleted data from the files of all nodes",
		Long: `Erase the values that were deleted, overwritten or expired before now, and the
names of absent keys, from the data directories of all nodes. Wait until that is
done. Requests continue meanwhile. Backups and archives are not changed.

The vacuum first waits until the stored responses of idempotency keys and the
records of transactions are gone, because they may contain such values. That
takes up to a day. Then it cuts the logs, and compacts the tables of a third of
the nodes at a time. Watch cursors from before the cut become too old.

--now skips the wait, so those records may keep deleted data. Use it to free the
disk after a large delete.

The vacuum fails if a node is down or short of disk space, if replicas move or
are damaged, or if an archive is behind. If it fails or the command is
interrupted, run the command again. It resumes the vacuum, which keeps its
original start time. With --fresh, a new vacuum follows the resumed one, so that
exit code 0 covers all deletes before the command. With --now, the command
always starts a new one.

After a failure or a refusal, "ringkv status" warns until a vacuum succeeds in
its place, or until --cancel.`,
		Example: cli.Examples("ringkv vacuum", "ringkv vacuum --now", "ringkv vacuum --cancel"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cancel && (now || noWait) {
				return cli.UsageError(cmd, errors.New("--cancel starts nothing: omit --now and --no-wait"))
			}
			if fresh && (cancel || noWait) {
				return cli.UsageError(cmd, errors.New("--fresh waits for a vacuum: omit --cancel and --no-wait"))
			}
			return a.WithGivenTimeout(cmd, func(ctx context.Context, c *client.Client) error {
				if cancel {
					return a.cancelVacuums(ctx, c)
				}
				return a.vacuum(ctx, c, api.VacuumRequest{Now: now}, noWait, fresh)
			})
		},
	})
	cmd.Flags().BoolVar(&now, "now", false, "do not wait for stored responses and transaction records")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "only start; see ringkv status for the result")
	cmd.Flags().BoolVar(&fresh, "fresh", false, "after a resumed vacuum, run a new one; for schedulers")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "give up the vacuums that run or have failed")
	cmd.Flags().Duration("timeout", 0, "how long to wait; the vacuum continues afterwards (default: no limit)")
	return cmd
}

func (a *app) cancelVacuums(ctx context.Context, c *client.Client) error {
	all, _ := c.Vacuums(ctx) // it serves only the message, and must not prevent the cancellation
	if err := c.CancelVacuums(ctx); err != nil {
		return err
	}
	var text strings.Builder
	for _, v := range all {
		if v.State == api.VacuumRunning || v.State == api.VacuumFailed {
			fmt.Fprintf(&text, "canceled the vacuum that started at %s\n", timeText(v.Started))
		}
	}
	return a.Printf("%s", cmp.Or(text.String(), "no vacuum is running\n"))
}

// vacuum starts or resumes a vacuum. Unless noWait is set, it waits for the end. With fresh, another one follows a resumed one.
func (a *app) vacuum(ctx context.Context, c *client.Client, r api.VacuumRequest, noWait, fresh bool) error {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	started, err := c.StartVacuum(ctx, r)
	if err != nil {
		return err
	}
	if started.Resumed {
		a.Note("resuming the vacuum that started at %s; later deletes need another one", timeText(started.Started))
	}
	if noWait {
		return a.Printf("the vacuum that started at %s is running\n", timeText(started.Started))
	}
	all, err := a.clientForAll(ctx, &cluster)
	if err != nil {
		return err
	}
	defer func() { _ = all.Close() }()
	done, err := a.awaitVacuum(ctx, all, &started)
	if err != nil {
		return err
	}
	text := erasedText(&done)
	switch {
	case !started.Resumed || done.Number != started.Number:
	case fresh:
		a.Note("the resumed vacuum is complete; starting a new one")
		return a.vacuum(ctx, c, r, false, false) // if that one is resumed too, it has started after this command
	default:
		text += "this vacuum had started before the command; run the command again to erase what was deleted since then\n"
	}
	return a.Printf("%s", text)
}

// awaitVacuum shows the progress until a vacuum has completed that covers the started one, and returns it. While the vacuum only waits,
// the cluster may be down.
func (a *app) awaitVacuum(ctx context.Context, c *client.Client, started *api.Vacuum) (api.Vacuum, error) {
	show := a.vacuumProgress()
	defer show("")
	giveUpAt := time.Now().Add(vacuumSilence)
	for {
		all, err := c.Vacuums(ctx)
		v := successor(all, started)
		pause := vacuumInterval
		switch {
		case errors.Is(ctx.Err(), context.Canceled):
			return v, fmt.Errorf("stopped waiting; the vacuum continues: %w", context.Cause(ctx))
		case ctx.Err() != nil:
			return v, fmt.Errorf("timed out; the vacuum continues: %w", context.Cause(ctx))
		case err != nil && time.Now().After(giveUpAt):
			return v, fmt.Errorf("the vacuum is not complete; run the command again to resume it: %w", err)
		case err != nil:
			show(err.Error())
		case v.State == api.VacuumCompleted:
			return v, nil
		case v.State == api.VacuumFailed:
			return v, fmt.Errorf("the vacuum has failed: %s. Run the command again when that is resolved", output.Escape(v.Cause))
		case v.State == api.VacuumCanceled:
			return v, errors.New(`the vacuum was canceled by "ringkv vacuum --cancel"`)
		case v.WaitLeftMs > 0:
			left := time.Duration(v.WaitLeftMs) * time.Millisecond
			giveUpAt, pause = time.Now().Add(left+vacuumSilence), min(left, vacuumWaitInterval)
			show("waiting for stored responses to expire: " + timeLeftText(left) + " left")
		default:
			giveUpAt = time.Now().Add(vacuumSilence)
			show(v.Progress)
		}
		routine.Sleep(ctx, pause)
	}
}

// successor returns the vacuum that decides the end of a command: a completed one that covers the started one, or else the latest of the
// same form. It returns the started one if the node does not know that yet.
func successor(all []api.Vacuum, started *api.Vacuum) api.Vacuum {
	if i := slices.IndexFunc(all, func(v api.Vacuum) bool { return v.Covers(started) }); i >= 0 {
		return all[i]
	}
	for _, v := range slices.Backward(all) {
		if v.Now == started.Now && (v.Number > started.Number || v.Number == started.Number && v.Attempt >= started.Attempt) {
			return v
		}
	}
	return *started
}

// vacuumProgress returns a function that shows a line of progress. Without a terminal it prints a line that differs from the last one, but
// only one in vacuumLineEvery.
func (a *app) vacuumProgress() func(line string) {
	if output.IsTerminal(a.Stderr) {
		return output.Progress(a.Stderr)
	}
	last, next := "", time.Now().Add(vacuumLineEvery)
	return func(line string) {
		if line != "" && line != last && !time.Now().Before(next) {
			a.Note("%s", output.Escape(line))
			last, next = line, time.Now().Add(vacuumLineEvery)
		}
	}
}

// timeLeftText rounds up to hours or minutes, so that a wait of a day prints few lines.
func timeLeftText(left time.Duration) string {
	if left > time.Hour {
		return cli.Counted(int(math.Ceil(left.Hours())), "hour")
	}
	return cli.Counted(int(math.Ceil(left.Minutes())), "minute")
}

// timeText rounds down, so that a message claims no more than is true.
func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// erasedText says what a completed vacuum has erased, and what may remain.
func erasedText(v *api.Vacuum) string {
	text := "erased what was deleted, overwritten or expired before " + timeText(v.Started) + "\n"
	switch {
	case v.RestorePoint != nil:
		text = fmt.Sprintf("this cluster is a standby: erased what its source had deleted before %s\nthe loaded restore point was %s\n",
			timeText(v.RestorePoint.Time), output.Escape(v.RestorePoint.Cursor))
	case v.Standby:
		text = "this cluster is a standby that had not loaded its first restore point: no deletion of its source is known to be erased\n"
	}
	if v.Now {
		text += "with --now, deleted values and keys may remain in the stored responses of idempotency keys\n" +
			"and in the records of recent transactions; a vacuum without --now erases those too\n"
	}
	return text
}
