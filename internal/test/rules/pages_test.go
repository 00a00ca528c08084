package rules

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	manualIndex = "docs/README.md"
	changelog   = "CHANGELOG.md"

	// A page that exceeds its limit is split, or its rare cases move to a reference page. It is never compressed.
	maxGuideWords     = 1500
	maxFirstWords     = 5000 // is the limit of the guides for a first service together
	maxReferenceWords = 6000

	firstGuides = 5
	maxWarnings = 29
)

// A manual has the paths of the pages, by the section of the index that lists them.
type manual struct {
	first, guides, references, forContributors []string
}

func readManual(t *testing.T) manual {
	t.Helper()
	section := func(heading string) []string {
		_, text, found := strings.Cut(readPage(t, manualIndex), "\n## "+heading+"\n")
		if !found {
			t.Fatalf("%s has no section %q", manualIndex, heading)
		}
		text, _, _ = strings.Cut(text, "\n## ")
		return linkedPages(manualIndex, text)
	}
	return manual{
		first:           section("Your first service"),
		guides:          section("Guides"),
		references:      section("Reference"),
		forContributors: section("For contributors"),
	}
}

// forUsers returns the guides, the reference pages, the index and the README.
func (m manual) forUsers() []string {
	return slices.Concat(m.first, m.guides, m.references, []string{manualIndex, "README.md"})
}

// linkedPages returns the Markdown files to which a text in the file from links. A link to a folder leads to its README.
func linkedPages(from, text string) (pages []string) {
	for _, link := range submatches(`\]\(([^):#\s]+)(?:#[^)]*)?\)`, prose(text)) {
		page := path.Join(path.Dir(from), link)
		if _, err := fs.Stat(repository(), page+"/README.md"); err == nil {
			page += "/README.md"
		}
		if path.Ext(page) == ".md" {
			pages = append(pages, page)
		}
	}
	return pages
}

// words counts as "wc -w" does, so examples count too.
func words(t *testing.T, pages ...string) (n int) {
	t.Helper()
	for _, page := range pages {
		n += len(strings.Fields(readPage(t, page)))
	}
	return n
}

func TestIndexListsEveryPageOnce(t *testing.T) {
	m := readManual(t)
	listed := map[string]int{}
	for _, page := range slices.Concat(m.forUsers(), m.forContributors) {
		listed[page]++
	}
	pages, err := fs.Glob(repository(), "docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		if listed[page] != 1 {
			t.Errorf("%s lists %s %d times, want once", manualIndex, page, listed[page])
		}
	}
	if len(m.first) != firstGuides {
		t.Errorf("the path to a first service is %q, want %d guides", m.first, firstGuides)
	}
}

// TestPagesAreShort also limits the pages that the index does not list, so that text cannot escape into them.
func TestPagesAreShort(t *testing.T) {
	m := readManual(t)
	limits := map[string]int{}
	for _, page := range m.forUsers() {
		for _, linked := range append(linkedPages(page, readPage(t, page)), page) {
			limits[linked] = maxReferenceWords
		}
	}
	for _, page := range slices.Concat(m.first, m.guides) {
		limits[page] = maxGuideWords
	}
	delete(limits, changelog)
	for page, limit := range limits {
		if n := words(t, page); n > limit {
			t.Errorf("%s has %d words, want at most %d: split it, or move its rare cases to a reference page", page, n, limit)
		}
	}
	if n := words(t, m.first...); n > maxFirstWords {
		t.Errorf("the guides for a first service have %d words, want at most %d", n, maxFirstWords)
	}
}

// TestEveryGuideHasAnExample looks for an example whose output TestManual in internal/test/systemtest compares.
func TestEveryGuideHasAnExample(t *testing.T) {
	m := readManual(t)
	example := regexp.MustCompile("(?m)^ *```console$|^ *// Output:$|^ *print\\(.*\\)  # ")
	for _, page := range slices.Concat(m.first, m.guides) {
		if !example.MatchString(readPage(t, page)) {
			t.Errorf("the guide %s has no example that TestManual runs", page)
		}
	}
}

// TestUsersAreSentToUserPages exempts the README and the index, which contributors read too.
func TestUsersAreSentToUserPages(t *testing.T) {
	m := readManual(t)
	allowed := append(m.forUsers(), changelog)
	for _, page := range slices.Concat(m.first, m.guides, m.references) {
		for _, linked := range linkedPages(page, readPage(t, page)) {
			if !slices.Contains(allowed, linked) {
				t.Errorf("%s links to %s, which is for contributors: move what users must know into a reference page", page, linked)
			}
		}
	}
}

// boldWarnings returns all bold text of a page, except the lead-ins of list items and of table rows that do not call themselves a warning.
func boldWarnings(page string) (warnings []string) {
	text := regexp.MustCompile("`[^`]*`").ReplaceAllString(prose(page), "_")
	for _, match := range regexp.MustCompile(`(?m)(^ *(?:-|\d+\.|\|) )?\*\*([^*]+)\*\*`).FindAllStringSubmatch(text, -1) {
		if leadIn, bold := match[1] != "", match[2]; !leadIn || strings.HasPrefix(bold, "Warning") {
			warnings = append(warnings, bold)
		}
	}
	return warnings
}

// Readers skip warnings if there are many, so bold text is kept for lost, doubled or exposed data.
func TestBoldWarningsAreRare(t *testing.T) {
	var all []string
	for _, page := range readManual(t).forUsers() {
		for _, warning := range boldWarnings(readPage(t, page)) {
			all = append(all, page+": "+warning)
		}
	}
	t.Logf("%d bold warnings", len(all))
	if len(all) > maxWarnings {
		t.Errorf("want at most %d:\n%s", maxWarnings, strings.Join(all, "\n"))
	}
}

func TestFindBoldWarnings(t *testing.T) {
	for page, want := range map[string][]string{
		"**Warning: data\nis lost.** Why.":       {"Warning: data\nis lost."},
		"So **never do that**.":                  {"never do that"},
		"1. **Warning: data is lost.**":          {"Warning: data is lost."},
		"1. **Stop the workers.** Then **wait**": {"wait"},
		"- **Durable**: yes\n| **raft** | no |":  nil,
		"`2**8` and `2**9`\n```\n**a**\n```":     nil,
	} {
		if got := boldWarnings(page); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", page, got, want)
		}
	}
}

// A section that moves leaves its anchor at the link to its new place.
func TestReleasedAnchorsStay(t *testing.T) {
	const list = "internal/test/rules/testdata/released-anchors.txt"
	links := submatches(`(?m)^(docs/\S+)$`, readPage(t, list))
	if len(links) == 0 {
		t.Fatalf("%s is empty", list)
	}
	for _, link := range links {
		checkLink(t, list, ".", link)
	}
}
