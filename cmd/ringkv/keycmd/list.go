package keycmd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/storage/command"
)

func (a *app) listCommand() *cobra.Command {
	var (
		opts   client.ListOptions
		filter filterFlags
		wanted listingOutput
	)
	cmd := a.ClientCommand(&cobra.Command{
		Use:     "list [PREFIX]",
		Aliases: []string{"ls"},
		Short:   "List keys in byte order",
		Long: `List keys in byte order, one per line. A key that is not printable text is
quoted as in Go.

` + outputHelp + `

With --delimiter /, all keys of a folder below PREFIX become one line, which
ends in / and has no value. In JSON it is {"prefix":"…"}.

The list includes all writes that were acknowledged before the command started,
and possibly some later ones. It may show only a part of a transaction. With
--snapshot, it shows all keys as of one point in time. A snapshot may delay
writes to its keys by 200 ms, or by up to 2 s between distant nodes. For a slow
reader, the snapshot is buffered in TMPDIR.

` + filterHelp,
		Example: cli.Examples("ringkv list", "ringkv list user/ --values --limit 10", "ringkv list log/ --reverse --limit 10",
			"ringkv list user/ --delimiter /", "ringkv list --start b --end d --json", "ringkv list order/ --where /state=paid",
			"ringkv list order/ --snapshot --column /seller --column /total > orders.csv"),
		Args: cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.Prefix = strings.Join(args, "")
			if err := cmp.Or(a.checkOutput(&wanted), checkList(&opts, &filter, &wanted)); err != nil {
				return cli.UsageError(cmd, err)
			}
			opts.KeysOnly = a.printsOnlyKeys(&wanted)
			return a.filtered(cmd, &filter, func(where []client.Filter) error {
				opts.Where, opts.OnMisfits = where, filter.onMisfits
				return a.list(cmd, opts, &wanted)
			})
		},
	})
	cmd.Flags().Lookup("timeout").Usage = cli.ListingTimeout
	cmd.Flags().StringVar(&opts.Start, "start", "", "start at this key; a whole key, with the prefix")
	cmd.Flags().StringVar(&opts.End, "end", "", "stop before this key; a whole key, with the prefix")
	cmd.Flags().StringVar(&opts.Delimiter, "delimiter", "", "group keys into folders at this delimiter")
	cmd.Flags().IntVar(&opts.Limit, "limit", 0, "maximum number of keys; 0: no limit")
	cmd.Flags().BoolVar(&opts.Reverse, "reverse", false, "list the last key first")
	cmd.Flags().BoolVar(&opts.Snapshot, "snapshot", false, "list all keys as of one point in time")
	filter.addTo(cmd, api.MisfitsReport)
	a.outputFlags(cmd, &wanted)
	a.AcceptPrefix(cmd, true)
	return cmd
}

// checkList validates the flags of list.
func checkList(o *client.ListOptions, filter *filterFlags, wanted *listingOutput) error {
	switch {
	case o.Limit < 0:
		return fmt.Errorf("--limit %d: want 0 or more", o.Limit)
	case o.Snapshot && o.Delimiter != "":
		return errors.New("want either --snapshot or --delimiter")
	case len(filter.where) > 0 && o.Delimiter != "":
		return errors.New("--where and --where-null need values, and the folders of --delimiter have none: leave one out")
	case wanted.isCSV() && o.Delimiter != "":
		return errors.New("--column needs values, and the folders of --delimiter have none: leave one out")
	}
	return checkKeyRange(o.Prefix, o.Start, o.End)
}

// checkKeyRange validates --start and --end if they are keys.
func checkKeyRange(prefix, start, end string) error {
	if field, reason := command.MistakenBound([]byte(prefix), []byte(start), []byte(end)); field != "" {
		return fmt.Errorf("--%s is invalid: %s", field, reason)
	}
	return nil
}

func (a *app) list(cmd *cobra.Command, opts client.ListOptions, wanted *listingOutput) error {
	return a.printListing(cmd, opts.Snapshot, func(ctx context.Context, c *client.Client, out io.Writer) error {
		return a.printItems(c.List(ctx, opts), wanted, out)
	})
}

// printListing prints what fill writes. Pages can wait for the reader; a snapshot and a time limit cannot.
func (a *app) printListing(cmd *cobra.Command, snapshot bool, fill func(context.Context, *client.Client, io.Writer) error) error {
	timeout, err := cli.GivenTimeout(cmd)
	if err != nil {
		return err
	}
	write := func(w io.Writer) error {
		return a.WithTimeout(cmd, timeout, func(ctx context.Context, c *client.Client) error {
			out := bufio.NewWriter(w)
			return cmp.Or(fill(ctx, c, out), out.Flush())
		})
	}
	if snapshot || timeout > 0 {
		return cli.WithBacklog(cmd.Context(), a.Stdout, timeout, write)
	}
	return write(a.Stdout)
}

func (a *app) printItems(items iter.Seq2[client.Item, error], wanted *listingOutput, out io.Writer) error {
	if wanted.isCSV() {
		return a.printCSV(items, wanted, out)
	}
	for item, err := range items {
		if err != nil {
			return err
		}
		var line []byte
		switch {
		case a.AsJSON && item.Folded:
			line = foldedJSON(item.Key)
		case a.AsJSON:
			it := api.Item{Key: []byte(item.Key), Value: item.Value, Version: item.Version, TTL: item.TTL}
			line = it.AppendJSON(nil)
		case !wanted.values, item.Folded:
			line = cli.AppendPlain(nil, item.Key)
		default:
			line = cli.AppendPlain(append(cli.AppendPlain(nil, item.Key), '\t'), string(item.Value))
		}
		if _, err := out.Write(append(line, '\n')); err != nil {
			return err
		}
	}
	return nil
}

// foldedJSON returns the JSON of the common beginning of some keys.
func foldedJSON(prefix string) []byte {
	var value any = map[string]string{"prefix": prefix}
	if !utf8.ValidString(prefix) {
		value = map[string][]byte{"prefix_b64": []byte(prefix)}
	}
	line, _ := json.Marshal(value) // cannot fail for text and bytes
	return line
}
