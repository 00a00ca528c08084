package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/release"
)

// offer describes an interface: what it provides, and what it requires.
type offer struct {
	has     map[string]string // things that a program may use, each with its meaning
	alsoHas map[string]bool   // things that only a text describes; they keep an earlier promise, but make none
	needs   map[string]string // things that a program must send, each with the one in has that needs it
}

// breaks returns the differences that would break programs written for the old interface.
func (old offer) breaks(now offer) []string {
	var all []string
	for name, meaning := range old.has {
		switch have, ok := now.has[name]; {
		case !ok && !now.alsoHas[name]:
			all = append(all, name+" is gone")
		case have != meaning:
			all = append(all, fmt.Sprintf("%s is %q, and was %q", name, have, meaning))
		}
	}
	for name, by := range now.needs {
		_, existed := old.has[by]
		if _, needed := old.needs[name]; existed && !needed {
			all = append(all, name+" is needed now")
		}
	}
	slices.Sort(all)
	return all
}

// checkReleased compares an interface of this build with its record for the latest release, which scripts/snapshot-release.sh writes.
func checkReleased(t *testing.T, record string, now offer, read func(t *testing.T, text []byte) offer) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata/released", release.Latest, record))
	if err != nil {
		t.Fatal(err)
	}
	deliberate, err := release.Breaks(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	differences := read(t, text).breaks(now)
	for _, b := range deliberate {
		if b.File != record {
			continue
		}
		before := len(differences)
		differences = slices.DeleteFunc(differences, func(d string) bool { return strings.HasPrefix(d, b.Thing) })
		if len(differences) == before {
			t.Errorf("no further difference from %s begins with %q: delete its line in %s", record, b.Thing, release.BreaksFile)
		}
	}
	for _, d := range differences {
		t.Errorf("%s\n\tPrograms for the latest release may rely on it: bring it back. If users gain from the break, add the line\n"+
			"\t%s %q # STEP\n\tto %s, and the upgrade step to CHANGELOG.md.", d, record, d, release.BreaksFile)
	}
}

// TestReleasedCommands shows that scripts for the latest release still work: commands, flags, variables and exit codes still exist.
func TestReleasedCommands(t *testing.T) {
	checkReleased(t, release.CommandsRecord, offer{has: commandFacts()}, func(t *testing.T, text []byte) offer {
		facts := make(map[string]string)
		for line := range strings.Lines(string(text)) {
			name, quoted, _ := strings.Cut(strings.TrimSpace(line), `: "`)
			meaning, err := strconv.Unquote(`"` + quoted)
			if err != nil {
				t.Fatalf("%q: %v", line, err)
			}
			facts[name] = meaning
		}
		return offer{has: facts}
	})
}

func TestBreaks(t *testing.T) {
	old := offer{has: map[string]string{"get": "", "put": "", "get --node": "strings"}, needs: map[string]string{"put key": "put"}}
	for _, c := range []struct {
		name string
		now  offer
		want string
	}{
		{"the same", old, ""},
		{"an addition", offer{has: map[string]string{"get": "", "put": "", "get --node": "strings", "new": ""}, needs: map[string]string{"new key": "new"}}, ""},
		{"a removal", offer{has: map[string]string{"get": "", "put": ""}}, "get --node is gone"},
		{"another meaning", offer{has: map[string]string{"get": "", "put": "", "get --node": "int"}}, `get --node is "int", and was "strings"`},
		{"a new demand", offer{has: old.has, needs: map[string]string{"get key": "get"}}, "get key is needed now"},
	} {
		if got := strings.Join(old.breaks(c.now), "\n"); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
