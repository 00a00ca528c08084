package keycmd

import (
	"fmt"
	"iter"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// journalsAtOnce is the number of journals that trim, delete and skip work on at a time.
const journalsAtOnce = 16

func (a *app) journalCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "journal",
		Short: "List, trim, delete and adopt journals",
		Long: `List, trim, delete and adopt journals. "ringkv group" manages their consumer
groups.

PREFIX is a folder of journals, such as ledger/ for ledger/{7} and ledger/{8}.
--positions names a consumer group by the folder of its positions, as in the
call of Consume in Go or Python. "ringkv tail" prints the entries of a journal.`,
		Example: cli.Examples("ringkv journal list ledger/ --positions points/at/",
			"ringkv journal trim --prefix ledger/ --keep 1000"),
		Args: cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.journalListCommand(), a.journalTrimCommand(), a.journalDeleteCommand(), a.journalAdoptCommand())
	cmd.Flags().SetInterspersed(false) // so the error names an unknown command, and not its flags
	return cmd
}

// refuseJournalKey refuses the key of a journal as PREFIX. The client would advise adding a "/", which selects the journal's entries.
func refuseJournalKey(prefix string) error {
	folder := prefix[:strings.LastIndex(prefix, "/")+1]
	if folder == "" || !strings.HasSuffix(prefix, "}") {
		return nil
	}
	return fmt.Errorf("%q looks like the key of one journal: give its folder %q", prefix, folder)
}

func hasProblem(j client.JournalStatus, kind client.ProblemKind) bool {
	return j.Problem != nil && j.Problem.Kind == kind
}

// firstOf returns the first element of a listing; zero if it is empty.
func firstOf[T any](listing iter.Seq2[T, error]) (zero T, _ error) {
	for element, err := range listing {
		return element, err
	}
	return zero, nil
}

// skipLine returns "ringkv group skip" with these arguments, for a shell.
func skipLine(args ...string) string {
	words := append([]string{"ringkv", "group", "skip"}, args...)
	for i, word := range words {
		if !shellWord.MatchString(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}

// shellWord matches what needs no quotes in a shell.
var shellWord = regexp.MustCompile(`^[\w./:-]+$`)

func plain(text string) string { return string(cli.AppendPlain(nil, text)) }
