package opscmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) lostCommand() *cobra.Command {
	var yes bool
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "lost [ID...]",
		Short: "Show the keys that all replicas have lost, and accept their loss",
		Long: `Show the keys that damaged partitions have lost on all their replicas. Requests
for these keys fail, and so do backups. Without --yes, the command changes
nothing, and exits with 4 if it shows a damaged partition.

With --yes, accept the loss: the keys are dropped, and can be written again.
This cannot be undone. Every key that some replica can still read is kept, and
no older value reappears. Each partition is unavailable while it is rebuilt, and
its watchers must list their keys again. With IDs, the command accepts only
those losses, and only if they have not changed since they were shown.

The output says how many of the lost keys "ringkv salvage" would recover, some
with older values. After --yes, salvage cannot recover them. To keep that
option, first stop the node and copy its data directory.

A consumer group that has lost positions or effects can repeat or miss entries.
Return it to a backup with "ringkv group rollback". A lost journal of a group
comes back only with "ringkv restore --ignore-groups", so do that first.

The command refuses a partition if one of its replicas is healthy or does not
answer. If the command fails midway, run it again.`,
		Example: cli.Examples("ringkv lost", "ringkv lost --yes", "ringkv lost 7-5f3a9c01d2e4 --yes"),
		RunE: func(cmd *cobra.Command, ids []string) error {
			if len(ids) > 0 && !yes {
				return cli.UsageError(cmd, errors.New("an ID names a loss to accept: add --yes"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				return a.lost(ctx, c, ids, yes)
			})
		},
	})
	cmd.Flags().BoolVar(&yes, "yes", false, "accept the losses that are shown; cannot be undone")
	return cmd
}

func (a *app) lost(ctx context.Context, c *client.Client, ids []string, yes bool) error {
	losses, err := c.Losses(ctx)
	if err != nil {
		return err
	}
	if len(ids) > 0 {
		named := slices.DeleteFunc(losses, func(l api.Loss) bool { return !slices.Contains(ids, l.ID) })
		if err := a.Printf("%s", salvageAdvice(named)); err != nil {
			return err
		}
		return a.giveUpLosses(ctx, c, ids)
	}
	if len(losses) == 0 {
		return a.Printf("no node that answers has a damaged replica\n")
	}
	for i := range losses {
		if err := a.Printf("%s", describeLoss(&losses[i], "would drop")); err != nil {
			return err
		}
		if losses[i].Refusal == "" {
			ids = append(ids, losses[i].ID)
		}
	}
	if err := a.Printf("%s", salvageAdvice(losses)); err != nil {
		return err
	}
	switch refused := len(losses) - len(ids); {
	case !yes:
		return a.leaveLosses(ids)
	case refused > 0:
		return errors.Join(a.giveUpLosses(ctx, c, ids), fmt.Errorf("no loss was accepted in %s; see above", cli.Counted(refused, "partition")))
	}
	return a.giveUpLosses(ctx, c, ids)
}

// leaveLosses ends a command that has only shown losses. ids are those that can be accepted.
func (a *app) leaveLosses(ids []string) error {
	if len(ids) > 0 {
		if err := a.Printf("Nothing was changed. To accept this loss permanently: ringkv lost %s --yes\n", strings.Join(ids, " ")); err != nil {
			return err
		}
	}
	return cli.CommandExit(cli.ExitCondition) // the output has the reason
}

// salvageAdvice returns lines that say what "ringkv salvage" would save of the lost keys. It is empty if no key is lost.
func salvageAdvice(losses []api.Loss) string {
	var lost, saved uint64
	for i := range losses {
		lost += losses[i].Keys
		saved += losses[i].SalvageKeys
	}
	var saves string
	switch {
	case lost == 0:
		return ""
	case saved == 0: // the node may not count them, and salvage also reads raft logs
		saves = "may save lost keys"
	case lost == 1:
		saves = "would probably save the lost key"
	case saved == lost:
		saves = fmt.Sprintf("would probably save all %d lost keys", lost)
	default:
		saves = fmt.Sprintf("would save about %d of the %d lost keys", saved, lost)
	}
	return fmt.Sprintf("\"ringkv salvage\" %s.\nIt may return older values, and works only before --yes (docs/salvage.md).\n", saves)
}

// giveUpLosses goes on after a refusal, and stops at any other error: that partition may serve nothing.
func (a *app) giveUpLosses(ctx context.Context, c *client.Client, ids []string) (refusals error) {
	for _, id := range ids {
		loss, err := c.GiveUpLoss(ctx, id)
		if err == nil {
			err = a.Printf("%s", describeLoss(&loss, "dropped"))
		}
		if refusals = errors.Join(refusals, err); err != nil && !errors.Is(err, client.ErrGiveUpRefused) {
			break
		}
	}
	return refusals
}

// metadataPartition is the number under which the metadata group is listed.
const metadataPartition = 65535

func describeLoss(l *api.Loss, verb string) string {
	name := fmt.Sprint("partition ", l.Partition)
	if l.Partition == metadataPartition {
		name = "metadata"
	}
	if l.Refusal != "" {
		return fmt.Sprintf("%s: %s\n", name, l.Refusal)
	}
	lines := []string{fmt.Sprintf("%s: %s %s, keeping %d", name, verb, cli.Counted(int(l.Keys), "key"), l.KeptKeys)}
	for _, r := range l.Ranges {
		lines = append(lines, describeLostRange(r))
	}
	for _, note := range []struct {
		applies bool
		text    string
	}{
		{l.MoreRanges, "and more"},
		{l.Locks, "locks may be lost: they become free while their holders go on; new fencing tokens are larger"},
		{l.IdempotencyKeys, "idempotency keys may be lost: a retried request may be executed again"},
		{l.Transactions, "records of transactions may be lost: one under way may take effect in other partitions only"},
		{len(l.Outdated) > 0, "not used, since it is outdated or being removed: the replica on " + strings.Join(l.Outdated, ", ")},
	} {
		if note.applies {
			lines = append(lines, note.text)
		}
	}
	return strings.Join(lines, "\n  ") + "\n"
}

func describeLostRange(r api.LostRange) string {
	switch start, end := string(r.Start), string(r.End); {
	case end == start+"\x00":
		return fmt.Sprintf("key %q", start)
	case start == "" && end == "":
		return "among all its keys"
	case start == "":
		return fmt.Sprintf("among its keys before %q", end)
	case end == "":
		return fmt.Sprintf("among its keys from %q on", start)
	default:
		return fmt.Sprintf("among its keys from %q and before %q", start, end)
	}
}
