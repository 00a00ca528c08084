package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

func (a *app) exportCommand() *cobra.Command {
	var opts client.ExportOptions
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "export [PREFIX]",
		Short: "Write keys and values as JSON lines",
		Long: `Write all keys with a prefix, or all keys, to standard output in byte order: one
JSON object per line, with value, content type and remaining TTL. A key or value
that is not UTF-8 is written in base64, as key_b64 or value_b64.

The last line contains the number of keys. Without it the file is incomplete,
and "ringkv import" refuses it.

A key that is written during the export may appear with its old or its new
value. With --snapshot, all keys are exported as of one point in time. A
snapshot may delay writes to its keys by 200 ms, or by up to 2 s between distant
nodes. It fails if a node fails. For a slow reader, the snapshot is buffered in
TMPDIR.`,
		Example: cli.Examples("ringkv export > data.ndjson", "ringkv export user/ | gzip > users.ndjson.gz"),
		Args:    cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: a.Run(func(ctx context.Context, c *client.Client, args []string) error {
			opts.Prefix = strings.Join(args, "")
			if !opts.Snapshot { // the client continues a stream that the node has cut
				return a.export(ctx, c, opts, a.Stdout)
			}
			return cli.WithBacklog(ctx, a.Stdout, 0, func(out io.Writer) error { return a.export(ctx, c, opts, out) })
		}),
	})
	cmd.Flags().BoolVar(&opts.Snapshot, "snapshot", false, "export all keys as of one point in time")
	a.AcceptPrefix(cmd, true)
	return cmd
}

func (a *app) export(ctx context.Context, c *client.Client, opts client.ExportOptions, out io.Writer) error {
	p := a.NewKeyProgress("exported")
	if output.IsTerminal(a.Stdout) {
		p.Show = nil // it would stand in front of the keys
	}
	defer p.End()
	opts.Progress = func(keys int) { p.Set(int64(keys), 0) }
	n, err := c.Export(ctx, out, opts)
	if failed := (*client.Error)(nil); err != nil && !errors.As(err, &failed) {
		return fmt.Errorf("standard output after %d keys: %w", n, err)
	}
	if err != nil {
		return fmt.Errorf("the export is incomplete, it ends after %d keys: %w", n, err)
	}
	return nil
}
