package systemtest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
)

const (
	checkout     = "../../.."
	tutorial     = "docs/tutorial.md"
	standbyGuide = "docs/standby.md"

	// partitionsGuide is the last section of standbyGuide.
	partitionsGuide = "## Change the number of partitions\n"

	// minExamples notices blocks that lose their language, and so their test.
	minExamples = 56
)

// TestManual runs the examples of all pages in sequence on one "ringkv dev". Two pages come last: the tutorial kills a node, and the
// guide to standbys suspends the cluster. Its last section has a cluster of its own. docs/contributing.md says how to write an example.
func TestManual(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	m := startManualCluster(t)
	pages, err := filepath.Glob(checkout + "/docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for i, page := range pages {
		pages[i] = strings.TrimPrefix(page, checkout+"/")
	}
	pages = slices.DeleteFunc(pages, func(page string) bool { return page == tutorial || page == standbyGuide })
	examples := 0
	for _, page := range slices.Concat([]string{"README.md"}, pages, []string{tutorial, standbyGuide}) {
		text, _, _ := strings.Cut(readFile(t, page), partitionsGuide)
		console, goCode, python := blocks(text, "console"), blocks(text, "go"), blocks(text, "python")
		if n := len(console) + len(goCode) + len(python); n > 0 {
			examples += n
			t.Run(page, func(t *testing.T) {
				for _, block := range console {
					m.runConsole(t, block)
				}
				m.runGo(t, goCode)
				m.runPython(t, strings.Join(python, ""))
			})
		}
	}
	t.Run("change the number of partitions", func(t *testing.T) { fleet.InWay(t, testPartitionsGuide, fleet.Secured) })
	t.Logf("%d examples", examples)
	if examples < minExamples {
		t.Errorf("found %d examples, want at least %d", examples, minExamples)
	}
}

func TestTutorialShowsItsWholeProgram(t *testing.T) {
	if !slices.Contains(blocks(readFile(t, tutorial), "go"), readFile(t, "docs/boxoffice/main.go")) {
		t.Errorf("the program in %s differs from docs/boxoffice/main.go", tutorial)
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

// blocks returns the blocks of code of one language in a page.
func blocks(page, language string) (code []string) {
	for _, match := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```").FindAllStringSubmatch(page, -1) {
		code = append(code, match[1])
	}
	return code
}
