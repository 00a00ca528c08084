package systemtest

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/internal/test/tier"
)

const (
	checkout = "../../.."

	// minExamples notices blocks that lose their language, and so their test.
	minExamples = 225

	// pagesAtOnce is how many pages run at the same time. A page spends most of its time waiting for its cluster to form.
	pagesAtOnce = 3
)

// TestManual runs the examples of every page on a new "ringkv dev". docs/contributing.md says how to write an example.
func TestManual(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	subtests := newSubtests(t)
	defer subtests.wait()
	for _, l := range manual(checkout).lessons(t) {
		subtests.run(l.name, func(t *testing.T) { l.follow(t, checkout, mustWork) })
	}
}

// subtests runs pagesAtOnce subtests at a time.
type subtests struct {
	t       *testing.T
	running errgroup.Group
}

func newSubtests(t *testing.T) *subtests {
	s := &subtests{t: t}
	s.running.SetLimit(pagesAtOnce)
	return s
}

func (s *subtests) run(name string, test func(*testing.T)) {
	s.running.Go(func() error {
		s.t.Run(name, test)
		return nil
	})
}

func (s *subtests) wait() { _ = s.running.Wait() } // a subtest reports its own failure

// manual is a directory with the README, docs and recipes: the checkout, or the source of a release.
type manual string

// lesson is a part of a manual that a reader follows from its beginning, without anything that another part has left behind.
type lesson struct {
	name  string
	files []string
	// examples has the blocks of the pages that run uses. It is nil if the files are programs.
	examples []string
	// run prepares what the lesson needs, and then hands the examples to the judge.
	run func(t *testing.T, m manual, files []string, judge judge)
}

func (l lesson) follow(t *testing.T, m manual, judge judge) { l.run(t, m, l.files, judge) }

func (l lesson) sameExamples(other lesson) bool {
	return l.name == other.name && slices.Equal(l.examples, other.examples)
}

// judge runs examples, and decides what their failure means for the test.
type judge func(t *testing.T, examples func(testing.TB))

func mustWork(t *testing.T, examples func(testing.TB)) { examples(t) }

// lessons returns a lesson for each page with examples. The guides for a first service are one lesson, because each continues the one
// before.
func (m manual) lessons(t *testing.T) []lesson {
	const runnable = "(?:console|go|python)"
	first := lesson{name: "first service", files: m.firstGuides(t), run: runPages}
	for _, page := range first.files {
		first.examples = append(first.examples, blocks(m.read(t, page), runnable)...)
	}
	lessons, total := []lesson{first}, 0
	for _, page := range m.pages(t) {
		text := m.read(t, page)
		l := lesson{name: path.Base(page), files: []string{page}, examples: blocks(text, runnable), run: runPages}
		total += len(l.examples)
		if len(l.examples) == 0 || slices.Contains(first.files, page) {
			continue
		}
		if page == partitionsPage {
			l.examples, l.run = blocks(text, `\w+`), runPartitionsGuide
		}
		lessons = append(lessons, l)
	}
	if total < minExamples {
		t.Errorf("found %d examples in %s, want at least %d", total, m, minExamples)
	}
	return lessons
}

// runPages runs some pages on one new cluster, and in one directory.
func runPages(t *testing.T, m manual, pages []string, judge judge) {
	cluster := startManualCluster(t)
	cluster.module = string(m)
	judge(t, func(t testing.TB) {
		for _, page := range pages {
			t.Log(page)
			cluster.runPage(t, m.read(t, page))
		}
	})
}

func (m manual) pages(t *testing.T) []string { return append(m.glob(t, "docs/*.md"), "README.md") }

func (m manual) glob(t *testing.T, pattern string) []string {
	names, err := fs.Glob(os.DirFS(string(m)), pattern)
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// firstGuides returns the pages of the numbered list with which the index of the manual begins.
func (m manual) firstGuides(t *testing.T) (pages []string) {
	for _, match := range regexp.MustCompile(`(?m)^\d\. \[.*?\]\((.*?)\)`).FindAllStringSubmatch(m.read(t, "docs/README.md"), -1) {
		pages = append(pages, "docs/"+match[1])
	}
	if len(pages) == 0 {
		t.Fatal("docs/README.md has no numbered list of guides")
	}
	return pages
}

func (m manual) read(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(string(m), name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestGoGuideShowsItsWholeProgram(t *testing.T) {
	const guide = "docs/go-service.md"
	if !slices.Contains(blocks(readFile(t, guide), "go"), readFile(t, "docs/boxoffice/main.go")) {
		t.Errorf("the program in %s differs from docs/boxoffice/main.go", guide)
	}
}

func TestBlocksMayBeIndented(t *testing.T) {
	page := "```sh\na\n```\n\n1. Step\n\n   ```sh\n   b\n\n     c\n   ```\n\n```shell\nd\n```\n"
	if got, want := blocks(page, "sh"), []string{"a\n", "b\n\n  c\n"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOutputOfExamplesIsCompared(t *testing.T) {
	for _, c := range []struct {
		page, printed string
		same          bool
	}{
		{"a  = 5  version 2\n", "a = 5 version 17", true},
		{"a = 5 version 2", "a = 6 version 2", false},
		{"put\t2\ta\t5", "put\t9\ta\t5", true},
		{"put\t2\ta\t5", "put\t2\ta\t6", false},
		{`{"id":"…","ok":true}`, `{"id":"x7","ok":true}`, true},
		{`{"id":"…","ok":true}`, `{"id":"x7","ok":false}`, false},
		{"put at n1: failed", "put at n1 (attempt 2): failed", true},
		{"2 partitions, 1 attempt", "2 partitions, 3 attempts", true},
		{"2 partitions, 1 attempt", "3 partitions, 1 attempt", false},
		{"one", "one\ntwo", false},
		{"", "an error", false},
	} {
		if same := sameOutput(c.page, c.printed); same != c.same {
			t.Errorf("%q and %q count as the same: %v, want %v", c.page, c.printed, same, c.same)
		}
	}
}

// readFile returns a file of the checkout.
func readFile(t testing.TB, name string) string {
	t.Helper()
	return manual(checkout).read(t, name)
}

// blocks returns the blocks of code of one language in a page. A block in a list item loses the indentation of that item.
func blocks(page, language string) (code []string) {
	for _, match := range regexp.MustCompile("(?ms)^( *)```"+language+"\n(.*?)^ *```").FindAllStringSubmatch(page, -1) {
		code = append(code, regexp.MustCompile("(?m)^"+match[1]).ReplaceAllString(match[2], ""))
	}
	return code
}
