package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

func (a *app) getCommand() *cobra.Command {
	var stale bool
	cmd := a.clientCommand(&cobra.Command{
		Use:   "get KEY",
		Short: "Print the value of a key",
		Long: `Print the value of a key without changes. On a terminal, a newline is added, and
control characters are escaped.

Exit code 3 if the key does not exist.`,
		Example: examples("ringkv get greeting", "ringkv get photo > photo.jpg", "ringkv get greeting --json"),
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE: a.run(func(ctx context.Context, c *client.Client, args []string) error {
			return a.get(ctx, c, args[0], stale)
		}),
	})
	cmd.Flags().BoolVar(&stale, "stale", false, "read from any replica; the value may be outdated")
	cmd.Flags().BoolVar(&a.asJSON, "json", false, "print value and metadata as JSON")
	return cmd
}

func (a *app) get(ctx context.Context, c *client.Client, key string, stale bool) error {
	var opts []client.GetOption
	if stale {
		opts = append(opts, client.Stale())
	}
	item, err := c.Get(ctx, key, opts...)
	if err != nil {
		return err
	}
	if a.asJSON {
		return a.printJSON(detail(item))
	}
	if _, err := a.stdout.Write(item.Value); err != nil {
		return err
	}
	if output.IsTerminal(a.stdout) {
		_, err = io.WriteString(a.stdout, "\n")
	}
	return err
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
