package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
)

// gateVerdict matches the name of the first test that has failed, or the reason of a crash.
const gateVerdict = `^(?:--- FAIL: |panic: |fatal error: )(.*?)(?: \([\d.]+s\))?$`

// printGate prints which bugs turn the gate red. The whole gate is too long to run for each bug, so the count is a lower bound.
func printGate(ctx context.Context, l *lab, bugs []*bug, out io.Writer) (failures error) {
	l.env = []string{"LONG_TESTS=gate", "TEST_SEED=", "RAPID_NOFAILFILE=1", "RAPID_SHRINKTIME=0s"}
	found := 0
	for _, b := range bugs {
		verdict, err := l.tryGate(ctx, b)
		if errors.Is(err, errBuild) || ctx.Err() != nil {
			return errors.Join(failures, err)
		}
		switch {
		case err != nil:
			verdict = "ERROR"
			failures = errors.Join(failures, fmt.Errorf("%s: %w", b.name, err))
		case verdict == "":
			verdict = "not found"
		default:
			found++
		}
		fmt.Fprintf(out, "%s: %s\n", b.name, verdict)
	}
	fmt.Fprintf(out, "\nThe gate finds at least %d of %d.\n", found, len(bugs))
	return failures
}

// tryGate runs the test of b, and then all tests of the package that b changes, with the seeds and sizes of the gate. It returns the
// first failure, or "".
func (l *lab) tryGate(ctx context.Context, b *bug) (string, error) {
	for _, t := range gateTests(l.root, b) {
		if err := l.build(ctx, t.pkg); err != nil {
			return "", err
		}
		// The code of the bugs allocates even while they are off, which fails the tests that count allocations.
		args := []string{"-test.run=^(" + t.name + ")$", "-test.skip=Allocat", "-test.failfast", "-test.timeout=5m"}
		run, err := l.run(ctx, t, args, b.name)
		if err != nil {
			return "", err
		}
		if run.failed {
			return t.pkg + " " + t.verdictIn(run.output), l.control(ctx, t, args)
		}
	}
	return "", nil
}

func gateTests(root string, b *bug) (tests []test) {
	if t, ok := b.findTest(); ok {
		tests = append(tests, test{pkg: t.pkg, name: t.name, verdict: gateVerdict})
	}
	if len(b.edits) == 0 {
		return tests
	}
	pkg := path.Dir(b.edits[0].file)
	if files, _ := filepath.Glob(filepath.Join(root, pkg, "*_test.go")); len(files) > 0 { // the pattern is valid
		tests = append(tests, test{pkg: pkg, name: "Test.*", verdict: gateVerdict})
	}
	return tests
}
