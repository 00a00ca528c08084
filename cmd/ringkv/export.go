package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

func (a *app) exportCommand() *cobra.Command {
	return a.streamCommand(&cobra.Command{
		Use:   "export [PREFIX]",
		Short: "Write keys and values as JSON lines",
		Long: `Write all keys with a prefix, or all keys, to standard output in byte order: one
JSON object per line, with value, content type and remaining TTL. A key or value
that is not UTF-8 is written in base64, as key_b64 or value_b64.

The last line has the number of keys. Without it the file is incomplete, and
"ringkv import" refuses it.

The export is not one snapshot: keys that are written meanwhile may have their
old or their new value.`,
		Example: examples("ringkv export > data.ndjson", "ringkv export user/ | gzip > users.ndjson.gz"),
		Args:    usageArgs(cobra.MaximumNArgs(1)),
		RunE: a.run(func(ctx context.Context, c *client.Client, args []string) error {
			return a.export(ctx, c, strings.Join(args, ""))
		}),
	})
}

func (a *app) export(ctx context.Context, c *client.Client, prefix string) error {
	p := a.newKeyProgress("exported")
	if output.IsTerminal(a.stdout) {
		p.show = nil // it would stand in front of the keys
	}
	defer p.end()
	n, err := c.Export(ctx, a.stdout, client.ExportOptions{Prefix: prefix, Progress: func(keys int) { p.set(int64(keys), 0) }})
	if failed := (*client.Error)(nil); err != nil && !errors.As(err, &failed) {
		return fmt.Errorf("standard output after %d keys: %w", n, err)
	}
	if err != nil {
		return fmt.Errorf("the export is incomplete, it ends after %d keys: %w", n, err)
	}
	return nil
}
