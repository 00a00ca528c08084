package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/units"
)

// archiveStatus is the JSON of "archive status".
type archiveStatus struct {
	Spans []archiveSpan `json:"spans"`
	Ended bool          `json:"ended,omitempty"`
}

type archiveSpan struct {
	From string `json:"from"`
	To   string `json:"to"`
}

func (a *app) archiveStatusCommand() *cobra.Command {
	var f archiveFlags
	cmd := &cobra.Command{
		Use:   "status TARGET",
		Short: "Show the times that an archive can restore",
		Long: `Show the time windows that an archive can restore. The command reads only the
names of the files, so it needs neither a cluster nor the key.`,
		Example:           cli.Examples("ringkv archive status /mnt/safe/ringkv"),
		Args:              cli.UsageArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.listArchive(cmd, args[0], &f)
			if err != nil {
				return err
			}
			a.warnOfDamagedEnd(c)
			status := archiveStatus{Spans: []archiveSpan{}, Ended: c.Ended}
			for _, s := range c.Spans() {
				status.Spans = append(status.Spans, archiveSpan{archive.FormatTime(s.From), archive.FormatTime(s.To)})
			}
			return a.PrintResult(status, "%s", describeArchive(c))
		},
	}
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the time windows as JSON")
	f.addKeyFile(cmd)
	return cmd
}

// listArchive lists an archive. It checks the key only if there is one.
func (a *app) listArchive(cmd *cobra.Command, name string, f *archiveFlags) (*archive.Catalog, error) {
	t, key, err := a.archiveTarget(cmd, name, f)
	if err != nil {
		return nil, err
	}
	if key == nil {
		return archive.List(cmd.Context(), t)
	}
	opened, err := archive.Open(cmd.Context(), t, key)
	if err != nil {
		return nil, err
	}
	return opened.Catalog, nil
}

const endedNote = "the archive has ended, because its cluster was restored or rolled back to older data: later writes need a new target\n"

func (a *app) warnOfDamagedEnd(c *archive.Catalog) {
	if err := c.CheckEndRecord(); err != nil {
		_, _ = fmt.Fprintf(a.Stderr, "warning: %v\n", err)
	}
}

func describeArchive(c *archive.Catalog) string {
	text := "nothing can be restored: no full backup is complete\n"
	if spans := c.Spans(); len(spans) > 0 {
		text = cli.Table("FROM\tTO\tLENGTH\n", spans, func(s *archive.Span) string {
			return fmt.Sprintf("%s\t%s\t%v", archive.FormatTime(s.From), archive.FormatTime(s.To), s.To.Sub(s.From).Round(time.Second))
		})
	}
	t := c.Totals()
	text += fmt.Sprintf("full backups: %d, files of changes: %d, size: %s\n", t.Full, t.Changes, units.FormatBytes(t.Bytes))
	if t.Unrestorable > 0 {
		text += fmt.Sprintf("files that cannot be restored, because one before them is missing or not complete: %d\n", t.Unrestorable)
	}
	if len(c.Ignored) > 0 {
		text += fmt.Sprintf("files that are ignored, because no archiver writes such a name: %d, such as %s\n", len(c.Ignored), c.Ignored[0])
	}
	if c.Ended {
		text += endedNote
	}
	return text
}

func (a *app) openArchive(cmd *cobra.Command, name string, f *archiveFlags) (*archive.Archive, error) {
	t, key, err := a.archiveTarget(cmd, name, f)
	if err != nil {
		return nil, err
	}
	return archive.Open(cmd.Context(), t, key)
}

// verifyAdvice is needed because an archiver checks only the ends of its files, at its start. New moments may depend on a bad one.
const verifyAdvice = "If a damaged or missing file has no good copy, move what is left of it out of the archive, and restart the archiver"

func (a *app) archiveVerifyCommand() *cobra.Command {
	var f archiveFlags
	cmd := &cobra.Command{
		Use:   "verify TARGET",
		Short: "Check that an archive is undamaged and can be restored",
		Long: `Read every file of an archive, and rebuild the last restore point that is based
on each full backup. The command fails if a file is damaged, or if the latest
restore point cannot be restored. It needs no cluster. The archiver may keep
running.`,
		Example:           cli.Examples("ringkv archive verify /mnt/safe/ringkv"),
		Args:              cli.UsageArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			opened, err := a.openArchive(cmd, args[0], &f)
			if err != nil {
				return err
			}
			p := a.newArchiveProgress("verified", opened.VerifyBytes())
			problems, err := opened.Verify(cmd.Context(), p.read)
			if p.End(); err != nil {
				return err
			}
			if len(problems) > 0 {
				return fmt.Errorf("the archive has failed the check:\n%w\n%s", firstErrors(problems), verifyAdvice)
			}
			return a.Printf("%sall files are intact\n", describeArchive(opened.Catalog))
		},
	}
	f.addKeyFile(cmd)
	return cmd
}

// firstErrors joins as many errors as fit on a screen.
func firstErrors(all []error) error {
	const most = 20
	if len(all) > most {
		all = append(all[:most:most], fmt.Errorf("and %d more", len(all)-most))
	}
	return errors.Join(all...)
}

// archiveProgress counts the bytes that are read from an archive.
type archiveProgress struct{ *cli.Progress }

func (a *app) newArchiveProgress(what string, total int64) archiveProgress {
	p := a.NewProgress(what)
	p.Total = total
	return archiveProgress{p}
}

func (p archiveProgress) read(bytes int) { p.Add(bytes, p.Total) }

