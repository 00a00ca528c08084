package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

func (a *app) listCommand() *cobra.Command {
	var (
		opts   client.ListOptions
		values bool
	)
	cmd := a.clientCommand(&cobra.Command{
		Use:     "list [PREFIX]",
		Aliases: []string{"ls"},
		Short:   "List keys in byte order",
		Long: `List keys in byte order, one per line. A key that is not printable text is
quoted as in Go.

With --values, the value follows after a tab, quoted in the same way. With
--json, each line is a JSON object.

The list includes all writes that were acknowledged before the command started,
and possibly some of the later ones. It may show half of a transaction. With
--snapshot it shows all keys as of one moment, and may delay writes to them by
200 ms.`,
		Example: examples("ringkv list", "ringkv list user/ --values --limit 10", "ringkv list log/ --reverse --limit 10",
			"ringkv list --start b --end d --json"),
		Args: usageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if opts.Limit < 0 {
				return usageError(cmd, fmt.Errorf("--limit %d: want 0 or more", opts.Limit))
			}
			opts.Prefix = strings.Join(args, "")
			opts.KeysOnly = !values && !a.asJSON
			return a.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				return a.list(ctx, c, opts)
			})
		},
	})
	cmd.Flags().StringVar(&opts.Start, "start", "", "start at this key")
	cmd.Flags().StringVar(&opts.End, "end", "", "stop before this key")
	cmd.Flags().IntVar(&opts.Limit, "limit", 0, "maximum number of keys; 0: no limit")
	cmd.Flags().BoolVar(&opts.Reverse, "reverse", false, "list the last key first")
	cmd.Flags().BoolVar(&opts.Snapshot, "snapshot", false, "list all keys as of one moment")
	cmd.Flags().BoolVar(&values, "values", false, "also print the values")
	cmd.Flags().BoolVar(&a.asJSON, "json", false, "print JSON lines, with values and versions")
	return cmd
}

func (a *app) list(ctx context.Context, c *client.Client, opts client.ListOptions) error {
	out := bufio.NewWriter(a.stdout)
	return cmp.Or(printItems(ctx, c, opts, a.asJSON, out), out.Flush())
}

func printItems(ctx context.Context, c *client.Client, opts client.ListOptions, asJSON bool, out io.Writer) error {
	for item, err := range c.List(ctx, opts) {
		if err != nil {
			return err
		}
		var line []byte
		switch {
		case asJSON:
			it := api.Item{Key: []byte(item.Key), Value: item.Value, Version: item.Version, TTL: item.TTL}
			line = it.AppendJSON(nil)
		case opts.KeysOnly:
			line = appendPlain(nil, item.Key)
		default:
			line = appendPlain(append(appendPlain(nil, item.Key), '\t'), string(item.Value))
		}
		if _, err := out.Write(append(line, '\n')); err != nil {
			return err
		}
	}
	return nil
}

// appendPlain appends s as it is if it is printable text that does not look quoted, and quotes it otherwise.
func appendPlain(dst []byte, s string) []byte {
	plain := utf8.ValidString(s) && s != "" && s[0] != '"' &&
		!strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
	if plain {
		return append(dst, s...)
	}
	return strconv.AppendQuote(dst, s)
}
