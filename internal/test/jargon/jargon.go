// Package jargon finds the phrases that must not appear in what users read: the manual, the API's description and the help.
package jargon

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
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
	newJargon(`(takes?|taking|took) turns`, `"run one after another"`),
	newJargon(`mend(s|ed|ing)?`, `"fix"`),
	newJargon(`fullness`, `"disk pressure"`),
}

var (
	// Released codes, fields and metrics keep their names. All that contain jargon are in snake case, in which no pattern finds
	// a whole word, except the member "rights" of the backup format, and an anchor that released alert rules link to.
	// A table of the comparison and a flag of a test keep their names too, because readers must type them.
	releasedName = regexp.MustCompile("`rights`|\"rights\":|<a id=\"a-node-is-sick\">|compare-etcd\\.sh crowds|-archive-calm")
	pathLike     = regexp.MustCompile(`[\w-]+(/[\w-]+)+\.\w+`)
)

// withoutNames blanks released names and the paths of this repository's files. It keeps the line breaks.
func withoutNames(repository fs.FS, text string) string {
	return pathLike.ReplaceAllStringFunc(releasedName.ReplaceAllString(text, "_"), func(name string) string {
		if _, err := fs.Stat(repository, name); err == nil {
			return "_"
		}
		return name
	})
}

// Find returns one message for each use of jargon in the text of a place.
func Find(repository fs.FS, place, text string) (found []string) {
	text = withoutNames(repository, text)
	for _, j := range jargons {
		for _, at := range j.pattern.FindAllStringIndex(text, -1) {
			line := 1 + strings.Count(text[:at[0]], "\n")
			phrase := strings.Join(strings.Fields(text[at[0]:at[1]]), " ")
			found = append(found, fmt.Sprintf("%s:%d: instead of %q, write %s", place, line, phrase, j.instead))
		}
	}
	return found
}
