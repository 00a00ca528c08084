package datacmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// maxJournalsInError is how many journals the error of a restore names. The others get lines of their own before it.
const maxJournalsInError = 20

const (
	overwriteWarning = "a consumer group whose positions or effects --overwrite replaces can repeat or lose effects, even if its workers " +
		"have stopped. It needs a rollback. " + liverestore.RollbackLoss + ". If you accept that, first stop its workers, take a new " +
		"backup, and delete its positions and effects"

	newVersionsNote = "the restored keys include %d entries of journals, which have new versions: " +
		"a consumer group whose position is such an entry N stops until \"ringkv journal resume\". Other consumers must continue after N.0"
	counterOmittedNote = "the prefix omits the counter of a journal, so its entries were restored as ordinary keys: " +
		"for the whole journal, give its key as the prefix, without the last \"/\""

	expiredNote = "skipped %d keys that have expired since the restore point; %s restores them"

	indexesLeftOutNote = "a restore into a live cluster changes no index, so those of the backup were not created: %s"
	indexesDifferNote  = "the cluster keeps its own definitions of these indexes, which differ from those of the backup: %s"
	indexDroppedNote   = "the cluster's own index %s was dropped, because the backup has none of that name"

	leftOutAdvice = "Nothing of them was restored, because that would mix two histories. " +
		"Restore them under another prefix with --into, and decide which entries to append again. " +
		"A consumer group that you have rolled back has its old positions there, and would skip new entries. " +
		"Before you start its workers, give each of these journals \"ringkv journal resume --name NAME --after 0\". " +
		"Any other group needs that if it stops there as \"changed\""
	overwrittenAdvice = "The restored entries have replaced those with the same numbers, so these journals contain two histories. " +
		"Restore under another prefix with --into to see which entries are old. " +
		"Then give their consumers new positions, a group with \"ringkv journal resume --name NAME --after N\""
)

// restoreReport collects what a restore has to say.
type restoreReport struct {
	stderr    io.Writer
	overwrite bool

	lines     []string // for standard output
	restarted []string // the first journals that have started again, quoted
	named     uint64   // by name, here or on stderr
	count     uint64   // all of them
}

func (r *restoreReport) addf(format string, args ...any) {
	r.lines = append(r.lines, fmt.Sprintf(format, args...))
}

// name records a journal that has started again.
func (r *restoreReport) name(key string) {
	r.named++
	if len(r.restarted) < maxJournalsInError {
		r.restarted = append(r.restarted, strconv.Quote(key))
		return
	}
	_, _ = fmt.Fprintf(r.stderr, "journal %q has started again\n", key)
}

func (r *restoreReport) addJournals(j *api.RestoredJournals) {
	if j == nil {
		return
	}
	r.count = j.RestartedCount
	for _, key := range j.Restarted {
		r.name(key)
	}
	for _, key := range j.RestartedB64 {
		r.name(string(key))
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

// restartedText names the journals that have started again, and says what to do.
func (r *restoreReport) restartedText() string {
	slices.Sort(r.restarted)
	names := strings.Join(r.restarted, ", ")
	if above := r.named - uint64(len(r.restarted)); above > 0 {
		names += fmt.Sprintf(", and the %d above", above)
	}
	if r.count > r.named {
		names += fmt.Sprintf(", and %d more, which a restore of a longer --prefix names", r.count-r.named)
	}
	advice := leftOutAdvice
	if r.overwrite {
		advice = overwrittenAdvice
	}
	return fmt.Sprintf("these journals have started again, and use numbers a second time: %s\n%s", names, advice)
}

// interrupted adds the journals to the error of a restore. After --overwrite, the next run may find no sign of their restart.
func (r *restoreReport) interrupted(err error) error {
	if r.named == 0 {
		return err
	}
	return fmt.Errorf("%w\nBefore that, it found that %s", err, r.restartedText())
}

// printReport ends a restore that has run to its end.
func (a *app) printReport(r *restoreReport) error {
	if err := a.Printf("%s\n", strings.Join(r.lines, "\n")); err != nil || r.named == 0 {
		return err
	}
	return &cli.CodedError{Code: cli.ExitCondition, Err: errors.New(r.restartedText())}
}
