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

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const (
	checkout = "../../.."

	// minExamples notices blocks that lose their language, and so their test.
	minExamples = 250

	// pagesAtOnce is how many pages run at the same time. A page spends most of its time waiting for its cluster to form.
	pagesAtOnce = 3
)

// TestManual runs the examples of every page on a new "ringkv dev". The guides for a first service share one cluster and one directory,
// because each continues the one before. docs/contributing.md says how to write an example.
func TestManual(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	var running errgroup.Group
	running.SetLimit(pagesAtOnce)
	run := func(name string, test func(*testing.T)) {
		running.Go(func() error {
			t.Run(name, test)
			return nil
		})
	}
	defer running.Wait()

	first := firstGuides(t)
	run("first service", func(t *testing.T) {
		m := startManualCluster(t)
		for _, page := range first {
			t.Log(page)
			m.runPage(t, readFile(t, page))
		}
	})
	examples := 0
	for _, page := range manualPages(t) {
		text := readFile(t, page)
		n := len(blocks(text, "(?:console|go|python)"))
		examples += n
		switch {
		case n == 0 || slices.Contains(first, page):
		case page == partitionsPage:
			run(path.Base(page), func(t *testing.T) { fleet.InWay(t, testPartitionsGuide, fleet.Secured) })
		default:
			run(path.Base(page), func(t *testing.T) { startManualCluster(t).runPage(t, text) })
		}
	}
	t.Logf("%d examples", examples)
	if examples < minExamples {
		t.Errorf("found %d examples, want at least %d", examples, minExamples)
	}
}

func manualPages(t *testing.T) []string {
	pages, err := fs.Glob(os.DirFS(checkout), "docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	return append(pages, "README.md")
}

// firstGuides returns the pages of the numbered list with which the index of the manual begins.
func firstGuides(t *testing.T) (pages []string) {
	for _, match := range regexp.MustCompile(`(?m)^\d\. \[.*?\]\((.*?)\)`).FindAllStringSubmatch(readFile(t, "docs/README.md"), -1) {
		pages = append(pages, "docs/"+match[1])
	}
	if len(pages) == 0 {
		t.Fatal("docs/README.md has no numbered list of guides")
	}
	return pages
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

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(checkout, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// blocks returns the blocks of code of one language in a page. A block in a list item loses the indentation of that item.
func blocks(page, language string) (code []string) {
	for _, match := range regexp.MustCompile("(?ms)^( *)```"+language+"\n(.*?)^ *```").FindAllStringSubmatch(page, -1) {
		code = append(code, regexp.MustCompile("(?m)^"+match[1]).ReplaceAllString(match[2], ""))
	}
	return code
}
