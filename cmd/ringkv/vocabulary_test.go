package main

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/internal/cli"
)

// A jargon is a phrase that only this project uses in that sense, and what the field says instead.
type jargon struct {
	pattern *regexp.Regexp
	instead string
}

// newJargon matches whole words in any case. A space in the pattern also matches a line break.
func newJargon(pattern, instead string) jargon {
	return jargon{regexp.MustCompile(`(?i)\b(?:` + strings.ReplaceAll(pattern, " ", `\s+`) + `)\b`), instead}
}

// Words with an ordinary use too, such as "has", "copy" and "the right file", are listed only in phrases that have none.
var jargons = []jargon{
	newJargon(`moments?`, `"restore point", "point in time" or "currently"`),
	newJargon(`most (of (the|its|their) )?(replicas|nodes|members|voters)`, `"a majority of"`),
	newJargon(`repeat(s|ed|ing)? ((a|the|its|their|such a) )?(request|transaction|call)s?`, `"retry"`),
	newJargon(`(request|transaction|call)s? (can|may) (safely )?be repeated`, `"retried"`),
	newJargon(`also (if|after)`, `"even if" or "even after"`),
	newJargon(`(token|lock|TTL|lease)s? (ends|ended|has ended|have ended)`, `"expires"`),
	newJargon(`put(s|ting)? back`, `"rolled back"`),
	newJargon(`(gives?|gave|given|giving) up (\w+ ){0,2}keys|(gives?|gave|giving) (\w+ ){0,2}keys up|keys (\w+ ){0,2}given up`,
		`"accept their loss" or "drop"`),
	newJargon("rights|the right [\"`“]?(admin|monitor)|the right [\"`“](read|write)|(lacks|needs) (a|the) right", `"permission"`),
	newJargon(`calm(er|est|ly)?`, `"uncontended"`),
	newJargon(`crowd(s|ed)?`, `"contention"`),
	newJargon(`sick(ness)?`, `"degraded"`),
	newJargon(`strangers?`, `"unauthenticated client"`),
	newJargon(`founders?`, `"initial member"`),
	newJargon(`cop(y|ies) of (a|the) replica`, `"raft snapshot"`),
	newJargon(`mend(s|ed|ing)?`, `"fix"`),
	newJargon(`fullness`, `"disk pressure"`),
}

var (
	// Released codes, fields and metrics keep their names. All that contain jargon are in snake case, in which no pattern finds
	// a whole word, except the member "rights" of the backup format, and an anchor that released alert rules link to.
	releasedName = regexp.MustCompile("`rights`|\"rights\":|<a id=\"a-node-is-sick\">")
	pathLike     = regexp.MustCompile(`[\w-]+(/[\w-]+)+\.\w+`)
)

// withoutNames blanks released names and the paths of this repository's files. It keeps the line breaks.
func withoutNames(text string) string {
	return pathLike.ReplaceAllStringFunc(releasedName.ReplaceAllString(text, "_"), func(name string) string {
		if _, err := fs.Stat(repository(), name); err == nil {
			return "_"
		}
		return name
	})
}

// findJargon returns one message for each use of jargon in the text of a place.
func findJargon(place, text string) (found []string) {
	text = withoutNames(text)
	for _, j := range jargons {
		for _, at := range j.pattern.FindAllStringIndex(text, -1) {
			line := 1 + strings.Count(text[:at[0]], "\n")
			phrase := strings.Join(strings.Fields(text[at[0]:at[1]]), " ")
			found = append(found, fmt.Sprintf("%s:%d: instead of %q, write %s", place, line, phrase, j.instead))
		}
	}
	return found
}

func refuseJargon(t *testing.T, place, text string) {
	t.Helper()
	for _, message := range findJargon(place, text) {
		t.Error(message)
	}
}

func refuseJargonInHelp(t *testing.T, cmd *cobra.Command) {
	t.Helper()
	refuseJargon(t, cmd.CommandPath()+" --help", cmd.Long+"\n\n"+cmd.UsageString()+"\n"+cmd.Short)
	for _, sub := range cmd.Commands() {
		refuseJargonInHelp(t, sub)
	}
}

// userPages returns the pages for users and operators. Those for contributors may name the words of old code.
func userPages(t *testing.T) []string {
	t.Helper()
	forContributors := []string{"docs/architecture.md", "docs/benchmarks.md", "docs/contributing.md", "docs/glossary.md"}
	pages := []string{"README.md", "CHANGELOG.md"}
	err := fs.WalkDir(repository(), "docs", func(name string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(name, ".md") && !slices.Contains(forContributors, name) {
			pages = append(pages, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

// TestVocabulary keeps the project's jargon out of what users read.
func TestVocabulary(t *testing.T) {
	t.Run("help", func(t *testing.T) { refuseJargonInHelp(t, (&app{App: &cli.App{}}).rootCommand()) })
	t.Run("api", func(t *testing.T) {
		for _, name := range []string{"api/PROBLEMS.md", "api/server/openapi.yaml"} {
			refuseJargon(t, name, readPage(t, name))
		}
	})
	t.Run("pages", func(t *testing.T) {
		for _, name := range userPages(t) {
			t.Run(name, func(t *testing.T) { refuseJargon(t, name, readPage(t, name)) })
		}
	})
}

func TestFindJargon(t *testing.T) {
	for text, want := range map[string]string{
		"first line\nwhile Most\n  replicas run":      `page:2: instead of "Most replicas", write "a majority of"`,
		"restores any `moment`":                       `page:1: instead of "moment", write "restore point", "point in time" or "currently"`,
		"see troubleshooting.md#a-node-is-sick":       `page:1: instead of "sick", write "degraded"`,
		"scripts/sick-and-missing.sh":                 `page:1: instead of "sick", write "degraded"`,
		"a token with all rights":                     `page:1: instead of "rights", write "permission"`,
		"`sick_node`, ringkv_disk_fullness, `rights`": "",
		"scripts/sick-node-test.sh":                   "",
		"we recommend the right file, and a copy":     "",
	} {
		if got := strings.Join(findJargon("page", text), "\n"); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
