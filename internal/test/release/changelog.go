package release

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

// Changelog is what CHANGELOG.md says about the latest release and the next one.
type Changelog struct {
	// LatestNumber and NextNumber are numbers of releases, such as "0.9.0".
	LatestNumber, NextNumber string

	nextSection string
}

var firstSections = regexp.MustCompile(`(?ms)^## (\S+) \(unreleased\)$(.*?)^## (\S+), commit .` + Latest + `.$`)

// ReadChangelog reads the changelog of a checkout.
func ReadChangelog(checkout fs.FS) (Changelog, error) {
	text, err := fs.ReadFile(checkout, "CHANGELOG.md")
	if err != nil {
		return Changelog{}, err
	}
	match := firstSections.FindStringSubmatch(string(text))
	if match == nil {
		return Changelog{}, fmt.Errorf("CHANGELOG.md must begin with the sections for the unreleased version and for commit %s", Latest)
	}
	return Changelog{NextNumber: match[1], nextSection: match[2], LatestNumber: match[3]}, nil
}

// Announces reports whether the section for the next release contains a text, wherever its lines are folded.
func (c Changelog) Announces(text string) bool {
	unfold := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	return strings.Contains(unfold(c.nextSection), unfold(text))
}
