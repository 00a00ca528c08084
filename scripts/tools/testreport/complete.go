package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// sized is the attribute that package tier gives a test whose size depends on the tier.
const sized = "size-by-tier"

// printComplete prints a pattern of the tests that have passed with all their subtests, and have the same size in both tiers. The pattern
// holds for all the packages, so it leaves out a name whose test is incomplete in any of them. Without such tests it is empty.
func printComplete(in io.Reader, out io.Writer, packages []string) error {
	open := map[name]bool{} // tests that have begun and not passed, or that are sized
	complete, sizedTests := map[string]bool{}, map[name]bool{}
	err := readEvents(in, io.Discard, func(e event) {
		if e.Test == "" || !slices.Contains(packages, e.Package) {
			return
		}
		switch n := (name{e.Package, e.Test}); {
		case e.Action == "run":
			open[n] = true
		case e.Action == "attr" && e.Key == sized:
			sizedTests[n] = true
		case e.Action == "pass" && !sizedTests[n]:
			delete(open, n)
			complete[n.top()] = true
		}
	})
	for n := range open {
		delete(complete, n.top())
	}
	if err == nil && len(complete) > 0 {
		_, err = fmt.Fprintf(out, "^(%s)$\n", strings.Join(slices.Sorted(maps.Keys(complete)), "|"))
	}
	return err
}

// top returns the name of the test function.
func (n name) top() string {
	top, _, _ := strings.Cut(n.test, "/")
	return top
}
