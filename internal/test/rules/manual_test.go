package rules

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// repository returns the files of this checkout.
func repository() fs.FS { return os.DirFS("../../..") }

func readPage(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository(), name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// submatches returns the first group of each match.
func submatches(pattern, text string) []string {
	var groups []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		groups = append(groups, match[1])
	}
	return groups
}

// TestLinksResolve follows the relative links of all Markdown files, and the links of alerts and packages to the repository.
func TestLinksResolve(t *testing.T) {
	links := 0
	err := fs.WalkDir(repository(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "testdata", "dist"}, entry.Name()) {
			return fs.SkipDir
		}
		switch path.Ext(name) {
		case ".md":
			for _, link := range submatches(`\]\(([^):\s]+)\)`, prose(readPage(t, name))) {
				links++
				checkLink(t, name, path.Dir(name), link)
			}
		case ".yml", ".yaml", ".toml", ".service":
			for _, link := range submatches(`github\.com/ringkv/ringkv/blob/main/([\w./#-]+)`, readPage(t, name)) {
				checkLink(t, name, ".", link)
			}
		}
		return nil
	})
	if err != nil || links == 0 {
		t.Fatalf("found %d links: %v", links, err)
	}
}

// TestSourcePathsExist checks the source files and packages that Markdown files name in backquotes. A path may omit its first directories.
func TestSourcePathsExist(t *testing.T) {
	var pages []string
	known := map[string]bool{"NAME.go": true} // a placeholder in docs/contributing.md
	err := fs.WalkDir(repository(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "dist"}, entry.Name()) {
			return fs.SkipDir
		}
		if path.Ext(name) == ".md" && !strings.Contains(name, "testdata/") {
			pages = append(pages, name)
			for _, saved := range submatches("```python\n# (\\w+\\.py)\n", readPage(t, name)) { // the reader creates these files
				known[saved] = true
			}
		}
		for more := true; more; _, name, more = strings.Cut(name, "/") {
			known[name] = true
		}
		return nil
	})
	source := regexp.MustCompile(`^([\w./-]+\.(go|js|py|sh)|(api|cluster|cmd|deploy|docs|internal|recipes|ring|scripts|storage|txn)/[\w./-]*)$`)
	paths := 0
	for _, page := range pages {
		for _, name := range submatches("`([^`]+)`", prose(readPage(t, page))) {
			if !source.MatchString(name) {
				continue
			}
			if paths++; !known[path.Clean(name)] {
				t.Errorf("%s names %s, which does not exist", page, name)
			}
		}
	}
	if err != nil || paths == 0 {
		t.Fatalf("found %d paths: %v", paths, err)
	}
}

// checkLink checks a link in the file from, which is relative to dir.
func checkLink(t *testing.T, from, dir, link string) {
	t.Helper()
	file, anchor, _ := strings.Cut(link, "#")
	target := from
	if file != "" {
		target = path.Join(dir, file)
	}
	if _, err := fs.Stat(repository(), target); err != nil {
		t.Errorf("%s links to %s: %v", from, link, err)
	} else if anchor != "" && !slices.Contains(anchors(readPage(t, target)), anchor) {
		t.Errorf("%s links to %s, but %s has no such heading", from, link, target)
	}
}

// prose returns a page without its blocks of code.
func prose(page string) string {
	return regexp.MustCompile("(?ms)^ *```.*?^ *```").ReplaceAllString(page, "")
}

// anchors returns the names that GitHub gives to the headings of a page, and those that the page sets itself.
func anchors(page string) []string {
	punctuation := regexp.MustCompile(`[^\pL\pN _-]`)
	names := submatches(`(?m)^#+ (.+)$`, prose(page))
	for i, heading := range names {
		names[i] = strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
	}
	return append(names, submatches(`<a id="([^"]+)">`, page)...)
}