// openMoment selects the moment of --at, and names it on out.
func (a *app) openMoment(cmd *cobra.Command, name string, f *archiveFlags, out io.Writer) (*archive.Moment, error) {
	if strings.TrimSpace(f.at) == "" {
		return nil, cli.UsageError(cmd, errors.New(`--at is missing: an archive has many restore points. Add --at latest, or a time that "ringkv archive status" shows`))
	}
	when, err := f.times.parse("--at", f.at)
	if err != nil {
		return nil, cli.UsageError(cmd, err)
	}
	opened, err := a.openArchive(cmd, name, f)
	if err != nil {
		return nil, err
	}
	if opened.Ended {
		_, _ = io.WriteString(a.Stderr, endedNote)
	}
	a.warnOfDamagedEnd(opened.Catalog)
	when = opened.Resolve(when, "--at", func(err error) { a.Warn(err.Error()) })
	m, err := opened.Moment(when)
	if err != nil {
		return nil, err
	}
	return m, printMoment(out, m)
}

func printMoment(out io.Writer, m *archive.Moment) error {
	_, err := fmt.Fprintf(out, "restore point %s, number %d\n", archive.FormatTime(m.Time), m.Number)
	return err
}

// checkMoment checks a moment, and names the damaged files. It names the moment on out again if a file of another time stands in.
func (a *app) checkMoment(ctx context.Context, m *archive.Moment, out io.Writer) error {
	selected := m.Time
	_, stored := m.Stored()
	p := a.newArchiveProgress("verified", stored)
	_, err := m.Check(ctx, p.read)
	p.End()
	var damaged []error
	for _, d := range m.Damaged {
		if !errors.Is(err, d) {
			damaged = append(damaged, d)
		}
	}
	if err != nil {
		return errors.Join(firstErrors(damaged), err)
	}
	if len(damaged) > 0 {
		_, _ = fmt.Fprintf(a.Stderr, "damaged files are left out, because others lead to the same restore point:\n%v\n", firstErrors(damaged))
	}
	if m.Time.Equal(selected) {
		return nil
	}
	return printMoment(out, m)
}

// writeMoment writes a moment as a backup, and shows the progress.
func (a *app) writeMoment(ctx context.Context, m *archive.Moment, w io.Writer, prefix, done string) (archive.Contents, error) {
	_, stored := m.Stored()
	p := a.newArchiveProgress(done, stored)
	written, err := m.Write(ctx, w, prefix, p.read)
	if p.End(); err == nil && prefix != "" && written.Keys == 0 {
		_, _ = fmt.Fprintf(a.Stderr, "the restore point contains no key that begins with %q: check --prefix and --database, or give --at an earlier time\n", prefix)
	}
	return written, err
}

// noteTokens says what has become of the access tokens of a whole restore point.
func (a *app) noteTokens(written archive.Contents) {
	if written.RevokedTokens > 0 {
		_, _ = fmt.Fprintf(a.Stderr, "left out %s, revoked or expired since the restore point\n", cli.Counted(written.RevokedTokens, "access token"))
	}
	if written.TokensInDoubt {
		a.Warn(`the archive's newest files are damaged, so a token whose revocation only they have is valid again: check "ringkv token list"`)
	}
}

func (a *app) archiveExtractCommand() *cobra.Command {
	f := archiveFlags{times: durations}
	var file cli.OutFile
	cmd := &cobra.Command{
		Use:   "extract TARGET FILE|- --at TIME",
		Short: "Write a restore point of an archive as a backup",
		Long: `Write a restore point of an archive to a file, or with - to standard output. The
result is an ordinary backup, and is not encrypted. This needs no cluster.

The command refuses an existing FILE, unless you add --overwrite. FILE is then
replaced only when the backup is complete.`,
		Example:           cli.Examples("ringkv archive extract /mnt/safe/ringkv noon.backup --at 2030-01-31T12:00:00Z"),
		Args:              cli.UsageArgs(cobra.ExactArgs(2)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			file.Name = args[1]
			return a.extract(cmd, args[0], &file, &f)
		},
	}
	file.AddOverwrite(cmd)
	f.addAt(cmd)
	f.addKeyFile(cmd)
	return cmd
}

func (a *app) extract(cmd *cobra.Command, from string, file *cli.OutFile, f *archiveFlags) error {
	name := file.Name
	piped, notes := name == cli.Stream || a.IsStdout(name), a.Stdout
	if piped {
		notes = a.Stderr
	} else if cli.IsInside(name, from) {
		return cli.UsageError(cmd, fmt.Errorf("%s is inside the archive: name a file outside %s", name, from))
	}
	m, err := a.openMoment(cmd, from, f, notes)
	if err != nil {
		return err
	}
	var written archive.Contents
	write := func(out io.Writer) (err error) {
		written, err = a.writeMoment(cmd.Context(), m, out, "", "merged")
		a.noteTokens(written)
		return err
	}
	checkAndWrite := func(out io.Writer) error {
		if err := a.checkMoment(cmd.Context(), m, notes); err != nil {
			return err
		}
		return write(out)
	}
	if piped {
		return checkAndWrite(a.Stdout)
	}
	// A regular file can be begun again, so an intact archive is read only once for it.
	info, err := os.Stat(name)
	needsCheck := err == nil && !info.Mode().IsRegular()
	if !needsCheck {
		m.SkipCheck()
		err = file.Write(cmd.Context(), write)
		needsCheck = errors.As(err, new(*archive.FileError))
	}
	if needsCheck {
		err = file.Write(cmd.Context(), checkAndWrite)
	}
	if err != nil {
		return fmt.Errorf("no backup was written: %w", err)
	}
	return a.Printf("%s: %s\n", name, contentsWithIndexes(written.Keys, written.Bytes, written.Indexes))
}
