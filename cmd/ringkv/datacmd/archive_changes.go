package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

const restorePointHelp = `T is a time with its zone, the number of a file, or latest. It selects the same
restore point as "ringkv restore --at". T may also be a duration back from now,
such as 24h or 7d. If that ends after the last restore point, it selects that
one, with a warning. The output begins after --since.`

func (a *app) archiveChangesCommand() *cobra.Command {
	f := feedFlags{archiveFlags: archiveFlags{times: durations}}
	cmd := &cobra.Command{
		Use:   "changes TARGET",
		Short: "Print the changes in an archive as JSON lines",
		Long: `Print the changes from one restore point to the next as JSON lines, to keep a
copy of the keys elsewhere. This needs no cluster. The member "event" is:

  reset    empty the copy; only with --initial
  put      a key with its value, as "ringkv export" prints it
  delete   a key that was deleted or has expired
  commit   the end of a restore point, with its time, number and cursor

Apply all lines up to a commit in one transaction, together with the cursor.
Discard lines that no commit follows. A restore point has whole transactions,
but only the last value of each key. Lines may repeat an unchanged key.

` + restorePointHelp + `

Exit code 4 at a gap in the archive, unless --initial is given. A number in
--since whose file is lost is a gap too. With --follow, Ctrl-C and SIGTERM end
the command with 0.

` + targetHelp,
		Example: cli.Examples("ringkv archive changes /mnt/safe/ringkv --prefix acct/ --initial --follow",
			"ringkv archive changes /mnt/safe/ringkv --since 2030-01-31T12:00:00Z"),
		Args:              cli.UsageArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case f.since != "" && f.After != "":
				return cli.UsageError(cmd, errors.New("--since excludes --after: give one of them"))
			case f.until != "" && f.Follow:
				return cli.UsageError(cmd, errors.New("--until excludes --follow: give one of them"))
			}
			a.NotePattern(f.Prefix)
			err := a.readFeed(cmd, args[0], &f, archive.Changes, appendChange)
			if f.Follow && cli.Interrupted(cmd.Context(), err) {
				return nil
			}
			return err
		},
	}
	f.add(cmd, "latest")
	cmd.Flags().StringVar(&f.Prefix, "prefix", "", "print only the keys with this prefix")
	cmd.Flags().StringVar(&f.After, "after", "", "continue after the commit with this `CURSOR`, for the same prefix")
	cmd.Flags().BoolVar(&f.Initial, "initial", false, "print all keys at the start and after each gap; with --after, only after a gap")
	cmd.Flags().BoolVar(&f.Follow, "follow", false, "wait for new restore points")
	return cmd
}

// feedFlags are the flags of the commands that read an archive forwards.
type feedFlags struct {
	archiveFlags
	archive.Query
	since, until string
	eachLine     bool // write each line at once, because no commit follows
}

func (f *feedFlags) add(cmd *cobra.Command, defaultSince string) {
	cmd.Flags().StringVar(&f.since, "since", "", "begin after the restore point `T` (default "+defaultSince+")")
	cmd.Flags().StringVar(&f.until, "until", "", "end with the restore point `T` (default latest)")
	f.addKeyFile(cmd)
}

// query returns the query of the flags.
func (f *feedFlags) query() (q archive.Query, err error) {
	q = f.Query
	q.Until, err = f.times.parse("--until", cmp.Or(f.until, "latest"))
	if err != nil || f.since == "" {
		return q, err
	}
	since, err := f.times.parse("--since", f.since)
	q.Since = &since
	return q, err
}

// feedFunc is archive.Changes or archive.History.
type feedFunc func(context.Context, archive.Target, *archive.Key, archive.Query, func(*archive.Event) error) error

// readFeed prints a line for each event, and gives errors their exit codes.
func (a *app) readFeed(cmd *cobra.Command, name string, f *feedFlags, read feedFunc, format func([]byte, *archive.Event) []byte) error {
	q, err := f.query()
	if err != nil {
		return cli.UsageError(cmd, err)
	}
	t, key, err := a.archiveTarget(cmd, name, &f.archiveFlags)
	if err != nil {
		return err
	}
	p := &feedPrinter{out: a.Stdout, onTerminal: output.IsTerminal(a.Stdout), eachLine: f.eachLine, format: format}
	p.progress = a.NewProgress("read")
	defer p.progress.End()
	q.Progress = p.showProgress
	q.Warn = func(err error) {
		p.progress.End()
		a.Warn(err.Error())
	}
	err = read(cmd.Context(), t, key, q, p.print)
	switch {
	case errors.Is(err, archive.ErrBadCursor), errors.Is(err, archive.ErrBadRange):
		return cli.UsageError(cmd, err)
	case !errors.As(err, new(*archive.GapError)):
		return err
	case !q.Initial:
		err = fmt.Errorf("%w\nAdd --initial to continue with a reset and all keys", err)
	}
	return &cli.CodedError{Code: cli.ExitCondition, Err: err}
}

// feedPrinter writes whole lines, so that progress and warnings never stand inside one.
type feedPrinter struct {
	out        io.Writer
	onTerminal bool
	eachLine   bool
	format     func([]byte, *archive.Event) []byte
	progress   *cli.Progress
	lines      []byte // not written yet
}

// print collects the lines of a restore point, and writes them at its commit.
func (p *feedPrinter) print(e *archive.Event) error {
	const batch = 64 << 10
	p.lines = append(p.format(p.lines, e), '\n')
	if e.Kind != archive.Commit && !p.eachLine && len(p.lines) < batch {
		return nil
	}
	if p.onTerminal {
		p.progress.End()
	}
	_, err := p.out.Write(p.lines)
	p.lines = p.lines[:0]
	if err != nil {
		return fmt.Errorf("standard output: %w", err)
	}
	return nil
}

func (p *feedPrinter) showProgress(done, total int64) {
	if done == total {
		p.progress.End()
	} else {
		p.progress.Set(done, total)
	}
}

// appendChange appends an event of "archive changes" as a JSON object.
func appendChange(dst []byte, e *archive.Event) []byte {
	dst = appendEventMembers(dst, e)
	if e.Kind == archive.Commit {
		dst = fmt.Appendf(appendRestorePoint(dst, e), `,"cursor":%q`, e.Cursor)
	}
	return append(dst, '}')
}

// appendEventMembers opens a JSON object, and appends the kind of an event. Of a key it appends the members that export prints.
func appendEventMembers(dst []byte, e *archive.Event) []byte {
	dst = append(dst, `{"event":"`...)
	dst = append(dst, e.Kind...)
	dst = append(dst, '"')
	switch {
	case e.Item.Key == nil:
		return dst
	case e.Kind == archive.Delete:
		return e.Item.AppendKeyMember(append(dst, ','))
	}
	return e.Item.AppendMembers(append(dst, ','))
}

func appendRestorePoint(dst []byte, e *archive.Event) []byte {
	dst = append(dst, `,"time":"`...)
	dst = append(dst, archive.FormatTime(e.At.Time)...)
	dst = append(dst, `","number":`...)
	return strconv.AppendUint(dst, e.At.Number, 10)
}
