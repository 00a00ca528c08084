package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	module  = "github.com/ringkv/ringkv/"
	slow    = 2 * time.Second // a test that takes so long gets a line
	slowest = 30              // number of tests whose times the summary lists
)

// name identifies a test, or a package if test is empty.
type name struct{ pkg, test string }

func (n name) String() string { return strings.TrimPrefix(n.pkg, module) + " " + n.test }

func (n name) isSubtest() bool { return strings.Contains(n.test, "/") }

func byName(a, b name) int { return cmp.Compare(a.String(), b.String()) }

// running is a test or a package that has not ended.
type running struct {
	since  time.Time // excludes the time for which a parallel test waits for its turn
	output []string
}

// result is what became of a test in all runs.
type result struct {
	passed, failed bool
	ofSearch       bool   // the gate skips it on purpose
	reason         string // of the last skip
	took           time.Duration
}

// report collects events.
type report struct {
	progress io.Writer
	running  map[name]*running
	results  map[name]result
	failures map[name][]string // messages of the last failure; a package counts if none of its tests has failed
	repeat   map[name]string   // the command that repeats the last failure
	command  event             // of the go test whose events arrive
	packages []string          // go test's line for each package
}

func (r *report) add(e event) {
	if e.Action == "command" {
		r.command = e
		return
	}
	if e.Action == "build-output" {
		fmt.Fprint(r.progress, e.Output)
	}
	n := name{e.Package, e.Test}
	if r.running[n] == nil {
		r.running[n] = &running{}
	}
	switch t := r.running[n]; e.Action {
	case "run", "cont":
		t.since = e.Time
	case "attr":
		res := r.results[n]
		res.ofSearch = res.ofSearch || e.marksSearch()
		r.results[n] = res
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			t.output = append(t.output, e.Output)
		}
	case "pass", "fail", "skip":
		delete(r.running, n)
		if e.Test == "" {
			r.endPackage(e, t)
		} else {
			r.endTest(n, e, t)
		}
	}
}

// endTest takes the time from the events, because go test leaves parallel subtests out of the time of their parent.
func (r *report) endTest(n name, e event, t *running) {
	res, took := r.results[n], e.Time.Sub(t.since)
	res.took = max(res.took, took)
	switch e.Action {
	case "pass":
		res.passed = true
		if took >= slow && !n.isSubtest() {
			fmt.Fprintf(r.progress, "%7.1f s  %v\n", took.Seconds(), n)
		}
	case "fail":
		res.failed = true
		r.fail(n, errorsOf(n.pkg, t.output))
		fmt.Fprintf(r.progress, "%7.1f s  %v FAILED\n%s", took.Seconds(), n, strings.Join(t.output, ""))
	case "skip":
		res.reason = "no reason given"
		if len(t.output) > 1 { // the last line says "--- SKIP"
			res.reason = strings.TrimSpace(t.output[len(t.output)-2])
		}
	}
	r.results[n] = res
}

// endPackage also fails the tests that have not ended, as after a timeout or a crash.
func (r *report) endPackage(e event, p *running) {
	for _, n := range slices.SortedFunc(maps.Keys(r.running), byName) {
		if n.pkg != e.Package {
			continue
		}
		if e.Action == "fail" {
			r.endTest(n, e, r.running[n])
		}
		delete(r.running, n)
	}
	if e.Action == "skip" || len(p.output) == 0 { // it has no tests
		return
	}
	last := p.output[len(p.output)-1]
	r.packages = append(r.packages, last)
	if e.Action == "fail" {
		last = strings.Join(p.output, "")
		if !r.hasFailure(e.Package, "") {
			r.fail(name{pkg: e.Package}, []string{oneLine(p.output)})
		}
	}
	fmt.Fprint(r.progress, last)
}

// summarize counts a test once, however often it ran. It counts subtests too.
func (r *report) summarize(out io.Writer) {
	names := slices.SortedFunc(maps.Keys(r.results), byName)
	tests := slices.DeleteFunc(slices.Clone(names), func(n name) bool { return n.isSubtest() || r.results[n].took < slow })
	slices.SortStableFunc(tests, func(a, b name) int { return cmp.Compare(r.results[b].took, r.results[a].took) })
	for _, n := range tests[:min(slowest, len(tests))] {
		fmt.Fprintf(out, "%7.1f s  %v\n", r.results[n].took.Seconds(), n)
	}
	fmt.Fprint(out, strings.Join(r.packages, ""))
	var passed, failed, skipped int
	for _, n := range names {
		switch res := r.results[n]; {
		case res.failed:
			failed++
		case res.passed:
			passed++
		default:
			skipped++
			if !res.ofSearch {
				fmt.Fprintf(out, "skipped: %v: %s\n", n, res.reason)
			}
		}
	}
	r.printFailures(out)
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", passed, failed, skipped)
}
