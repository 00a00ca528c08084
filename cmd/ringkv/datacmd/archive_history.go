package datacmd

import (
	"bytes"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// historyColumns formats the time, the number and the version of a row. The widths are fixed, because rows are printed as they are found.
const historyColumns = "%-24s  %-12v  %-10v  "

func (a *app) archiveHistoryCommand() *cobra.Command {
	f := feedFlags{archiveFlags: archiveFlags{times: dates}}
	cmd := &cobra.Command{
		Use:   "history TARGET KEY",
		Short: "Show the earlier values of a key",
		Long: `Show a row for each restore point at which a key has a new version, or was
removed. This needs no cluster. A restore point has only the last value of each
key, so some writes have no row. Expiry looks like deletion.

A value that is not printable text is quoted as in Go. Without --initial, the
first row may be older than its restore point, and is marked so. A row "gap"
names a time whose changes the archive lacks.

` + restorePointHelp + `
By default that is an hour before --until. Here T may also be a date, which
means 00:00 UTC. If a time has no restore point, the history starts at the next
one or ends at the previous one, and says so.

Exit code 3 if there is no row.

` + targetHelp,
		Example: cli.Examples("ringkv archive history /mnt/safe/ringkv config --initial",
			"ringkv archive history /mnt/safe/ringkv config --since 24h",
			"ringkv archive history /mnt/safe/ringkv config --since 2030-01-30 --until 2030-01-31T12:00:00Z"),
		Args:              cli.UsageArgs(cobra.ExactArgs(2)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE:              func(cmd *cobra.Command, args []string) error { return a.history(cmd, args[0], args[1], &f) },
	}
	f.add(cmd, "an hour before --until")
	cmd.Flags().BoolVar(&f.Initial, "initial", false, "first show the value at --since; this reads a full backup")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON lines")
	return cmd
}

func (a *app) history(cmd *cobra.Command, name, key string, f *feedFlags) error {
	if len(key) > api.MaxKeyBytes {
		return cli.UsageError(cmd, fmt.Errorf("KEY is %d bytes long: the limit is %d", len(key), api.MaxKeyBytes))
	}
	f.Prefix, f.eachLine = key, true
	rows, ends := 0, ""
	f.Selected = func(since, until archive.File) {
		ends = fmt.Sprintf("from %s to %s", archive.FormatTime(since.Time), archive.FormatTime(until.Time))
	}
	err := a.readFeed(cmd, name, f, archive.History, func(dst []byte, e *archive.Event) []byte {
		rows++
		if a.AsJSON {
			return appendHistoryJSON(dst, e)
		}
		if rows == 1 {
			dst = fmt.Appendf(dst, historyColumns+"VALUE\n", "TIME", "NUMBER", "VERSION")
		}
		return appendHistoryRow(dst, e)
	})
	switch {
	case err != nil || rows > 0:
		return err
	case f.Initial:
		return fmt.Errorf("%w: %q is in no restore point %s. Check the key, or give an earlier --since", client.ErrNotFound, key, ends)
	}
	return fmt.Errorf("%w: %q has no change %s. Give an earlier --since, or add --initial for its value", client.ErrNotFound, key, ends)
}

// appendHistoryRow appends a row as text. Only the value comes from users, so it is last, and remarks stand before it.
func appendHistoryRow(dst []byte, e *archive.Event) []byte {
	if e.Kind == archive.Gap {
		dst = fmt.Appendf(dst, historyColumns, archive.FormatTime(e.Gap.From.Time), e.Gap.From.Number, "gap")
		return fmt.Appendf(dst, "changes are missing until %s", archive.FormatTime(e.Gap.To.Time))
	}
	version := "removed"
	if e.Kind == archive.Put {
		version = fmt.Sprint(e.Item.Version)
	}
	if e.MaybeOlder {
		version += " (may be older)"
	}
	dst = fmt.Appendf(dst, historyColumns, archive.FormatTime(e.At.Time), e.At.Number, version)
	if e.Kind == archive.Delete {
		return bytes.TrimRight(dst, " ")
	}
	return cli.AppendPlain(dst, string(e.Item.Value))
}

func appendHistoryJSON(dst []byte, e *archive.Event) []byte {
	dst = appendEventMembers(dst, e)
	if e.Kind == archive.Gap {
		return fmt.Appendf(dst, `,"from":%q,"to":%q}`, archive.FormatTime(e.Gap.From.Time), archive.FormatTime(e.Gap.To.Time))
	}
	dst = appendRestorePoint(dst, e)
	if e.MaybeOlder {
		dst = append(dst, `,"maybe_older":true`...)
	}
	return append(dst, '}')
}
