package rules

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// reference matches docs/PAGE.md with an optional #anchor, and with an optional `"Heading" in ` before it.
var reference = regexp.MustCompile(`(?:"([^"\\]+)\\?" in )?\b(docs/[\w-]+\.md)(?:#([\w-]+))?`)

// TestReferencesLeadToInstructions follows the references to the manual in the product and in the files that operators install. A page
// keeps an empty anchor where a section has moved away, so a reference must name a real heading.
func TestReferencesLeadToInstructions(t *testing.T) {
	messages := 0
	err := fs.WalkDir(repository(), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "testdata", "dist", "docs", "scripts", "test"}, entry.Name()):
			return fs.SkipDir
		case entry.IsDir() || strings.HasSuffix(name, "_test.go") || strings.HasPrefix(entry.Name(), "test_") || path.Ext(name) == ".md":
			return nil
		}
		isProgram := slices.Contains([]string{".go", ".py", ".js", ".mjs"}, path.Ext(name))
		for line := range strings.Lines(readPage(t, name)) {
			if !strings.Contains(line, "docs/") {
				continue
			}
			isComment := regexp.MustCompile(`^\s*(//|#|""")`).MatchString(line)
			for _, m := range reference.FindAllStringSubmatch(line, -1) {
				isMessage := isProgram && !isComment
				if isMessage {
					messages++
				}
				if fault := faultOfReference(m[2], m[3], m[1], isMessage); fault != "" {
					t.Errorf("%s refers to %s: %s", name, m[0], fault)
				}
			}
		}
		return nil
	})
	if err != nil || messages == 0 {
		t.Fatalf("found %d references in messages: %v", messages, err)
	}
}

// faultOfReference returns why a reference to a page, with an anchor or a heading or neither, does not help, or "". A message sends its
// reader to do something, so its target must have steps or an example.
func faultOfReference(name, anchor, heading string, isMessage bool) string {
	page, err := fs.ReadFile(repository(), name)
	if err != nil {
		return err.Error()
	}
	if heading != "" {
		anchor = anchors("# " + heading)[0]
	}
	text, found := string(page), true
	if anchor != "" {
		text, found = sectionOf(text, anchor)
	}
	switch {
	case !found:
		return "the page has no such heading"
	case isMessage && anchor == "" && strings.Contains(text, "<a id="):
		return "sections have moved away from that page, so name a heading, or the page that has the instructions"
	case isMessage && !regexp.MustCompile("(?m)^ *(```|1\\. )").MatchString(text):
		return "there are neither steps nor an example"
	}
	return ""
}

// sectionOf returns the text between the heading with an anchor and the next heading.
func sectionOf(page, anchor string) (text string, found bool) {
	inCode := false
	for line := range strings.Lines(page) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			inCode = !inCode
		}
		isHeading := !inCode && regexp.MustCompile(`^#+ `).MatchString(line)
		switch {
		case isHeading && found:
			return text, true
		case isHeading:
			found = anchors(line)[0] == anchor
		case found:
			text += line
		}
	}
	return text, found
}
