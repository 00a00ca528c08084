package keycmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/units"
)

func (a *app) duCommand() *cobra.Command {
	var limit int
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "du [PREFIX]",
		Short: "Show which prefixes hold the most data",
		Long: `Group the keys with a prefix, or all keys, by the next part of their names. Show
the number of keys and bytes of each part, the largest first. A part ends at the
next / or :, or at the end of the key. Give a part as PREFIX to look inside it.

The bytes are those of keys and values, before replication and compression. A
disk also holds logs, idempotency keys and deleted values.

The entries of indexes follow in a table of their own. It has the indexes whose
records all begin with PREFIX.

The command lists all keys with the prefix, so the nodes read all data under it.
The token needs the permission to read the prefix. The result may omit keys that
are written while the command runs.`,
		Example: cli.Examples("ringkv du", "ringkv du shop/ --limit 50", "ringkv du session: --json"),
		Args:    cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 1 {
				return cli.UsageError(cmd, fmt.Errorf("--limit %d: want 1 or more", limit))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				return a.du(ctx, c, &partCounter{prefix: strings.Join(args, ""), limit: limit})
			})
		},
	})
	cmd.Flags().IntVar(&limit, "limit", 20, "number of parts to show; the others are summed in one line")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	a.AcceptPrefix(cmd, true)
	return cmd
}

func (a *app) du(ctx context.Context, c *client.Client, counter *partCounter) error {
	if err := a.countParts(ctx, c, counter); err != nil {
		return err
	}
	parts, others := counter.result()
	indexes := a.indexesBelow(ctx, c, counter.prefix)
	if a.AsJSON {
		return a.PrintJSON(duJSON(parts, others, counter.total, indexes))
	}
	return a.Printf("%s%s", duTable(parts, others, counter.total), duIndexTable(indexes))
}

// indexUsage is the size of an index's entries.
type indexUsage struct {
	Name  string `json:"name"`
	Bytes int64  `json:"bytes"`
}

// indexesBelow returns the indexes within a prefix, the largest first. A token that may list the prefix may see all of them. An error does
// not end the command, because counting the keys may have taken long.
func (a *app) indexesBelow(ctx context.Context, c *client.Client, prefix string) (below []indexUsage) {
	all, err := c.Indexes(ctx)
	if err != nil {
		a.Note("the entries of indexes are not counted: %v", err)
	}
	for i := range all {
		if s := &all[i]; strings.HasPrefix(s.Prefix, prefix) {
			below = append(below, indexUsage{s.Name, s.Bytes})
		}
	}
	slices.SortStableFunc(below, func(a, b indexUsage) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return below
}

func duIndexTable(indexes []indexUsage) string {
	if len(indexes) == 0 {
		return ""
	}
	return "\n" + cli.Table("SIZE\tINDEX\n", indexes, func(x *indexUsage) string { return units.FormatBytes(x.Bytes) + "\t" + x.Name })
}

// countParts passes all keys of the prefix to counter.
func (a *app) countParts(ctx context.Context, c *client.Client, counter *partCounter) error {
	p := a.NewKeyProgress("counted")
	defer p.End()
	for item, err := range c.List(ctx, client.ListOptions{Prefix: counter.prefix, KeysOnly: true, Sizes: true}) {
		if err != nil {
			return err
		}
		counter.add(item.Key, item.Size)
		p.Set(counter.total.Keys, 0)
	}
	return nil
}

func duTable(parts []keyPart, others otherParts, total keyUsage) string {
	var rows []keyPart
	for _, p := range parts {
		rows = append(rows, keyPart{plain(p.name), p.keyUsage})
	}
	if others.Parts == 1 {
		rows = append(rows, keyPart{"(1 other part)", others.keyUsage})
	} else if others.Parts > 1 {
		rows = append(rows, keyPart{fmt.Sprintf("(%d other parts)", others.Parts), others.keyUsage})
	}
	rows = append(rows, keyPart{"(total)", total})
	return cli.Table("SIZE\tSHARE\tKEYS\tPREFIX\n", rows, func(p *keyPart) string {
		share := float64(p.Bytes) / float64(max(total.Bytes, 1))
		return fmt.Sprintf("%s\t%.0f%%\t%d\t%s", units.FormatBytes(p.Bytes), 100*share, p.Keys, p.name)
	})
}

func duJSON(parts []keyPart, others otherParts, total keyUsage, indexes []indexUsage) any {
	type part struct {
		Prefix    string `json:"prefix,omitempty"`
		PrefixB64 []byte `json:"prefix_b64,omitempty"` // if it is not UTF-8
		keyUsage
	}
	result := struct {
		keyUsage
		Parts   []part       `json:"parts"`
		Others  otherParts   `json:"others"`
		Indexes []indexUsage `json:"indexes,omitempty"`
	}{total, []part{}, others, indexes}
	for _, p := range parts {
		if utf8.ValidString(p.name) {
			result.Parts = append(result.Parts, part{Prefix: p.name, keyUsage: p.keyUsage})
		} else {
			result.Parts = append(result.Parts, part{PrefixB64: []byte(p.name), keyUsage: p.keyUsage})
		}
	}
	return result
}
