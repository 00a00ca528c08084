package opscmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/units"
)

func (a *app) planCommand() *cobra.Command {
	var (
		r        api.PlanRequest
		add      []string
		replicas string
	)
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "plan",
		Short: "Show what a change of nodes or replicas would move",
		Long: `Show which replicas would move if the nodes or the number of replicas changed,
or if the cluster were regrouped. The command changes nothing. An impossible
plan fails with the same error as the change itself.

A new node is given as NAME or NAME=ZONE.`,
		Example: cli.Examples("ringkv plan --add n4", "ringkv plan --add n4=zone-a --drain n2", "ringkv plan --remove n3",
			"ringkv plan --add n4,n5 --replicas 5", "ringkv plan --regroup"),
		Args: cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, n := range add {
				name, zone, _ := strings.Cut(n, "=")
				r.Add = append(r.Add, api.NewNode{Name: name, Zone: zone})
			}
			if cmd.Flags().Changed("replicas") {
				var err error
				if r.Replicas, err = parseReplicas(replicas); err != nil {
					return cli.UsageError(cmd, fmt.Errorf("--replicas: %w", err))
				}
			}
			switch others := len(r.Add)+len(r.Drain)+len(r.Remove)+r.Replicas > 0; {
			case !others && !r.Regroup:
				return cli.UsageError(cmd, errors.New("name a change: --add, --drain, --remove, --replicas or --regroup"))
			case others && r.Regroup:
				return cli.UsageError(cmd, errors.New("--regroup cannot be combined with other changes; make those first"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				p, err := c.Plan(ctx, r)
				switch {
				case err != nil:
					return err
				case r.Regroup:
					return a.PrintResult(p, "%s\n\n%s", regroupText(&p), planDetails(&p))
				}
				return a.PrintResult(p, "%s\n\n%s", planText(&r, &p), planDetails(&p))
			})
		},
	})
	cmd.Flags().StringSliceVar(&add, "add", nil, "new node, as NAME or NAME=ZONE; repeatable")
	cmd.Flags().StringSliceVar(&r.Drain, "drain", nil, "node to drain; repeatable")
	cmd.Flags().StringSliceVar(&r.Remove, "remove", nil, "node to remove; repeatable")
	cmd.Flags().StringVar(&replicas, "replicas", "", "new `number` of replicas of each partition")
	cmd.Flags().BoolVar(&r.Regroup, "regroup", false, "show what ringkv regroup would copy and gain")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON")
	return cmd
}

// planDetails returns what each node would hold, and the warnings.
func planDetails(p *api.Plan) string {
	text := cli.Table("NAME\tREPLICAS\tLEADERS\n", p.Nodes, func(n *api.PlannedNode) string {
		return fmt.Sprintf("%s\t%d\t%d", output.Escape(n.Name), n.Replicas, n.Leaders)
	})
	for _, remark := range planRemarks(p) {
		text += "\n" + remark + "\n"
	}
	return text
}

// planRemarks returns a line for each warning, and for the note.
func planRemarks(p *api.Plan) (lines []string) {
	for _, warning := range p.Warnings {
		lines = append(lines, "warning: "+output.Escape(warning))
	}
	if p.Note != "" {
		lines = append(lines, "note: "+output.Escape(p.Note))
	}
	return lines
}

// planText is a plan in a sentence.
func planText(r *api.PlanRequest, p *api.Plan) string {
	text := fmt.Sprintf("%s, %s, to copy", cli.Counted(p.ReplicasMoved, "replica"), units.FormatBytes(p.Bytes))
	if p.IndexBytes > 0 {
		text += fmt.Sprintf("; %s of index entries to build", units.FormatBytes(p.IndexBytes))
	}
	if deleted := len(p.Moves) - p.ReplicasMoved; r.Replicas != 0 && deleted > 0 {
		text += fmt.Sprintf("; %d to delete", deleted)
	}
	if d := time.Duration(p.Seconds * float64(time.Second)).Round(time.Second); d > 0 {
		text += fmt.Sprintf("; takes %v or more", d)
	}
	return text
}

// showPlan prints what a change is about to move, on standard error. It prints nothing if the node can't tell.
func (a *app) showPlan(ctx context.Context, c *client.Client, r api.PlanRequest) {
	p, err := c.Plan(ctx, r)
	if err != nil {
		return // the change itself says why it can't be made
	}
	_, _ = fmt.Fprintln(a.Stderr, planText(&r, &p))
	for _, remark := range planRemarks(&p) {
		_, _ = fmt.Fprintln(a.Stderr, remark)
	}
}
