package main

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
)

// printLong prints the directory and the name of each test that the long tier may run in another way than the quick tier, a line each.
func printLong(out io.Writer, tree fs.FS) error {
	files, err := parseSources(tree, ".go")
	if err != nil {
		return err
	}
	users := usersOfTier(files, "Long", "IsLong", "Pick")
	for _, test := range testsIn(files) {
		if users.include(test) {
			fmt.Fprintf(out, "./%s %s\n", test.pkg, test.test)
		}
	}
	return nil
}

// printRaced prints a pattern for the flag -skip of go test. It matches the tests that need no plain run if the packages with these import
// paths run under the race detector. The flag applies to all packages, so the pattern lacks a name that any other test has too.
func printRaced(out io.Writer, tree fs.FS, packages []string) error {
	files, err := parseSources(tree, ".go")
	if err != nil {
		return err
	}
	users := usersOfTier(files, "NoRace", "DetectsRaces")
	tests := testsIn(files)
	raced := map[string]bool{}
	for _, test := range tests {
		raced[test.test] = true
	}
	for _, test := range tests {
		if users.include(test) || !slices.Contains(packages, module+test.pkg) {
			delete(raced, test.test)
		}
	}
	fmt.Fprintf(out, "^(%s)$\n", strings.Join(slices.Sorted(maps.Keys(raced)), "|"))
	return nil
}
