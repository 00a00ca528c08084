package opscmd

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/units"
)

func (a *app) topCommand() *cobra.Command {
	var (
		limit int
		once  bool
	)
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "top",
		Short: "Show the busiest clients and keys",
		Long: `Show the busiest clients and keys of the last 10 s. Also show the contended
keys: those for which requests have waited in the last minute. Figures are sums
over all nodes, for HTTP and the Redis port. On a terminal they are refreshed
until Ctrl-C.

A client is identified by the name of its token, or else by its address. A name
that it gives itself follows in parentheses. SHARE is its part of the work of
all clients, estimated from requests, keys, bytes and scripts. KEYS/S counts
keys that were read, listed or written. WORK/S is its work at the node where it
has the most, which "ringkv token limit" limits. WAIT is the mean time that its
requests have waited to start. Keys are sampled, so their rates are
approximate. A key is listed as busy from about 20 requests a second.

The token needs the permission "monitor". The output contains only keys that the
token may read.`,
		Example: cli.Examples("ringkv top", "ringkv top --once --limit 20", "ringkv top --json"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 1 {
				return cli.UsageError(cmd, fmt.Errorf("--limit %d: want 1 or more", limit))
			}
			a.Endless = !once && !a.AsJSON && output.IsTerminal(a.Stdout)
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				if !a.Endless {
					return a.printTop(ctx, c, limit)
				}
				timeout, _ := cli.TimeoutOf(cmd) // WithClient has checked it
				return a.refresh(cmd.Context(), timeout, func(ctx context.Context) (string, error) { return a.topScreen(ctx, c, limit) })
			})
		},
	})
	cmd.Flags().IntVar(&limit, "limit", 10, "maximum number of rows in each table")
	cmd.Flags().BoolVar(&once, "once", false, "print once, even on a terminal")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print once, as JSON")
	return cmd
}

func (a *app) printTop(ctx context.Context, c *client.Client, limit int) error {
	hot, err := c.Hot(ctx)
	if err != nil {
		return err
	}
	top := newTopLists(&hot, limit)
	return a.PrintResult(top, "%s", top.text())
}

// topScreen returns the tables, cut to the terminal: otherwise the busiest client would scroll away.
func (a *app) topScreen(ctx context.Context, c *client.Client, limit int) (string, error) {
	hot, err := c.Hot(ctx)
	if err != nil {
		return "", err
	}
	width, height := output.Size(a.Stdout)
	return cutLines(topTextWithin(&hot, limit, height), width), nil
}

// topTextWithin returns the tables with as many rows as leave a line of the height for the cursor. A height of 0 is unknown.
func topTextWithin(hot *api.Hot, limit, height int) string {
	if height == 0 {
		return newTopLists(hot, limit).text()
	}
	for rows := min(limit, height); ; rows-- {
		if text := newTopLists(hot, rows).text(); rows == 1 || strings.Count(text, "\n") < height {
			return text
		}
	}
}

// cutLines cuts each line that is longer than width, and ends it with an ellipsis. A width of 0 is no limit.
func cutLines(text string, width int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if row := []rune(line); width > 0 && len(row) > width {
			lines[i] = string(row[:width-1]) + "…"
		}
	}
	return strings.Join(lines, "\n")
}

// topLists is what "ringkv top" shows.
type topLists struct {
	Clients     []api.ClientLoad   `json:"clients"` // nil if the cluster does not count them
	Keys        []api.ContendedKey `json:"keys"`
	Contended   []api.ContendedKey `json:"contended_keys"`
	SilentNodes []string           `json:"silent_nodes,omitempty"`
}

func newTopLists(hot *api.Hot, limit int) *topLists {
	return &topLists{
		Clients:     hot.Clients[:min(limit, len(hot.Clients))],
		Keys:        highestKeys(hot.Keys, limit, func(k api.ContendedKey) float64 { return k.RequestsPerSecond }),
		Contended:   highestKeys(hot.Keys, limit, func(k api.ContendedKey) float64 { return k.ConflictsPerMinute }),
		SilentNodes: hot.SilentNodes,
	}
}

// highestKeys returns up to limit keys whose figure is above 0, the highest first.
func highestKeys(all []api.ContendedKey, limit int, figure func(api.ContendedKey) float64) []api.ContendedKey {
	keys := slices.DeleteFunc(append([]api.ContendedKey{}, all...), func(k api.ContendedKey) bool { return figure(k) <= 0 })
	slices.SortStableFunc(keys, func(a, b api.ContendedKey) int { return cmp.Compare(figure(b), figure(a)) })
	return keys[:min(limit, len(keys))]
}

// clientsText returns the table of clients. It leaves out the columns of admission if the node that has answered has none.
func clientsText(clients []api.ClientLoad) string {
	header := "SHARE\tREQUESTS/S\tKEYS/S\tDATA/S\t"
	hasWork := slices.ContainsFunc(clients, func(c api.ClientLoad) bool { return c.WorkPerSecond > 0 })
	if hasWork {
		header += "WORK/S\tLIMIT\tWAIT\t"
	}
	return tableOr("No client has sent requests in the last 10 s.", header+"CLIENT\n", clients, func(c *api.ClientLoad) string {
		line := fmt.Sprintf("%.0f%%\t%s\t%s\t%s\t",
			100*c.Share, rateText(c.RequestsPerSecond), rateText(c.KeysPerSecond), units.FormatBytes(int64(c.BytesPerSecond)))
		if hasWork {
			line += fmt.Sprintf("%s\t%s\t%.0f ms\t", rateText(c.WorkPerSecond), limitText(c.MaxWork), c.WaitMs)
		}
		return line + string(cli.AppendPlain(nil, c.Name))
	})
}

func (t *topLists) text() string {
	parts := []string{
		clientsText(t.Clients),
		tableOr("No key that you may read is busy.", "REQUESTS/S\tBUSY KEY\n", t.Keys, func(k *api.ContendedKey) string {
			return fmt.Sprintf("%s\t%s", rateText(k.RequestsPerSecond), hotKeyText(k))
		}),
		tableOr("No key that you may read is contended.", "WAITS/MIN\tWAIT P99\tCONTENDED KEY\n", t.Contended, func(k *api.ContendedKey) string {
			return fmt.Sprintf("%.0f\t%.0f ms\t%s", k.ConflictsPerMinute, k.WaitP99Ms, hotKeyText(k))
		}),
	}
	if len(t.SilentNodes) > 0 {
		parts = append(parts, fmt.Sprintf("Not included, because they do not answer: %s\n", cli.AppendPlain(nil, strings.Join(t.SilentNodes, ", "))))
	}
	return strings.Join(parts, "\n")
}

// tableOr is table, or the line none if there are no rows.
func tableOr[T any](none, header string, rows []T, line func(*T) string) string {
	if len(rows) == 0 {
		return none + "\n"
	}
	return cli.Table(header, rows, line)
}

func rateText(perSecond float64) string {
	if perSecond < 10 {
		return fmt.Sprintf("%.1f", perSecond)
	}
	return fmt.Sprintf("%.0f", perSecond)
}

func hotKeyText(k *api.ContendedKey) []byte {
	binary, _ := base64.StdEncoding.DecodeString(k.KeyB64) // a node has encoded it
	return cli.AppendPlain(nil, k.Key+string(binary))
}
