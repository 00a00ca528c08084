package server

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/storage/command"
)

// entityTag is a tag in a conditional header: "opaque", or W/"opaque" for a weak one.
type entityTag struct {
	weak   bool
	opaque string
}

// tagList is the value of If-Match or If-None-Match.
type tagList struct {
	present bool
	any     bool // the header is `*`
	tags    []entityTag
}

// parseTagList parses all lines of a conditional header as one list (RFC 9110, 13.1.1 and 13.1.2). It skips empty
// elements, as 5.6.1.2 requires. A header without any tag is an error: it comes from scripts whose variable was
// empty, and the server cannot know which condition was meant. Errors: *api.InvalidError.
func parseTagList(header http.Header, name string) (tagList, error) {
	lines := header[name]
	if len(lines) == 0 {
		return tagList{}, nil
	}
	list := tagList{present: true}
	for _, line := range lines {
		if reason := list.parseLine(line); reason != "" {
			return tagList{}, &api.InvalidError{Where: "header " + name, Detail: reason}
		}
	}
	if !list.any && len(list.tags) == 0 {
		return tagList{}, &api.InvalidError{Where: "header " + name, Detail: "must contain an entity tag"}
	}
	return list, nil
}

// parseLine adds the elements of one line. It returns the error text, "" if the line is valid.
func (l *tagList) parseLine(line string) string {
	for {
		line = strings.TrimLeft(line, " \t,")
		if line == "" {
			return ""
		}
		if l.any {
			return "cannot combine * with other tags"
		}
		rest, reason := l.parseElement(line)
		if reason != "" {
			return reason
		}
		line = strings.TrimLeft(rest, " \t")
		if line != "" && line[0] != ',' {
			return "needs a comma between entity tags"
		}
	}
}

// parseElement parses `*` or an entity tag at the start of line, and returns the rest.
func (l *tagList) parseElement(line string) (rest, reason string) {
	if line[0] == '*' {
		if len(l.tags) > 0 {
			return "", "cannot combine * with other tags"
		}
		l.any = true
		return line[1:], ""
	}
	tag, weak := strings.CutPrefix(line, "W/")
	if !strings.HasPrefix(tag, `"`) {
		return "", `has an entity tag without quotes; use "17"`
	}
	for i := 1; i < len(tag); i++ {
		switch c := tag[i]; {
		case c == '"':
			l.tags = append(l.tags, entityTag{weak: weak, opaque: tag[1:i]})
			return tag[i+1:], ""
		case c <= ' ' || c == 0x7F:
			return "", "has a space or control character in an entity tag"
		}
	}
	return "", "has an entity tag without a closing quote"
}

// versions returns the versions in the tags of l, nil only if it has no tags. Weak tags count only with weakComparison. Tags that are not
// a version match nothing.
func (l *tagList) versions(weakComparison bool) []command.Version {
	if len(l.tags) == 0 {
		return nil
	}
	versions := make([]command.Version, 0, len(l.tags))
	for _, tag := range l.tags {
		if v, ok := api.ParseOpaqueTag(tag.opaque); ok && (weakComparison || !tag.weak) {
			versions = append(versions, command.Version(v))
		}
	}
	return versions
}

// matches reports whether l contains the tag. Weak tags in l match only with weakComparison.
func (l *tagList) matches(opaque string, weakComparison bool) bool {
	return l.any || slices.ContainsFunc(l.tags, func(tag entityTag) bool { return tag.opaque == opaque && (weakComparison || !tag.weak) })
}

// parseCondition parses the conditional headers of a write. Errors: *api.InvalidError.
func parseCondition(header http.Header) (command.Condition, error) {
	c, err := parseReadCondition(header)
	return command.Condition{
		IfMatchAny: c.match.any, IfMatch: c.match.versions(false),
		IfNoneMatchAny: c.noneMatch.any, IfNoneMatch: c.noneMatch.versions(true), // RFC 9110, 13.1.2
	}, err
}

// explainAlteredTag returns the end of a 412's detail if If-Match has a tag that a compressing proxy has altered, and otherwise "". Such
// a tag never matches, so a loop that reads the key and tries again would never end. Proxies either weaken the tag, or append the coding.
func explainAlteredTag(header http.Header) string {
	list, _ := parseTagList(header, api.HeaderIfMatch) // a malformed list has no tags
	for _, tag := range list.tags {
		original, coding, _ := strings.Cut(tag.opaque, "-")
		switch {
		case slices.Contains([]string{"gzip", "br", "zstd", "deflate"}, coding):
			return fmt.Sprintf("; a tag that ends in -%s never matches: a proxy that compresses has probably changed the ETag, "+
				"so send %q in If-Match", coding, original)
		case tag.weak:
			return fmt.Sprintf("; a weak tag never matches in If-Match: a proxy that compresses has probably weakened the ETag, "+
				"so send %q, without W/", tag.opaque)
		}
	}
	return ""
}

// readCondition has the conditional headers of a GET or HEAD.
type readCondition struct {
	match, noneMatch tagList
}

// parseReadCondition parses the conditional headers of a read. Errors: *api.InvalidError.
func parseReadCondition(header http.Header) (readCondition, error) {
	match, matchErr := parseTagList(header, api.HeaderIfMatch)
	noneMatch, err := parseTagList(header, api.HeaderIfNoneMatch)
	return readCondition{match: match, noneMatch: noneMatch}, cmp.Or(matchErr, err)
}

// status returns the status for a response with this entity tag: 412, 304 or 200, checked in the order of RFC 9110,
// 13.2.2.
func (c *readCondition) status(opaque string) int {
	switch {
	case c.match.present && !c.match.matches(opaque, false):
		return http.StatusPreconditionFailed
	case c.noneMatch.present && c.noneMatch.matches(opaque, true):
		return http.StatusNotModified
	default:
		return http.StatusOK
	}
}
