package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
)

// exceptionsFile lists the measurements, and the tests of the search that cannot call tier.Search.
const exceptionsFile = "scripts/outside-the-gate.txt"

// The owners of tests.
const (
	gate        = "gate"
	search      = "search"
	measurement = "measurement"
)

// audit compares the tests in the source with the events of a whole run of the gate or of the search. The gate must have run each test that
// is neither a measurement nor marked for the search. The search must have run all but the measurements. So no test is skipped by both.
func audit(events io.Reader, out io.Writer, tree fs.FS, script string) error {
	if script != gate && script != search {
		return fmt.Errorf("-audit=%s: want %s or %s", script, gate, search)
	}
	owners, err := findTests(tree)
	if err != nil {
		return err
	}
	if err := applyExceptions(tree, owners); err != nil {
		return err
	}
	ran := map[name]bool{}
	err = readEvents(events, io.Discard, func(e event) {
		n := name{strings.TrimPrefix(e.Package, module), e.Test}
		if e.marksSearch() && owners[n] == gate {
			owners[n] = search
		}
		if e.Action == "pass" || e.Action == "fail" {
			ran[n] = true
		}
	})
	if err != nil {
		return err
	}
	counts, missed := map[string]int{}, 0
	for _, n := range slices.SortedFunc(maps.Keys(owners), byName) {
		counts[owners[n]]++
		if !ran[n] && (owners[n] == gate || owners[n] == script) {
			missed++
			fmt.Fprintf(out, "not run: %v\n", n)
		}
	}
	if missed > 0 {
		return fmt.Errorf("the %s has not run %d tests: run them, mark them with tier.Search, or list them in %s", script, missed, exceptionsFile)
	}
	fmt.Fprintf(out, "%d tests: %d of the gate, %d only of the search, %d measurements\n",
		len(owners), counts[gate], counts[search], counts[measurement])
	return nil
}

// findTests returns the tests, fuzz targets and examples with output of all modules and platforms, each with the gate as its owner.
func findTests(tree fs.FS) (map[name]string, error) {
	files, err := parseSources(tree, "_test.go")
	if err != nil {
		return nil, err
	}
	owners := map[name]string{}
	for _, test := range testsIn(files) {
		owners[test] = gate
	}
	return owners, nil
}

// applyExceptions gives the tests of exceptionsFile their owners.
func applyExceptions(tree fs.FS, owners map[name]string) error {
	text, err := fs.ReadFile(tree, exceptionsFile)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(text)) {
		entry, reason, _ := strings.Cut(line, "#")
		fields := strings.Fields(entry)
		if len(fields) == 0 {
			continue
		}
		if err := applyException(fields, strings.TrimSpace(reason), owners); err != nil {
			return fmt.Errorf("%s: %q: %w", exceptionsFile, strings.Join(fields, " "), err)
		}
	}
	return nil
}

func applyException(fields []string, reason string, owners map[name]string) error {
	if len(fields) != 3 || fields[0] != search && fields[0] != measurement || reason == "" {
		return errors.New("want search or measurement, a directory, a test, and the reason behind #")
	}
	owner, dir, test := fields[0], fields[1], fields[2]
	found := false
	for n := range owners {
		if n.pkg == dir && (test == "*" || n.test == test) {
			owners[n] = owner
			found = true
		}
	}
	if !found {
		return errors.New("there is no such test: delete the line")
	}
	return nil
}
