package keycmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

const tailLong = `Print the entries of a journal in order. KEY is the journal's counter, as in
"ringkv txn --append KEY=VALUE". Each line has the position of an entry, a tab
and its value. A value that is not printable text is quoted as in Go.

A position is NUMBER.VERSION, such as 42.311. To continue later, pass the last
one to --after. Version 0, as in 42.0, stands for any version. Without --after,
the command begins at the first entry that is left. "--after start" requires
entry 1.

--last N begins at the last N entries; -n is --node. --since begins at a time,
and needs the name of the entries' --stamp. It takes a duration such as 24h, a
date, which means 00:00 UTC, or a time with its zone. Stamps can be out of order
by some seconds, so entries near that time may fall on either side.

With --follow, it waits for new entries until interrupted. While no node can
serve it, the command waits, and warns on standard error after some seconds. It
uses only the nodes that you name.

Exit code 3 if the journal does not exist, except with --follow. Exit code 4 if
the next entry was deleted or has expired, if the counter is below the position,
or if a restore or a writer has replaced the entry at the position.`

// tailFlags says where tail begins and ends.
type tailFlags struct {
	after  client.JournalPosition
	last   int64 // negative without --last
	since  time.Time
	stamp  string
	follow bool
}

func (a *app) tailCommand() *cobra.Command {
	f := tailFlags{last: -1}
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "tail KEY",
		Short: "Print the entries of a journal",
		Long:  tailLong,
		Example: cli.Examples("ringkv tail 'ledger/{7}' --last 10", "ringkv tail 'ledger/{7}' --since 24h --stamp at",
			"ringkv tail 'ledger/{7}' --after 42.311 --follow --json"),
		Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if countGiven(cmd, "after", "last", "since") > 1 {
				return cli.UsageError(cmd, errors.New("--after, --last and --since exclude each other"))
			}
			if err := checkStamp(cmd, "since"); err != nil {
				return cli.UsageError(cmd, err)
			}
			a.Endless = f.follow
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				err := a.tail(ctx, c, args[0], &f)
				if f.follow && cli.Interrupted(ctx, err) {
					return nil
				}
				return explainJournal(err)
			})
		},
	})
	setAfter := func(text string) error { return f.after.UnmarshalText([]byte(text)) }
	cmd.Flags().Var(&stepFlag{form: "POSITION", set: setAfter}, "after", "begin after the entry at this position, such as 42.311; start requires entry 1")
	cmd.Flags().Var(numberFlag(&f.last, 0), "last", "begin at the last N entries")
	cmd.Flags().Var(timeFlag(&f.since, parseSince), "since", "begin at this time, such as 24h, 2030-01-31 or 2030-01-31T14:05:00Z")
	cmd.Flags().StringVar(&f.stamp, "stamp", "", "with --since: the `NAME` of the member that has the time of an entry")
	cmd.Flags().BoolVarP(&f.follow, "follow", "f", false, "wait for new entries")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON lines")
	return cmd
}

func (a *app) tail(ctx context.Context, c *client.Client, key string, f *tailFlags) (err error) {
	after, end := f.after, int64(math.MaxInt64)
	switch {
	case f.last >= 0:
		after, end, err = lastEntries(ctx, c, key, f.last)
	case f.stamp != "":
		after, err = a.seek(ctx, c, key, f)
	}
	if err != nil {
		return err
	}
	read := c.Entries
	if f.follow {
		read = c.Follow
	}
	found := false
	for entry, err := range read(ctx, key, after) {
		if err != nil {
			return err
		}
		if !f.follow && entry.Position.Number > end {
			return nil
		}
		if err := a.printEntry(key, entry); err != nil {
			return err
		}
		found = true
	}
	if found || f.follow {
		return nil
	}
	return requireJournal(ctx, c, key)
}

// lastEntries returns the position before the last n entries, or before as many as are left, and the number of the last one.
func lastEntries(ctx context.Context, c *client.Client, key string, n int64) (after client.JournalPosition, last int64, err error) {
	counter, err := c.Get(ctx, key)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return after, 0, err
	}
	last, _ = counter.Int() // 0 if it is absent. The first read refuses a key that is no counter
	after.Number = max(last-n, 0)
	_, err = firstOf(c.Entries(ctx, key, after))
	if trimmed, ok := errors.AsType[*client.TrimmedError](err); ok {
		return client.JournalPosition{Number: trimmed.First - 1}, last, nil
	}
	return after, last, err
}

// seek returns the position for --since. It notes if entries since that time may be gone.
func (a *app) seek(ctx context.Context, c *client.Client, key string, f *tailFlags) (client.JournalPosition, error) {
	after, err := c.Seek(ctx, key, f.stamp, f.since)
	if err != nil || after.Number == 0 {
		return after, err
	}
	exists, err := c.Exists(ctx, client.EntryKey(key, after.Number))
	if err == nil && !exists {
		a.Warn(fmt.Sprintf("entry %d was deleted or has expired, so entries since that time may be missing", after.Number))
	}
	return after, err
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
	const forGroups = "\nFor the position of a consumer group, use \"ringkv group skip\""
	if trimmed, ok := errors.AsType[*client.TrimmedError](err); ok {
		return conditionFailed{fmt.Errorf("%w\nTo accept the loss, continue with --after %d.0"+forGroups, err, trimmed.First-1)}
	}
	if changed, ok := errors.AsType[*client.JournalChangedError](err); ok {
		if changed.Position.Version == 0 { // the counter is the cause, so the same --after would fail again
			return conditionFailed{fmt.Errorf("%w"+forGroups, err)}
		}
		return conditionFailed{fmt.Errorf("%w\nTo accept the entry as it is, continue with --after %d.0"+forGroups, err, changed.Position.Number)}
	}
	return err
}

// conditionFailed is an error with the exit code and the problem document of a failed condition.
type conditionFailed struct{ error }

func (e conditionFailed) Unwrap() []error { return []error{e.error, client.ErrConditionFailed} }
