package keycmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/keyformat"
)

const groupCreateLong = `Create a consumer group without running a worker. From then on, trim and delete
keep the entries that it has not handled. --from says where it begins in the
journals that exist. Later journals always begin at entry 1.

  first   at entry 1; a journal that has lost it stops as trimmed
  oldest  at the oldest entry that is left
  now     after the last entry

The first worker creates its group too, but not if positions or effects exist
already. This command does, and keeps those positions.

If the group exists, --from is ignored. The command then adds new --effects,
finishes an interrupted creation, or adopts a group of 0.9.0. --drop-effects
removes a wrong prefix. A worker that names that prefix adds it again.`

// beginnings describes the values of --from.
var beginnings = map[string]string{"first": "at entry 1", "oldest": "at the oldest entry that is left", "now": "after the last entry"}

func (a *app) groupCreateCommand() *cobra.Command {
	var g client.Group
	var from string
	var dropped []string
	cmd := a.groupChange(&cobra.Command{
		Use:     "create POSITIONS --journals FOLDER --from WHERE",
		Short:   "Create or adopt a consumer group, or change its effects",
		Long:    groupCreateLong,
		Example: cli.Examples("ringkv group create points/at/ --journals ledger/ --effects points/sum/ --from now"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
	}, func([]string) error {
		if g.Journals == "" {
			return errors.New("--journals is missing: name the folder of the journals, such as ledger/")
		}
		if from != "" && beginnings[from] == "" {
			return fmt.Errorf("--from is %q: want first, oldest or now", from)
		}
		return nil
	}, func(ctx context.Context, r *groupRun) error {
		g.Positions, g.FromFirstLeft, g.FromNow = r.positions, from == "oldest", from == "now"
		return r.create(ctx, g, from, dropped)
	})
	cmd.Flags().Var(singleFlag(&g.Journals, "FOLDER"), "journals", "the folder of the journals, such as ledger/")
	cmd.Flags().StringArrayVar(&g.Effects, "effects", nil, "a prefix of the keys that the handler writes; repeatable")
	cmd.Flags().StringArrayVar(&dropped, "drop-effects", nil, "a declared prefix that the handler has never written; repeatable")
	cmd.Flags().Var(singleFlag(&from, "WHERE"), "from", "where a new group begins: first, oldest or now")
	return cmd
}

func (r *groupRun) create(ctx context.Context, g client.Group, from string, dropped []string) error {
	if _, err := firstOf(r.c.Journals(ctx, g)); err != nil { // it refuses wrong folders, so that the plan does not name them
		return err
	}
	var plan string
	switch {
	case r.stored == nil && from == "":
		return &cli.CodedError{Code: cli.ExitUsage, Err: errors.New("--from is missing: say where the new group begins: first, oldest or now")}
	case r.stored == nil:
		plan = fmt.Sprintf("create the group %q for the journals in %q\n  it begins %s\n", g.Positions, g.Journals, beginnings[from])
	case r.stored.ID == "":
		plan = fmt.Sprintf("adopt the group %q\n  it keeps its positions, and its workers of 0.9.0 exit\n", g.Positions)
	case r.stored.State == keyformat.Starting:
		plan = fmt.Sprintf("finish the creation of the group %q\n  it begins as was chosen then\n", g.Positions)
	default:
		plan = fmt.Sprintf("keep the group %q and its positions\n", g.Positions)
	}
	for _, prefix := range g.Effects {
		plan += fmt.Sprintf("  its effects include %q\n", prefix)
		if hasKeys, _ := r.hasKeys(ctx, prefix); hasKeys && r.stored == nil && !g.FromNow { // the token need not read them
			plan += "  warning: that prefix has keys. If they are effects of these entries, the group repeats them\n"
		}
	}
	for _, prefix := range dropped {
		if r.stored == nil || !slices.Contains(r.stored.Effects, prefix) {
			r.Note("the group has not declared the prefix %q", prefix)
			continue
		}
		plan += fmt.Sprintf("  its effects no longer include %q, so rollbacks leave those keys as they are\n", prefix)
	}
	if g.Effects == nil && (r.stored == nil || r.stored.Effects == nil) {
		plan += "  its effects are unknown until a worker or --effects names them\n"
	}
	if err := r.confirm(ctx, plan); err != nil {
		return err
	}
	if err := r.dropEffects(ctx, dropped); err != nil { // first, because a dropped prefix may contain a new one
		return err
	}
	if err := r.c.CreateGroup(ctx, g); err != nil {
		return err
	}
	return r.Printf("the group %q is active\n", g.Positions)
}

// dropEffects removes prefixes from the definition. Without any, the effects are unknown: an empty list would let a rollback keep them.
func (r *groupRun) dropEffects(ctx context.Context, prefixes []string) error {
	if len(prefixes) == 0 {
		return nil
	}
	item, err := r.c.Get(ctx, r.positions+keyformat.GroupJournals)
	if err != nil {
		return err
	}
	d, err := keyformat.ParseDefinition(item.ContentType, item.Value)
	if err != nil || d.ID == "" || d.State != keyformat.Active {
		return cmp.Or[error](err, conditionFailed{fmt.Errorf(`the group %q is not active: see "ringkv group list"`, r.positions)})
	}
	d.Effects = slices.DeleteFunc(d.Effects, func(path string) bool { return slices.Contains(prefixes, keyformat.FollowPath(r.positions, path)) })
	if len(d.Effects) == 0 {
		d.Effects = nil
	}
	value, err := json.Marshal(d)
	if err != nil {
		return err
	}
	_, err = r.c.Transact(ctx, client.NewTxn(client.Managed()).IfVersion(item.Key, item.Version).PutAs(item.Key, keyformat.TypeGroup, value))
	return err
}
