package keycmd

import (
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
)

func (a *app) watchCommand() *cobra.Command {
	var o watchFlags
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "watch [PREFIX]",
		Short: "Print changes as they happen",
		Long: `Print the changes of all keys with a prefix until interrupted. Each line has
three columns, separated by tabs: the kind of change (put, delete or expire),
the new version, and the key. A key that is not printable text is quoted as in
Go.

With --key, the argument is one key, not a prefix.

With --initial, the current keys come first, between a line "reset" and a line
"ready". Apply these lines in order, because a key may appear more than once. At
"ready" you have the exact state. If changes were missed, the state is printed
again, beginning with "reset".

With --values, the value of a put follows after a tab, quoted in the same way.
With --json, each line is a JSON object. Its cursor marks the position after
that change: to continue there later, at any node, pass it to --cursor. Before
"ready" the cursor is "initial": it prints the current keys again.

If a node fails, the watch continues at another one. No change is missing or
printed twice. While no node can serve the watch, the command waits, and warns
on standard error after some seconds. It uses only the nodes that you name.
Output for a slow reader is buffered in TMPDIR.`,
		Example: cli.Examples("ringkv watch", "ringkv watch user/ --values", "ringkv watch acct/ --json --limit 10",
			"ringkv watch config --key --initial --values"),
		Args: cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.limit < 0 {
				return cli.UsageError(cmd, fmt.Errorf("--limit %d: want 0 or more", o.limit))
			}
			if o.key && cmd.Flags().Changed("prefix") {
				return cli.UsageError(cmd, errors.New("want either --key or --prefix"))
			}
			if o.key && len(args) == 0 {
				return cli.UsageError(cmd, errors.New("--key needs the key as an argument"))
			}
			a.Endless = true
			// Without a backlog, a pause of the reader would restart the state of --initial, and could outlast the nodes' changes.
			err := cli.WithBacklog(cmd.Context(), a.Stdout, 0, func(out io.Writer) error {
				printing := *a
				printing.Stdout = out
				return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
					return printing.watch(ctx, cmd.Context(), c, strings.Join(args, ""), o)
				})
			})
			if cli.Interrupted(cmd.Context(), err) {
				return nil
			}
			return err
		},
	})
	cmd.Flags().StringVar(&o.cursor, "cursor", "", "continue after this cursor, which an earlier watch of the same prefix printed")
	cmd.Flags().IntVar(&o.limit, "limit", 0, "stop after this many changes, not counting the keys of --initial; 0: no limit")
	cmd.Flags().BoolVar(&o.key, "key", false, "watch exactly one key: the argument is not a prefix")
	cmd.Flags().BoolVar(&o.initial, "initial", false, "print the current keys first; with --cursor, only if the cursor is too old")
	cmd.Flags().BoolVar(&o.values, "values", false, "also print the values")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON lines, with values and cursors")
	a.AcceptPrefix(cmd, true)
	return cmd
}

// watchFlags are the flags of watch.
type watchFlags struct {
	cursor  string
	limit   int
	values  bool
	key     bool
	initial bool
}

// watch prints changes until ctx ends. startCtx limits only the time until the watch has started.
func (a *app) watch(startCtx, ctx context.Context, c *client.Client, prefix string, o watchFlags) error {
	var opts []client.WatchOption
	if o.cursor != "" {
		opts = append(opts, client.WatchFrom(o.cursor))
	}
	if o.key {
		opts = append(opts, client.WatchKey())
	}
	if o.initial {
		opts = append(opts, client.WatchInitial())
	}
	w, err := c.Watch(startCtx, prefix, opts...)
	if err != nil {
		return err
	}
	defer w.Close()
	for n := 0; o.limit == 0 || n < o.limit; {
		e, err := w.Next(ctx)
		switch {
		case err != nil && cli.Interrupted(ctx, err):
			return nil
		case err != nil:
			return err
		}
		if err := a.printEvent(&e, o.values); err != nil {
			return err
		}
		if e.Key != "" && e.Cursor != client.CursorInitial {
			n++
		}
	}
	return nil
}

// printEvent prints an event immediately.
func (a *app) printEvent(e *client.Event, values bool) error {
	var line []byte
	switch {
	case a.AsJSON:
		line = appendWatchJSON(nil, e)
	case e.Key == "": // reset, ready
		line = []byte(e.Kind)
	default:
		line = append(append(line, e.Kind...), '\t')
		line = strconv.AppendUint(line, uint64(e.Version), 10)
		line = cli.AppendPlain(append(line, '\t'), e.Key)
		if values && e.Value != nil {
			line = cli.AppendPlain(append(line, '\t'), string(e.Value))
		}
	}
	_, err := a.Stdout.Write(append(line, '\n'))
	return err
}

// appendWatchJSON appends an event as a JSON object: its kind, the fields of an api.WatchChange if it is a change, and its cursor.
func appendWatchJSON(dst []byte, e *client.Event) []byte {
	dst = append(append(append(dst, `{"event":"`...), e.Kind...), '"')
	if e.Key != "" {
		change := api.WatchChange{Key: []byte(e.Key), Value: e.Value, Version: e.Version, Txn: e.Txn}
		fields := change.AppendJSON(nil)
		dst = append(append(dst, ','), fields[1:len(fields)-1]...)
	}
	cursor, _ := json.Marshal(e.Cursor) // cannot fail for a string
	dst = append(append(dst, `,"cursor":`...), cursor...)
	return append(dst, '}')
}
