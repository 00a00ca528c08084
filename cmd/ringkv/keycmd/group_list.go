package keycmd

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) groupListCommand() *cobra.Command {
	cmd := a.ClientCommand(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the consumer groups, even those without workers",
		Long: `List the groups whose positions, journals or effects overlap the token's
prefixes. With the permission admin or monitor, list all, and add the last
report of each: its workers, its lag, and how many journals have stopped.

Workers wait, and retention refuses, unless STATE is active. Another state
remains after an interruption: repeat that command, or for "starting" start a
worker. "not adopted" marks a group of 0.9.0 that no newer worker has run yet.

Every group holds back retention, so delete those that are abandoned. With
--json, the definitions are in "groups", and the reports in "reports".`,
		Example: cli.Examples("ringkv group list", "ringkv group list --json"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE:    a.Run(func(ctx context.Context, c *client.Client, _ []string) error { return a.listGroups(ctx, c) }),
	})
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON")
	return cmd
}

// groupListing is the output of "group list --json".
type groupListing struct {
	Groups  []api.ConsumerGroup  `json:"groups"`
	Reports []api.MonitoredGroup `json:"reports,omitempty"`
}

func (a *app) listGroups(ctx context.Context, c *client.Client) error {
	groups, err := c.Groups(ctx)
	if err != nil {
		return err
	}
	heads := "POSITIONS\tJOURNALS\tEFFECTS\tSTATE"
	health, err := c.Health(ctx)
	if err != nil {
		if !errors.Is(err, client.ErrForbidden) {
			a.Note("the reports are not shown: %v", err)
		}
		return a.PrintResult(groupListing{Groups: groups}, "%s", cli.Table(heads+"\n", groups, definitionColumns))
	}
	reports := make(map[string]string)
	for _, r := range health.ConsumerGroups {
		positions, _ := base64.StdEncoding.DecodeString(r.PositionsB64)
		lag := (time.Duration(r.LagMs) * time.Millisecond).Round(time.Second)
		reports[r.Positions+string(positions)] = fmt.Sprintf("%d\t%v\t%d", r.Workers, lag, r.Stopped)
	}
	table := cli.Table(heads+"\tWORKERS\tLAG\tSTOPPED\n", groups, func(g *api.ConsumerGroup) string {
		return definitionColumns(g) + "\t" + cmp.Or(reports[g.Positions], "-\t-\t-")
	})
	return a.PrintResult(groupListing{groups, health.ConsumerGroups}, "%s", table)
}

func definitionColumns(g *api.ConsumerGroup) string {
	prefixes := slices.Clone(g.Effects)
	for i := range prefixes {
		prefixes[i] = cmp.Or(plain(prefixes[i]), `""`)
	}
	effects, state := cmp.Or(strings.Join(prefixes, " "), "(none)"), plain(g.State)
	if g.Effects == nil {
		effects = "(unknown)"
	}
	if g.ID == "" {
		state += ", not adopted"
	}
	return strings.Join([]string{plain(g.Positions), plain(g.Journals), effects, state}, "\t")
}
