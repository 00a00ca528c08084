package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

func (a *app) planCommand() *cobra.Command {
	var (
		t        target
		r        api.PlanRequest
		add      []string
		replicas string
		asJSON   bool
	)
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "Show what a change of nodes or replicas would move",
		Long: `Show what a change of the nodes or of the number of replicas would move,
without making it. What can't be done fails as the change itself would.

A new node is given as NAME or NAME=ZONE.`,
		Example: examples("ringkv plan --add n4", "ringkv plan --add n4=zone-a --drain n2", "ringkv plan --remove n3", "ringkv plan --add n4,n5 --replicas 5"),
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, n := range add {
				name, zone, _ := strings.Cut(n, "=")
				r.Add = append(r.Add, api.NewNode{Name: name, Zone: zone})
			}
			if cmd.Flags().Changed("replicas") {
				var err error
				if r.Replicas, err = parseReplicas(replicas); err != nil {
					return usageError(cmd, fmt.Errorf("--replicas: %w", err))
				}
			}
			if len(r.Add)+len(r.Drain)+len(r.Remove)+r.Replicas == 0 {
				return usageError(cmd, errors.New("name a change: --add, --drain, --remove or --replicas"))
			}
			return a.withClient(cmd, &t, func(ctx context.Context, c *client.Client) error {
				p, err := c.Plan(ctx, r)
				switch {
				case err != nil:
					return err
				case asJSON:
					return a.printJSON(p)
				}
				return a.printPlan(&r, &p)
			})
		},
	}
	t.flags(cmd)
	cmd.Flags().StringSliceVar(&add, "add", nil, "new node, as NAME or NAME=ZONE; repeatable")
	cmd.Flags().StringSliceVar(&r.Drain, "drain", nil, "node to drain; repeatable")
	cmd.Flags().StringSliceVar(&r.Remove, "remove", nil, "node to remove; repeatable")
	cmd.Flags().StringVar(&replicas, "replicas", "", "new `number` of replicas of each partition")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func (a *app) printPlan(r *api.PlanRequest, p *api.Plan) error {
	_, _ = fmt.Fprintf(a.stdout, "%s\n\n", planText(r, p))
	w := a.table()
	_, _ = fmt.Fprintln(w, "NAME\tREPLICAS\tLEADERS")
	for _, n := range p.Nodes {
		_, _ = fmt.Fprintf(w, "%s\t%d\t%d\n", output.Escape(n.Name), n.Replicas, n.Leaders)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, warning := range p.Warnings {
		if _, err := fmt.Fprintf(a.stdout, "\nwarning: %s\n", output.Escape(warning)); err != nil {
			return err
		}
	}
	return nil
}

// planText is a plan in a sentence.
func planText(r *api.PlanRequest, p *api.Plan) string {
	text := fmt.Sprintf("%s, %s, to copy", counted(p.ReplicasMoved, "replica"), byteText(p.Bytes))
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
	_, _ = fmt.Fprintln(a.stderr, planText(&r, &p))
	for _, warning := range p.Warnings {
		_, _ = fmt.Fprintln(a.stderr, "warning: "+output.Escape(warning))
	}
}
