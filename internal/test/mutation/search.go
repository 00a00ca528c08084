package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
)

// runTimeout ends a run that hangs. That is an error, not a conviction.
const runTimeout = 15 * time.Minute

var errBuild = errors.New("the code with the bugs does not compile")

// lab builds each test once with all bugs, and runs it with one of them switched on.
type lab struct {
	root, dir, overlay string
	env                []string          // more variables for the tests
	binaries           map[string]string // by package
	passed             map[string]bool   // control runs, by package and arguments
}

// newLab returns a lab that keeps its files in dir.
func newLab(root, dir string, bugs []*bug) (*lab, error) {
	changed, err := mutate(root, bugs)
	if err != nil {
		return nil, err
	}
	return labWith(root, dir, changed)
}

// labWith returns a lab whose tests are built with the changed files.
func labWith(root, dir string, changed map[string]string) (_ *lab, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if root, err = filepath.Abs(root); err != nil {
		return nil, err
	}
	overlay, err := writeOverlay(root, dir, changed)
	return &lab{root: root, dir: dir, overlay: overlay, binaries: map[string]string{}, passed: map[string]bool{}}, err
}

func (l *lab) build(ctx context.Context, pkg string) error {
	if l.binaries[pkg] != "" {
		return nil
	}
	binary := filepath.Join(l.dir, filepath.Base(pkg)+".test")
	cmd := exec.CommandContext(ctx, "go", "test", "-c", tier.TrimPathFlag(), "-vet=off", "-ldflags=-s -w", "-overlay", l.overlay, "-o", binary, "./"+pkg)
	cmd.Dir = l.root
	if out, err := cmd.CombinedOutput(); err != nil {
		return cmp.Or(ctx.Err(), fmt.Errorf("%w: %w\n%s", errBuild, err, out))
	}
	l.binaries[pkg] = binary
	return nil
}

// result is the end of a search.
type result struct {
	firstSeed string // "" for a test without seeds
	runs      int
	cpu       time.Duration // without the build and the control run
	verdict   string        // "" if the bug has survived
}

// search runs the test of b with one seed after the other, until it fails or its CPU time is used up.
func (l *lab) search(ctx context.Context, b *bug, o options) (r result, err error) {
	t, _ := b.findTest()
	if err := l.build(ctx, t.pkg); err != nil {
		return r, err
	}
	for first := cmp.Or(o.seed, b.seed); r.runs == 0 || t.seedFlag != "" && r.cpu < cmp.Or(o.cpu, b.cpu); {
		args := slices.Concat([]string{"-test.run=^(" + t.name + ")$", "-test.failfast"}, t.flags, b.flags)
		if t.seedFlag != "" {
			r.firstSeed = strconv.FormatUint(first, 10)
			args = append(args, fmt.Sprintf(t.seedFlag, first+uint64(r.runs)))
		}
		run, err := l.run(ctx, t, args, b.name)
		if r.runs, r.cpu = r.runs+1, r.cpu+run.cpu; err != nil {
			return r, err
		}
		if run.failed {
			if r.verdict = t.verdictIn(run.output); r.verdict == "" {
				return r, fmt.Errorf("%s %v fails without a verdict:\n%s", t.pkg, args, run.output)
			}
			return r, l.control(ctx, t, args)
		}
	}
	return r, nil
}

// control repeats a failed run without any bug. If it fails too, the failure says nothing about the bug.
func (l *lab) control(ctx context.Context, t test, args []string) error {
	key := t.pkg + " " + strings.Join(args, " ")
	if l.passed[key] {
		return nil
	}
	run, err := l.run(ctx, t, args, "")
	if err == nil && run.failed {
		err = fmt.Errorf("%s fails without the bug too:\n%s", key, run.output)
	}
	l.passed[key] = err == nil
	return err
}

type outcome struct {
	failed bool
	output string
	cpu    time.Duration
}

// run runs a test binary with the named bug, or with none.
func (l *lab) run(ctx context.Context, t test, args []string, name string) (outcome, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, runTimeout, fmt.Errorf("%s %v has not ended after %v", t.pkg, args, runTimeout))
	defer cancel()
	cmd := exec.CommandContext(ctx, l.binaries[t.pkg], args...)
	cmd.Dir = filepath.Join(l.root, t.pkg)
	cmd.Env = append(os.Environ(), switchVariable+"="+name, "TMPDIR="+l.dir)          // failed runs leave their traces there
	cmd.Env = append(cmd.Env, "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+l.overlay) // system tests build the program themselves
	cmd.Env = append(cmd.Env, l.env...)
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil || cmd.ProcessState == nil {
		return outcome{}, cmp.Or(context.Cause(ctx), err)
	}
	return outcome{err != nil, string(out), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}, nil
}
