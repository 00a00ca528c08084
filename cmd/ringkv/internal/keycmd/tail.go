package keycmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/internal/cli"
)

const tailLong = `Print the entries of a journal in order. KEY is the journal's counter, as in
"ringkv txn --append KEY=VALUE". Each line has the position of an entry, a tab
and its value. A value that is not printable text is quoted as in Go.

A position is NUMBER.VERSION, such as 42.311. To continue later, pass the last
one to --after. Version 0, as in 42.0, stands for any version. Without --after,
the command begins at the first entry that is left. "--after start" requires
entry 1.

With --follow, it waits for new entries until interrupted. While no node can
serve it, the command waits, and warns on standard error after some seconds. It
uses only the nodes that you name.

-n is --node, not a number of lines. For the last 10 entries, use
"ringkv list KEY/ --reverse --limit 10 --values".

Exit code 3 if the journal does not exist, except with --follow. Exit code 4 if
the next entry was deleted or has expired, if the counter is below the position,
or if a restore or a writer has replaced the entry at the position.`

func (a *app) tailCommand() *cobra.Command {
	var (
		after  client.JournalPosition
		follow bool
	)
	cmd := a.StreamCommand(&cobra.Command{
		Use:     "tail KEY",
		Short:   "Print the entries of a journal",
		Long:    tailLong,
		Example: cli.Examples("ringkv tail 'ledger/{7}'", "ringkv tail 'ledger/{7}' --after 42.311 --follow --json"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			a.Endless = follow
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error { return a.tail(ctx, c, args[0], after, follow) })
		},
	})
	setAfter := func(text string) error { return after.UnmarshalText([]byte(text)) }
	cmd.Flags().Var(&stepFlag{form: "POSITION", set: setAfter}, "after", "begin after the entry at this position, such as 42.311; start requires entry 1")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "wait for new entries")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON lines")
	return cmd
}

func (a *app) tail(ctx context.Context, c *client.Client, key string, after client.JournalPosition, follow bool) error {
	read := c.Entries
	if follow {
		read = c.Follow
	}
	found := false
	for entry, err := range read(ctx, key, after) {
		if follow && cli.Interrupted(ctx, err) {
			return nil
		}
		if err != nil {
			return explainJournal(err)
		}
		if err := a.printEntry(key, entry); err != nil {
			return err
		}
		found = true
	}
	if found || follow {
		return nil
	}
	return requireJournal(ctx, c, key)
}

// requireJournal returns ErrNotFound unless the counter of a journal exists. A journal whose entries were all deleted still has it.
func requireJournal(ctx context.Context, c *client.Client, key string) error {
	exists, err := c.Exists(ctx, key)
	if exists || err != nil {
		return err
	}
	if counter, ok := strings.CutSuffix(key, "/"); ok {
		return fmt.Errorf("journal %q: %w; did you mean %q?", key, client.ErrNotFound, counter)
	}
	return fmt.Errorf("journal %q: %w", key, client.ErrNotFound)
}

// printEntry prints an entry immediately.
func (a *app) printEntry(key string, e client.Entry) error {
	if !a.AsJSON {
		return a.Printf("%v\t%s\n", e.Position, cli.AppendPlain(nil, string(e.Value)))
	}
	item := api.Item{Key: []byte(client.EntryKey(key, e.Position.Number)), Value: e.Value, Version: e.Position.Version}
	return a.Printf(`{"position":"%v","number":%d,%s`+"\n", e.Position, e.Position.Number, item.AppendJSON(nil)[1:])
}

// explainJournal adds the remedy to the errors of a journal that does not continue at the position.
func explainJournal(err error) error {
	if trimmed, ok := errors.AsType[*client.TrimmedError](err); ok {
		return lostPosition{fmt.Errorf("%w\nTo accept the loss, continue with --after %d.0", err, trimmed.First-1)}
	}
	if changed, ok := errors.AsType[*client.JournalChangedError](err); ok {
		if changed.Position.Version == 0 { // the counter is the cause, so the same --after would fail again
			return lostPosition{err}
		}
		return lostPosition{fmt.Errorf("%w\nTo accept the entry as it is, continue with --after %d.0", err, changed.Position.Number)}
	}
	return err
}

// lostPosition is an error with the exit code and the problem document of a failed condition.
type lostPosition struct{ error }

func (e lostPosition) Unwrap() []error { return []error{e.error, client.ErrConditionFailed} }
