package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

func (a *app) watchCommand() *cobra.Command {
	var o watchFlags
	cmd := a.clientCommand(&cobra.Command{
		Use:   "watch [PREFIX]",
		Short: "Print changes as they happen",
		Long: `Print the changes of all keys with a prefix until interrupted. Each line has
three columns, separated by tabs: the kind of change (put, delete or expire),
the new version, and the key. A key that is not printable text is quoted as in
Go.

With --values, the value of a put follows after a tab, quoted in the same way.
With --json, each line is a JSON object. Its cursor marks the position after
that change: to continue there later, at any node, pass it to --cursor.

If a node fails, the watch continues at another one. No change is missing or
printed twice. While no node can serve it, the command waits and prints nothing.`,
		Example: examples("ringkv watch", "ringkv watch user/ --values", "ringkv watch acct/ --json --limit 10"),
		Args:    usageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.limit < 0 {
				return usageError(cmd, fmt.Errorf("--limit %d: want 0 or more", o.limit))
			}
			return a.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				return a.watch(ctx, cmd.Context(), c, strings.Join(args, ""), o)
			})
		},
	})
	cmd.Flags().StringVar(&o.cursor, "cursor", "", "continue after this cursor, which an earlier watch of the same prefix printed")
	cmd.Flags().IntVar(&o.limit, "limit", 0, "stop after this many changes; 0: no limit")
	cmd.Flags().BoolVar(&o.values, "values", false, "also print the values")
	cmd.Flags().BoolVar(&a.asJSON, "json", false, "print JSON lines, with values and cursors")
	return cmd
}

// watchFlags are the flags of watch.
type watchFlags struct {
	cursor string
	limit  int
	values bool
}

// watch prints changes until ctx ends. startCtx limits only the time until the watch has started.
func (a *app) watch(startCtx, ctx context.Context, c *client.Client, prefix string, o watchFlags) error {
	var opts []client.WatchOption
	if o.cursor != "" {
		opts = append(opts, client.WatchFrom(o.cursor))
	}
	w, err := c.Watch(startCtx, prefix, opts...)
	if err != nil {
		return err
	}
	defer w.Close()
	for n := 0; o.limit == 0 || n < o.limit; n++ {
		e, err := w.Next(ctx)
		switch {
		case err != nil && interrupted(ctx, err):
			return nil
		case err != nil:
			return err
		}
		if err := a.printEvent(&e, o.values); err != nil {
			return err
		}
	}
	return nil
}

// printEvent prints an event immediately.
func (a *app) printEvent(e *client.Event, values bool) error {
	var line []byte
	if a.asJSON {
		line = appendWatchJSON(nil, e)
	} else {
		line = append(append(line, e.Kind...), '\t')
		line = strconv.AppendUint(line, uint64(e.Version), 10)
		line = appendPlain(append(line, '\t'), e.Key)
		if values && e.Value != nil {
			line = appendPlain(append(line, '\t'), string(e.Value))
		}
	}
	_, err := a.stdout.Write(append(line, '\n'))
	return err
}

// appendWatchJSON appends an event as a JSON object with its kind, the fields of an api.WatchChange, and its cursor.
func appendWatchJSON(dst []byte, e *client.Event) []byte {
	change := api.WatchChange{Key: []byte(e.Key), Value: e.Value, Version: e.Version, Txn: e.Txn}
	cursor, _ := json.Marshal(e.Cursor) // cannot fail for a string
	dst = append(append(append(dst, `{"event":"`...), e.Kind...), `",`...)
	dst = append(dst, change.AppendJSON(nil)[1:]...)
	return append(append(append(dst[:len(dst)-1], `,"cursor":`...), cursor...), '}')
}
