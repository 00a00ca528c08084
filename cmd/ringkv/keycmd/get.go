package keycmd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

func (a *app) getCommand() *cobra.Command {
	var stale bool
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "get KEY…",
		Short: "Print the values of keys",
		Long: `Print the value of a key without changes. On a terminal, a newline is added, and
control characters are escaped.

With several keys, print a line for each key that exists, as list --values does.
Each key is read separately. To read several keys atomically, use "ringkv txn
--get".

With --prefix, print all keys that begin with the argument, as list --values
does.

Exit code 3 if a key does not exist.`,
		Example: cli.Examples("ringkv get greeting", "ringkv get photo > photo.jpg", "ringkv get greeting --json", "ringkv get acct/1 acct/2"),
		Args:    cli.UsageArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var opts []client.GetOption
			isPrefix := cmd.Flags().Changed("prefix")
			if stale && isPrefix {
				return cli.UsageError(cmd, errors.New("--stale is only for single keys: leave it out with --prefix"))
			}
			if isPrefix {
				return a.list(cmd, client.ListOptions{Prefix: args[0]}, &listingOutput{values: true})
			}
			if stale {
				opts = append(opts, client.Stale())
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				if len(args) > 1 {
					return a.getMany(ctx, c, args, opts)
				}
				return a.get(ctx, c, args[0], opts)
			})
		},
	})
	cmd.Flags().Lookup("timeout").Usage = cli.ListingTimeout
	cmd.Flags().BoolVar(&stale, "stale", false, "read from any replica; the value may be outdated")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print value and metadata as JSON")
	a.AcceptPrefix(cmd, false)
	return cmd
}

func (a *app) get(ctx context.Context, c *client.Client, key string, opts []client.GetOption) error {
	item, err := c.Get(ctx, key, opts...)
	if err != nil {
		return err
	}
	if a.AsJSON {
		return a.PrintJSON(detail(item))
	}
	if _, err := a.Stdout.Write(item.Value); err != nil {
		return err
	}
	if output.IsTerminal(a.Stdout) {
		_, err = io.WriteString(a.Stdout, "\n")
	}
	return err
}

// getMany prints the keys that it can read. Its error is the first one that is worse than an absent key, or else names all absent keys.
func (a *app) getMany(ctx context.Context, c *client.Client, keys []string, opts []client.GetOption) error {
	results, failure := c.GetMany(ctx, keys, opts...)
	out := bufio.NewWriter(a.Stdout)
	var absent []string
	for i, r := range results {
		var line []byte
		switch {
		case errors.Is(r.Err, client.ErrNotFound):
			absent = append(absent, strconv.Quote(keys[i]))
			continue
		case r.Err != nil:
			continue
		case a.AsJSON:
			line = detail(r.Item)
		default:
			line = cli.AppendPlain(append(cli.AppendPlain(nil, r.Key), '\t'), string(r.Value))
		}
		_, _ = out.Write(append(line, '\n')) // Flush returns the error
	}
	if failure == nil && absent != nil {
		failure = fmt.Errorf("get %s: %w", strings.Join(absent, ", "), client.ErrNotFound)
	}
	return cmp.Or(out.Flush(), failure)
}

// detail returns the output of get --json: an item as in a listing, with the metadata that listings do not contain.
func detail(it client.Item) json.RawMessage {
	listed := api.Item{Key: []byte(it.Key), Value: append([]byte{}, it.Value...), Version: it.Version, TTL: it.TTL} // nil would omit the value
	b := listed.AppendJSON(nil)
	contentType, _ := json.Marshal(it.ContentType) // cannot fail for a string
	b = fmt.Appendf(b[:len(b)-1], `,"content_type":%s`, contentType)
	if it.ContentEncoding != "" {
		b = fmt.Appendf(b, `,"content_encoding":%q`, it.ContentEncoding) // ASCII without quotes, so %q is valid JSON
	}
	return fmt.Appendf(b, `,"partition":%d}`, it.Partition)
}
