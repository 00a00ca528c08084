package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// What became of a guard.
const (
	held      = "held"      // a test fails without it
	survived  = "survived"  // it takes effect in tests, but those that were run pass without it
	unreached = "unreached" // its condition is true in no test
	unsure    = "unsure"    // a test has failed without it, but then also with it, as on a busy machine
)

const (
	// guardCPU is the default limit for the tests of one guard.
	guardCPU = 4 * time.Second
	// huntLanes is how many tests run at a time. Many of them mostly wait.
	huntLanes = 6
)

// hunt switches off the guards of an area, one at a time. It first notes in which tests each guard takes effect, since no other test can
// miss it. That and one compilation for all guards make it far cheaper than a general mutation tester.
type hunt struct {
	*lab
	options
	guards []guard
	tests  []*guardTest
}

// guardTest is a test function, and what it does with all guards on.
type guardTest struct {
	pkg, name string
	fired     []int
	guardRun
}

type guardRun struct {
	failed    bool
	cpu, wall time.Duration
}

// huntGuards prints the guards that no test holds, for the named areas or all.
func huntGuards(ctx context.Context, o options, dir string, names []string, out io.Writer) error {
	all := areas()
	for _, name := range names {
		if !slices.ContainsFunc(all, func(a area) bool { return a.name == name }) {
			return fmt.Errorf("%q is no area of internal/test/mutation/guards.go", name)
		}
	}
	for _, a := range all {
		if len(names) == 0 || slices.Contains(names, a.name) {
			if err := huntArea(ctx, o, dir, a, out); err != nil {
				return err
			}
		}
	}
	return nil
}

func huntArea(ctx context.Context, o options, dir string, a area, out io.Writer) error {
	guards, err := a.guards(o.root)
	if err != nil {
		return err
	}
	only, err := regexp.Compile(o.only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	guards = slices.DeleteFunc(guards, func(g guard) bool { return !only.MatchString(g.file + " " + g.function) })
	changed, err := switchable(o.root, guards)
	if err != nil {
		return err
	}
	l, err := labWith(o.root, dir, changed)
	if err != nil {
		return err
	}
	h := &hunt{lab: l, options: o, guards: guards}
	if err := h.survey(ctx, a.tests, out); err != nil {
		return err
	}
	fates := make([]string, len(guards))
	inLanes(len(guards), func(i int) { fates[i] = h.try(ctx, i+1) })
	if ctx.Err() != nil {
		return ctx.Err()
	}
	count := map[string]int{}
	for i, g := range guards {
		if count[fates[i]]++; fates[i] != held {
			fmt.Fprintf(out, "%-9s %s:%d %s: %s\n", fates[i], g.file, g.line, g.function, g.condition)
		}
	}
	fmt.Fprintf(out, "%s: %d guards, %d held, %d survived, %d unreached, %d unsure\n\n",
		a.name, len(guards), count[held], count[survived], count[unreached], count[unsure])
	return nil
}

// survey runs each test of the packages alone, with all guards on. It keeps those that pass, the cheapest first.
func (h *hunt) survey(ctx context.Context, packages []string, out io.Writer) error {
	for _, pkg := range packages {
		if err := h.build(ctx, pkg); err != nil {
			return err
		}
		list, err := exec.CommandContext(ctx, h.binaries[pkg], "-test.list", cmp.Or(h.options.tests, "^(Test|Fuzz)")).Output()
		if err != nil {
			return fmt.Errorf("list the tests of %s: %w", pkg, err)
		}
		for name := range strings.FieldsSeq(string(list)) {
			h.tests = append(h.tests, &guardTest{pkg: pkg, name: name})
		}
	}
	inLanes(len(h.tests), func(i int) {
		t, file := h.tests[i], filepath.Join(h.dir, "fired"+strconv.Itoa(i))
		if t.failed = os.WriteFile(file, nil, 0o600) != nil; !t.failed {
			t.guardRun = h.runTest(ctx, t, firedVariable+"="+file, runTimeout)
		}
		numbers, _ := os.ReadFile(file) // without it, the test holds no guard
		for number := range strings.FieldsSeq(string(numbers)) {
			n, _ := strconv.Atoi(number)
			t.fired = append(t.fired, n)
		}
	})
	h.tests = slices.DeleteFunc(h.tests, func(t *guardTest) bool {
		if t.failed {
			fmt.Fprintf(out, "left out: %s %s fails with all guards on\n", t.pkg, t.name)
		}
		return t.failed
	})
	slices.SortStableFunc(h.tests, func(a, b *guardTest) int { return cmp.Compare(a.cost(), b.cost()) })
	return ctx.Err()
}

// cost counts the waiting of a test too, since it takes a lane.
func (r guardRun) cost() time.Duration { return r.cpu + r.wall/(2*huntLanes) }

// try runs the tests in which guard n takes effect without it, until one fails or hangs, or they have cost too much. A failure counts only
// if the test then passes with the guard.
func (h *hunt) try(ctx context.Context, n int) string {
	tests := slices.DeleteFunc(slices.Clone(h.tests), func(t *guardTest) bool { return !slices.Contains(t.fired, n) })
	if len(tests) == 0 {
		return unreached
	}
	fate, spent := survived, time.Duration(0)
	for i, t := range tests {
		if spent += t.cost(); i >= 3 && spent > cmp.Or(h.cpu, guardCPU) {
			break
		}
		limit := 10*time.Second + 4*t.wall
		if !h.runTest(ctx, t, offVariable+"="+strconv.Itoa(n), limit).failed {
			continue
		}
		if !h.runTest(ctx, t, offVariable+"=0", limit).failed {
			return held
		}
		fate = unsure
	}
	return fate
}

// runTest runs one test, long or not. It limits the memory, since a loop without its guard may allocate for ever.
func (h *hunt) runTest(ctx context.Context, t *guardTest, variable string, limit time.Duration) guardRun {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", `ulimit -d 3000000; exec "$@"`, "sh",
		h.binaries[t.pkg], "-test.run=^"+t.name+"$", "-test.failfast")
	cmd.Dir = filepath.Join(h.lab.root, t.pkg)
	temp, err := os.MkdirTemp(h.dir, "") // a test that is killed leaves its files
	if err != nil {
		return guardRun{failed: true}
	}
	defer func() { _ = os.RemoveAll(temp) }()
	cmd.Env = append(os.Environ(), variable, "TMPDIR="+temp, "RAPID_NOFAILFILE=1", "RAPID_SHRINKTIME=0s")
	start := time.Now()
	run := guardRun{failed: cmd.Run() != nil, wall: time.Since(start)}
	if cmd.ProcessState != nil {
		run.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	return run
}

// inLanes calls fn with 0 to n-1, on huntLanes goroutines.
func inLanes(n int, fn func(int)) {
	next := make(chan int)
	var lanes sync.WaitGroup
	for range huntLanes {
		lanes.Go(func() {
			for i := range next {
				fn(i)
			}
		})
	}
	for i := range n {
		next <- i
	}
	close(next)
	lanes.Wait()
}
