package datacmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

const (
	newVersionsNote = "these keys include %d entries of journals, which have new versions: " +
		"a reader whose position is such an entry N must continue after N.0. Consumer groups need nothing"
	counterOmittedNote = "the prefix omits the counter of a journal: for the whole journal, give its key as the prefix, without the last \"/\""
	notCopiedNote      = "left out %d keys of consumer groups, which are never copied. From a backup, \"ringkv group rollback\" with --into " +
		"creates such a group. After an import, run \"ringkv group create\" with --from first, and then \"ringkv group rollback\" with " +
		"--to-start, before any worker starts"

	expiredNote = "skipped %d keys that have expired since the restore point; %s restores them"

	indexesLeftOutNote = "a restore into a live cluster changes no index, so those of the backup were not created: %s"
	indexesDifferNote  = "the cluster keeps its own definitions of these indexes, which differ from those of the backup: %s"
	indexDroppedNote   = "the cluster's own index %s was dropped, because the backup has none of that name"
)

// restoreReport collects what a restore has to say.
type restoreReport struct {
	stderr  io.Writer
	lines   []string // for standard output
	missing error    // says what was left out; nil if the restore is complete
}

func (r *restoreReport) addf(format string, args ...any) {
	r.lines = append(r.lines, fmt.Sprintf(format, args...))
}

// addResult is add for a restore that the command has written itself.
func (r *restoreReport) addResult(done *liverestore.Result) {
	r.missing = done.Err()
	journals := &api.RestoredJournals{Restarted: done.Journals, Entries: done.Entries, CounterOmitted: done.CounterOmitted}
	r.add(api.Restored{LeftOut: done.LeftOut(), Journals: journals})
}

// add notes what a restore has done about journals and groups. It lists the journals that were left out if missing cannot name them all.
func (r *restoreReport) add(done api.Restored) {
	if done.LeftOut > 0 && r.missing == nil {
		r.addf(notCopiedNote, done.LeftOut)
	}
	j := cmp.Or(done.Journals, &api.RestoredJournals{})
	names := j.Restarted
	for _, key := range j.RestartedB64 {
		names = append(names, string(key))
	}
	for i := 0; len(names) > liverestore.NamesInError && i < len(names); i++ {
		_, _ = fmt.Fprintf(r.stderr, "left the journal %q as it is\n", names[i])
	}
	if j.Entries > 0 {
		r.addf(newVersionsNote, j.Entries)
	}
	if j.CounterOmitted {
		r.lines = append(r.lines, counterOmittedNote)
	}
}

// addAbsentIndexes names the indexes of a backup that a live cluster does not have in that form.
func (r *restoreReport) addAbsentIndexes(backup []fieldindex.Definition, own []api.IndexStatus) {
	var absent, different []string
	for _, d := range backup {
		name := string(cli.AppendPlain(nil, d.Name))
		switch i := slices.IndexFunc(own, func(x api.IndexStatus) bool { return x.Name == d.Name }); {
		case i < 0:
			absent = append(absent, name)
		case !isDefinedAs(own[i].Index, d):
			different = append(different, name)
		}
	}
	if len(absent) > 0 {
		r.addf(indexesLeftOutNote, strings.Join(absent, ", "))
	}
	if len(different) > 0 {
		r.addf(indexesDifferNote, strings.Join(different, ", "))
	}
}

func isDefinedAs(x api.Index, d fieldindex.Definition) bool {
	return x.Prefix == string(d.Prefix) && slices.EqualFunc(x.Fields, d.Fields, func(own api.IndexField, f fieldindex.Field) bool {
		return own.Field == f.Pointer && cmp.Or(fieldindex.Type(own.Type), fieldindex.Text) == f.Type
	})
}

// printReport ends a restore that has run to its end.
func (a *app) printReport(r *restoreReport) error {
	if err := a.Printf("%s\n", strings.Join(r.lines, "\n")); err != nil {
		return err
	}
	return r.exit()
}

// exit returns the error of a command that has run to its end.
func (r *restoreReport) exit() error {
	if r.missing == nil {
		return nil
	}
	return &cli.CodedError{Code: cli.ExitCondition, Err: r.missing}
}
