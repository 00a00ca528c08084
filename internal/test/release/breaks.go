package release

import (
	"fmt"
	"io/fs"
	"regexp"
	"strconv"
	"strings"
)

// BreaksFile lists the deliberate breaks of what the latest release promised. Its head describes its format.
const BreaksFile = "cmd/ringkv/testdata/released/breaks.txt"

// The records of the latest release's command line and HTTP API. They lie in its directory, beside BreaksFile.
const (
	CommandsRecord = "commands.txt"
	RoutesRecord   = "openapi.yaml"
)

// Break is a line of BreaksFile.
type Break struct {
	// File is CommandsRecord, RoutesRecord, or the path of a page or a program in the release's source.
	File string
	// Thing is the beginning of a difference from a record, or text in a page or a program.
	Thing string
	// Replacement is what users write instead of Thing. It is empty for a record.
	Replacement string
}

// InRecord reports whether the break concerns a record, and not an example.
func (b Break) InRecord() bool { return b.File == CommandsRecord || b.File == RoutesRecord }

const quoted = `("(?:[^"\\]|\\.)*")`

var breakLine = regexp.MustCompile(`^(\S+) ` + quoted + `(?: ` + quoted + `)? # (\S.*)$`)

// Breaks reads BreaksFile in a checkout. It fails if the changelog's section for the next release lacks the upgrade step of a line.
func Breaks(checkout fs.FS) ([]Break, error) {
	text, err := fs.ReadFile(checkout, BreaksFile)
	if err != nil {
		return nil, err
	}
	log, err := ReadChangelog(checkout)
	if err != nil {
		return nil, err
	}
	var breaks []Break
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		b, step, ok := parseBreak(line)
		if !ok {
			return nil, fmt.Errorf(`%s: want FILE "THING" # STEP for a record, or FILE "THING" "REPLACEMENT" # STEP, got: %s`, BreaksFile, line)
		}
		if !log.Announces(step) {
			return nil, fmt.Errorf("%s: the section for %s in CHANGELOG.md lacks the upgrade step: %s", BreaksFile, log.NextNumber, step)
		}
		breaks = append(breaks, b)
	}
	return breaks, nil
}

func parseBreak(line string) (b Break, step string, ok bool) {
	match := breakLine.FindStringSubmatch(line)
	if match == nil {
		return Break{}, "", false
	}
	b.File, step = match[1], match[4]
	var err error
	if b.Thing, err = strconv.Unquote(match[2]); err != nil || b.Thing == "" {
		return Break{}, "", false
	}
	if b.InRecord() {
		return b, step, match[3] == ""
	}
	b.Replacement, err = strconv.Unquote(match[3])
	return b, step, err == nil
}
