package main

import (
	"embed"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"
)

//go:embed mutations.txt fixes.txt pairs.txt
var files embed.FS

// lists name the files of bugs. Only a bug of "fixes" may survive.
var lists = [...]string{"mutations", "fixes", "pairs"}

// defaultCPU limits the search for a bug that names no limit.
const defaultCPU = 5 * time.Minute

// bug is a paragraph of a list. DESIGN.md describes the fields.
type bug struct {
	list, name string
	what, why  string
	commits    string
	test       string
	flags      []string
	seed       uint64
	cpu        time.Duration
	edits      []edit
}

// edit replaces a text that occurs once in a file.
type edit struct{ file, from, to string }

// switchWord stands in a new text for the condition that the bug is switched on.
const switchWord = "MUTATED"

// title is the name with the commits of a fix, or with the package of a mutation.
func (b *bug) title() string {
	if b.commits != "" || len(b.edits) == 0 {
		return fmt.Sprintf("%s (%s)", b.name, b.commits)
	}
	return fmt.Sprintf("%s (`%s`)", b.name, path.Dir(b.edits[0].file))
}

func loadBugs() (all []*bug, err error) {
	names := map[string]bool{}
	for _, list := range lists {
		text, err := files.ReadFile(list + ".txt")
		if err != nil {
			return nil, err
		}
		for paragraph := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
			b, err := parseBug(list, paragraph)
			if err == nil && names[b.name] {
				err = errors.New("another bug has that name")
			}
			if err != nil {
				return nil, fmt.Errorf("internal/test/mutation/%s.txt, bug %q: %w", list, b.name, err)
			}
			names[b.name], all = true, append(all, b)
		}
	}
	return all, nil
}

func parseBug(list, paragraph string) (*bug, error) {
	b := &bug{list: list, seed: 1, cpu: defaultCPU}
	for line := range strings.SplitSeq(paragraph, "\n") {
		field, value, _ := strings.Cut(line, ": ")
		if err := b.set(field, value); err != nil {
			return b, fmt.Errorf("line %q: %w", line, err)
		}
	}
	return b, b.validate()
}

func (b *bug) set(field, value string) (err error) {
	last := len(b.edits) - 1
	switch {
	case field == "name":
		b.name = value
	case field == "bug":
		b.what = value
	case field == "why":
		b.why = value
	case field == "commits":
		b.commits = value
	case field == "test":
		b.test = value
	case field == "flags":
		b.flags = strings.Fields(value)
	case field == "seed":
		b.seed, err = strconv.ParseUint(value, 10, 64)
	case field == "cpu":
		b.cpu, err = time.ParseDuration(value)
	case field == "file":
		b.edits = append(b.edits, edit{file: value})
	case field == "old" && last >= 0 && b.edits[last].from == "":
		b.edits[last].from = value
	case field == "new" && last >= 0 && b.edits[last].to == "":
		b.edits[last].to = value
	default:
		return errors.New(`want a field of DESIGN.md, and "file" before each "old" and "new"`)
	}
	return err
}

func (b *bug) validate() error {
	for _, e := range b.edits {
		if e.from == "" || !strings.Contains(e.to, switchWord) {
			return fmt.Errorf("%s needs an old text, and a new one with %s", e.file, switchWord)
		}
	}
	_, known := b.findTest()
	switch {
	case b.name == "" || b.what == "":
		return errors.New(`it needs the fields "name" and "bug"`)
	case b.seed == 0:
		return errors.New("seeds begin with 1")
	case b.why != "" && b.list != "fixes":
		return errors.New(`a mutation must be found, so it cannot have "why"`)
	case b.test == "" && b.why != "" && len(b.edits) == 0:
		return nil
	case !known:
		return fmt.Errorf("test %q is not in internal/test/mutation/tests.go", b.test)
	case len(b.edits) == 0:
		return errors.New("it changes no file")
	}
	return nil
}
