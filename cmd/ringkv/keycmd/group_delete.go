package keycmd

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) groupDeleteCommand() *cobra.Command {
	return a.groupChange(&cobra.Command{
		Use:   "delete POSITIONS",
		Short: "Delete a consumer group, but not its journals and effects",
		Long: `Delete a consumer group: its positions, its definition and its warnings. Trim
and delete then no longer keep entries for it. Its journals and effects stay.

Stop its workers first. Exit code 4 while one runs, 3 if there is no such group.`,
		Example: cli.Examples("ringkv group delete points/at/"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
	}, nil, func(ctx context.Context, r *groupRun) error {
		plan := fmt.Sprintf("the group %q does not exist: delete any position that is left of it\n", r.positions)
		if r.stored != nil {
			plan = fmt.Sprintf("delete the group %q of the journals in %q\n", r.positions, r.stored.Journals) +
				"  it loses its positions, and retention no longer keeps entries for it\n  its effects stay\n"
		} else if hasKeys, err := r.hasKeys(ctx, r.positions); !hasKeys {
			return cmp.Or(err, r.unknown())
		}
		if err := r.confirm(ctx, plan); err != nil {
			return err
		}
		if err := r.c.DeleteGroup(ctx, r.positions); err != nil {
			return err
		}
		return r.Printf("deleted the group %q\n", r.positions)
	})
}
