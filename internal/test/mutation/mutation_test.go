package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
)

const root = "../../.."

// A change of the shipped code that fails here must adapt the bug that the error names.
func TestEveryBugApplies(t *testing.T) {
	bugs, err := loadBugs()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := mutate(root, bugs); err != nil {
		t.Error(err)
	}
}

// A new text can name what a change of the shipped code has renamed. Then no bug of the command can run.
func TestEveryBugCompiles(t *testing.T) {
	tier.Long(t)
	bugs, err := loadBugs()
	if err != nil {
		t.Fatal(err)
	}
	l, err := newLab(root, t.TempDir(), bugs)
	if err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(t.Context(), "go", "build", tier.TrimPathFlag(), "-overlay", l.overlay, "./...")
	build.Dir = l.root
	if out, err := build.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// A test binary passes if -run matches nothing, so its bugs would seem to survive.
func TestEveryTestExists(t *testing.T) {
	for _, test := range tests() {
		names, _ := filepath.Glob(filepath.Join(root, test.pkg, "*_test.go"))
		found := false
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			found = found || strings.Contains(string(text), "func "+test.name+"(")
		}
		if !found {
			t.Errorf("%s has no %s; adapt internal/test/mutation/tests.go", test.pkg, test.name)
		}
	}
}

func TestBadBugsAreRefused(t *testing.T) {
	const head = "name: x\nbug: y\ntest: ring.TestLaws\nfile: ring/place.go\n"
	for paragraph, want := range map[string]string{
		head + "old: func Place(\nnew: func place(":           "with MUTATED",
		head + "old: func Place(\nnew: MUTATED\nwhy: rare":    "must be found",
		head + "old: func Place(\nnew: MUTATED\ntest: ring.X": "is not in",
		head + "old: func Place(\nnew: MUTATED\nseeds: 1":     "want a field",
		head + "old: func Misplace(\nnew: MUTATED":            "0 times",
		head + "old: return\nnew: MUTATED":                    "times, want once",
		head + "old: func Place(\nnew: MUTATED":               "expected declaration",
	} {
		b, err := parseBug("mutations", paragraph)
		if err == nil {
			_, err = mutate(root, []*bug{b})
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want an error with %q", paragraph, err, want)
		}
	}
}

// Only a failure that the switch causes is a conviction.
func TestOnlyConvictionsPass(t *testing.T) {
	tier.Long(t)
	for _, c := range []struct{ name, limit, flags, row, err string }{
		{"convicted", "map[bool]int{true: 9}[MUTATED]", "", "Found: 1 of 1", ""},
		{"harmless", "map[bool]int{true: 0}[MUTATED]", "", "SURVIVED", "has survived"},
		{"always on", "map[bool]int{true: 9, false: 9}[MUTATED]", "", "ERROR", "fails without the bug too"},
		{"bad flag", "map[bool]int{true: 9}[MUTATED]", "-none", "ERROR", "fails without a verdict"},
		{"bad type", "MUTATED", "", "", "does not compile"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b, err := parseBug("mutations", "name: x\nbug: y\ntest: ring.TestLaws\ncpu: 1ns\nflags: -rapid.checks=100 "+c.flags+
				"\nfile: ring/place.go\nold: f.zoneLimit(degree)\nnew: f.zoneLimit(degree) + "+c.limit)
			if err != nil {
				t.Fatal(err)
			}
			l, err := newLab(root, t.TempDir(), []*bug{b})
			if err != nil {
				t.Fatal(err)
			}
			var table strings.Builder
			err = printTable(t.Context(), l, options{}, []*bug{b}, &table)
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) || !strings.Contains(table.String(), c.row) {
				t.Errorf("want the error %q and a table with %q, got %v and\n%s", c.err, c.row, err, &table)
			}
		})
	}
}
