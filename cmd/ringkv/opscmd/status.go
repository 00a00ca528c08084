package opscmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/units"
)

func (a *app) statusCommand() *cobra.Command {
	var watch, check bool
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "status",
		Short: "Show the nodes of the cluster",
		Long: `Show the nodes of the cluster, as one node sees them. Below them follows the
cluster's health: its archives, its last vacuum, its consumer groups,
its indexes, its problems, their effect on clients, and what to do. Health is
omitted if the token lacks the permission "monitor". With --json, health is in
the members "health" and "indexes", and nodes that have left are included.

The exit code is 0 if a node answers, even in an outage. With --check, it is 1
in an outage or if the health is unknown. Warnings do not change the exit code.

With --watch, show the problems and the moving replicas every second, until
interrupted.`,
		Example: cli.Examples("ringkv status", "ringkv status --watch", "ringkv status --check --node 10.0.0.7:8080 --json"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case watch && a.AsJSON:
				return cli.UsageError(cmd, errors.New("--watch prints text: omit --json"))
			case watch && check:
				return cli.UsageError(cmd, errors.New("--watch does not end by itself: omit --check"))
			}
			a.Endless = watch
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				if watch {
					timeout, _ := cli.TimeoutOf(cmd) // WithClient has checked it
					return a.watchStatus(cmd.Context(), c, timeout)
				}
				return a.status(ctx, c, check)
			})
		},
	})
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON")
	cmd.Flags().BoolVar(&watch, "watch", false, "show problems and moving replicas until interrupted")
	cmd.Flags().BoolVar(&check, "check", false, "exit with 1 in an outage")
	return cmd
}

// status prints the nodes, and the health if the node tells it. With check an outage is an error.
func (a *app) status(ctx context.Context, c *client.Client, check bool) error {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	all := struct {
		api.Cluster
		Health  *api.Health       `json:"health,omitempty"`
		Indexes []api.IndexStatus `json:"indexes,omitempty"`
	}{Cluster: cluster}
	text := clusterText(&cluster)
	health, healthErr := c.Health(ctx)
	if healthErr == nil {
		all.Health, all.Indexes = &health, a.statusOfIndexes(ctx, c, &health)
		text += archivesText(&health) + vacuumText(&health) + groupsText(&health) + indexesText(&health, all.Indexes)
		text += denialsText(&health) + noteText(&health) + "\n" + healthText(&health)
	}
	if err := a.PrintResult(all, "%s", text); err != nil {
		return err
	}
	switch {
	case healthErr == nil && check && health.State == api.HealthOutage:
		return cli.CommandExit(cli.ExitError) // the output has the reason
	case healthErr == nil:
		return nil
	case check:
		return &cli.CodedError{Code: cli.ExitError, Err: fmt.Errorf("--check: the health is not known: %w", healthErr)}
	case a.AsJSON, errors.Is(healthErr, api.ErrForbidden), errors.Is(healthErr, api.ErrNotReady):
		return nil
	}
	return healthErr
}

// archivesText names the archives, so that a cluster which has lost its archiver, such as a restored one, shows that. A standby can have
// none, and shows the age of its data instead.
func archivesText(h *api.Health) string {
	head, summary := "archives: ", "none"
	if i := slices.IndexFunc(h.Checks, func(c api.HealthCheck) bool { return c.Code == "standby" || c.Code == "archives" }); i >= 0 {
		head, summary = h.Checks[i].Code+": ", h.Checks[i].Summary
	}
	var b bytes.Buffer
	writeFolded(&b, head, summary)
	return b.String()
}

// vacuumText has a line for each recent vacuum.
func vacuumText(h *api.Health) string { return checkText(h, "vacuum", "vacuum: ") }

// groupsText counts the consumer groups, if there are any.
func groupsText(h *api.Health) string { return checkText(h, "consumer_groups", "consumer groups: ") }

// statusOfIndexes asks for the indexes only if health knows of some. An error must not hide the health.
func (a *app) statusOfIndexes(ctx context.Context, c *client.Client, h *api.Health) []api.IndexStatus {
	if !slices.ContainsFunc(h.Checks, func(c api.HealthCheck) bool { return c.Code == "indexes" }) {
		return nil
	}
	all, err := c.Indexes(ctx)
	if err != nil {
		a.Note("the indexes are not listed: %v", err)
	}
	return all
}

// indexesText has a line for each index. If they could not be listed, it counts them as health does.
func indexesText(h *api.Health, all []api.IndexStatus) string {
	if len(all) == 0 {
		return checkText(h, "indexes", "indexes: ")
	}
	var b bytes.Buffer
	for i := range all {
		s := &all[i]
		summary := fmt.Sprintf("%s; %s; misfits: %s", cli.IndexState(s), units.FormatBytes(s.Bytes), cli.MisfitCount(s))
		writeFolded(&b, "index "+s.Name+": ", summary)
	}
	return b.String()
}

// denialsText counts the requests of the last hour that were refused for their token, if there are any.
func denialsText(h *api.Health) string { return checkText(h, "denied_requests", "denied requests: ") }

// noteText says that there are too few partitions for the nodes, if that is so.
func noteText(h *api.Health) string { return checkText(h, "partitions", "note: ") }

// checkText returns the summary of a check behind head, or "" if health lacks that check.
func checkText(h *api.Health, code, head string) string {
	var b bytes.Buffer
	if i := slices.IndexFunc(h.Checks, func(c api.HealthCheck) bool { return c.Code == code }); i >= 0 {
		for line := range strings.SplitSeq(h.Checks[i].Summary, "\n") {
			writeFolded(&b, head, line)
		}
	}
	return b.String()
}

// members returns the nodes that have not left the cluster.
func members(c *api.Cluster) []api.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n api.Node) bool { return n.State == api.NodeLeft })
}

func clusterText(c *api.Cluster) string {
	nodes := members(c)
	text := fmt.Sprintf("cluster %s, epoch %d: %s, up to %d replicas of each, %s\n\n",
		c.ClusterID, c.Epoch, cli.Counted(c.Partitions, "partition"), c.Replication, cli.Counted(len(nodes), "node"))
	text += cli.Table("NAME\tSTATE\tALIVE\tHTTP\tZONE\tWEIGHT\tREPLICAS\tLEADERS\n", nodes, func(n *api.Node) string {
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d", n.Name, n.State, yesNo(n.Alive), n.HTTP, orDash(n.Zone), n.Weight, n.Replicas, n.Leaders)
	})
	builds := versionText(nodes)
	if c.Upgrade != nil {
		builds += upgradeText(c.Upgrade) + "\n"
	}
	if builds != "" {
		text += "\n" + builds
	}
	return text
}

// versionText has a line for each version that nodes tell, with their names unless all run it.
func versionText(nodes []api.Node) string {
	names := make(map[string][]string)
	for i := range nodes {
		if n := &nodes[i]; n.Build != "" {
			names[n.Build] = append(names[n.Build], n.Name)
		}
	}
	text := ""
	for _, build := range slices.Sorted(maps.Keys(names)) {
		text += "version " + orDash(build)
		if len(names[build]) < len(nodes) {
			text += " on " + strings.Join(names[build], ", ")
		}
		text += "\n"
	}
	return text
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func orDash(s string) string {
	quoted := strconv.QuoteToGraphic(s)
	return cmp.Or(quoted[1:len(quoted)-1], "-")
}
