package rules

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/jargon"
)

func refuseJargon(t *testing.T, place, text string) {
	t.Helper()
	for _, message := range jargon.Find(repository(), place, text) {
		t.Error(message)
	}
}

// userPages returns the pages for users and operators. Those for contributors may use the words of the code.
func userPages(t *testing.T) []string {
	t.Helper()
	return append(readManual(t).forUsers(), changelog)
}

// TestVocabulary keeps the project's jargon out of what users read. TestVocabularyOfHelp in cmd/ringkv checks the help.
func TestVocabulary(t *testing.T) {
	t.Run("api", func(t *testing.T) {
		const name = "api/server/openapi.yaml"
		refuseJargon(t, name, readPage(t, name))
	})
	t.Run("pages", func(t *testing.T) {
		for _, name := range userPages(t) {
			t.Run(name, func(t *testing.T) { refuseJargon(t, name, readPage(t, name)) })
		}
	})
}

func TestGlossariesGiveEachTermOneRow(t *testing.T) {
	seen := map[string]string{}
	for _, page := range []string{"docs/glossary.md", "docs/code-terms.md"} {
		terms := submatches(`(?m)^\| ([^|]+?) \|`, readPage(t, page))
		if len(terms) == 0 {
			t.Errorf("%s has no table of terms", page)
		}
		for _, term := range terms {
			if other, ok := seen[term]; ok && term != "term" {
				t.Errorf("%s defines %q, which has a row in %s already", page, term, other)
			}
			seen[term] = page
		}
	}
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
		if got := strings.Join(jargon.Find(repository(), "page", text), "\n"); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
