// Command mutation puts bugs into the shipped code, one at a time, and prints which random test finds each. It also switches off
// guards, and prints those that no test holds. It changes no file of the repository. DESIGN.md says how to add a bug, and lists the bugs.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// options are the flags and arguments.
type options struct {
	root  string        // of the repository
	keep  string        // directory for the test binaries and traces; "" for a temporary one
	names []string      // of lists and bugs; none means all
	seed  uint64        // replaces the first seed of every bug, unless it is 0
	cpu   time.Duration // replaces the limit of every search, unless it is 0
	test  string        // replaces the test of every bug and its flags, unless it is ""
	gate  bool          // run the tests as the gate does, in place of a search
	only  string        // matches the files and functions of the guards to try
	tests string        // matches the tests that may hold them; "" for all
}

func main() {
	o := options{root: "."}
	flag.Uint64Var(&o.seed, "seed", 0, "begin every search with this seed, not with the one that its bug names")
	flag.DurationVar(&o.cpu, "cpu", 0, "give up a search after so much CPU time, not after the limit of its bug")
	flag.StringVar(&o.test, "with", "", "search with this test, such as systemtest.TestKill, not with the one that each bug names")
	flag.BoolVar(&o.gate, "gate", false, "do not search: print which bugs the gate finds with its fixed seeds")
	flag.StringVar(&o.keep, "keep", "", "keep the test binaries and the traces of failed runs in this directory")
	flag.StringVar(&o.only, "only", "", `try only the guards whose "FILE FUNCTION" matches this regular expression`)
	flag.StringVar(&o.tests, "tests", "", "try the guards only with the tests that match this regular expression")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage, in the root of the repository: go run ./internal/test/mutation [FLAG...] [mutations | fixes | pairs | NAME... | TEST | guards [AREA...]]")
		flag.PrintDefaults()
	}
	flag.Parse()
	o.names = flag.Args()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutation:", err)
		os.Exit(1)
	}
}

// run prints a table for each list. It returns an error if a bug survives that must be found, or if a control run fails.
func run(ctx context.Context, o options, out io.Writer) (err error) {
	if _, err := os.Stat(filepath.Join(o.root, "internal", "test", "mutation")); err != nil {
		return fmt.Errorf("run this in the root of the repository: %w", err)
	}
	dir := o.keep
	if dir == "" {
		if dir, err = os.MkdirTemp("", "ringkv-mutation-"); err != nil {
			return err
		}
		defer func() { _ = os.RemoveAll(dir) }()
	}
	if len(o.names) > 0 && o.names[0] == "guards" {
		return huntGuards(ctx, o, dir, o.names[1:], out)
	}
	all, err := loadBugs()
	if err != nil {
		return err
	}
	bugs, err := choose(all, o.names)
	if err != nil {
		return err
	}
	if o.test != "" {
		for _, b := range bugs {
			b.test, b.flags = o.test, nil
			if err := b.validate(); err != nil {
				return fmt.Errorf("-with: %s: %w", b.name, err)
			}
		}
	}
	l, err := newLab(o.root, dir, all)
	if err != nil {
		return err
	}
	if o.gate {
		return printGate(ctx, l, bugs, out)
	}
	var failures error
	for _, list := range lists {
		failures = errors.Join(failures, printTable(ctx, l, o, slices.DeleteFunc(slices.Clone(bugs), func(b *bug) bool { return b.list != list }), out))
	}
	return failures
}

// choose returns the bugs that have one of the names, or whose list or test has.
func choose(all []*bug, names []string) ([]*bug, error) {
	for _, name := range names {
		if !slices.ContainsFunc(all, func(b *bug) bool { return b.name == name || b.list == name || b.test == name }) {
			return nil, fmt.Errorf("%q is neither a list (%s) nor the name or the test of a bug in internal/test/mutation/*.txt", name, strings.Join(lists[:], ", "))
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(b *bug) bool {
		return len(names) > 0 && !slices.Contains(names, b.name) && !slices.Contains(names, b.list) && !slices.Contains(names, b.test)
	}), nil
}

// printTable searches for the bugs of one list, and prints each row in Markdown as soon as it is known.
func printTable(ctx context.Context, l *lab, o options, bugs []*bug, out io.Writer) (failures error) {
	if len(bugs) == 0 || ctx.Err() != nil {
		return ctx.Err()
	}
	fmt.Fprintf(out, "| %s | bug | test | first seed | runs | CPU | verdict |\n|---|---|---|--:|--:|--:|---|\n", bugs[0].list)
	found, cpu := 0, time.Duration(0)
	for _, b := range bugs {
		if b.test == "" {
			fmt.Fprintf(out, "| %s | %s | | | | | Not run. %s |\n", b.title(), b.what, b.why)
			continue
		}
		r, err := l.search(ctx, b, o)
		if errors.Is(err, errBuild) || ctx.Err() != nil {
			return errors.Join(failures, err)
		}
		verdict := "`" + r.verdict + "`"
		switch {
		case err != nil:
			verdict, failures = "**ERROR**", errors.Join(failures, fmt.Errorf("%s: %w", b.name, err))
		case r.verdict != "":
			found++
		case b.why != "":
			verdict = "Not found. " + b.why
		default:
			verdict, failures = "**SURVIVED**", errors.Join(failures, fmt.Errorf("%s has survived", b.name))
		}
		cpu += r.cpu
		test := strings.ReplaceAll(strings.Join(append([]string{b.test}, b.flags...), " "), "|", ", ")
		fmt.Fprintf(out, "| %s | %s | `%s` | %s | %d | %.1f s | %s |\n", b.title(), b.what, test, r.firstSeed, r.runs, r.cpu.Seconds(), verdict)
	}
	fmt.Fprintf(out, "\nFound: %d of %d, in %.0f s of CPU.\n\n", found, len(bugs), cpu.Seconds())
	return failures
}
