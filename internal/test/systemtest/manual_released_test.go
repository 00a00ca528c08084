package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestReleasedManual shows that programs which follow the latest release's manual keep working. It runs that manual's examples against
// today's binary, Go SDK and Python client, and compiles the programs that the release offers for copying.
//
// The gate leaves a lesson to the search if today's manual has the same examples, because TestManual runs those.
func TestReleasedManual(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	breaks, err := release.Breaks(os.DirFS(checkout))
	if err != nil {
		t.Fatal(err)
	}
	breaks = slices.DeleteFunc(breaks, release.Break.InRecord)
	released := releasedManual(t, breaks)
	lessons := append(released.programs(t), released.lessons(t)...)
	today := manual(checkout).lessons(t)

	subtests := newSubtests(t)
	defer subtests.wait()
	for _, l := range lessons {
		subtests.run(l.name, func(t *testing.T) {
			if slices.ContainsFunc(today, l.sameExamples) {
				tier.Search(t)
			}
			l.follow(t, released, mustWork)
		})
	}
	for i, b := range breaks {
		subtests.run(fmt.Sprint("without break ", i+1), func(t *testing.T) {
			tier.Search(t) // each line of the list repeats a whole lesson
			at := slices.IndexFunc(lessons, func(l lesson) bool { return slices.Contains(l.files, b.File) })
			if at < 0 {
				t.Fatalf("%s has no example that this test runs: delete its line in %s", b.File, release.BreaksFile)
			}
			others := slices.Delete(slices.Clone(breaks), i, i+1)
			lessons[at].follow(t, releasedManual(t, others), mustFailWithout(b))
		})
	}
}

// releasedManual returns the latest release's manual as it applies to today's build, for a user who has taken the steps of some breaks.
func releasedManual(t *testing.T, breaks []release.Break) manual {
	m := manual(fleet.SourceOf(t, release.Latest))
	for _, b := range breaks {
		text := m.read(t, b.File)
		if !strings.Contains(text, b.Thing) {
			t.Fatalf("the release's %s lacks %q: delete its line in %s", b.File, b.Thing, release.BreaksFile)
		}
		m.write(t, b.File, strings.ReplaceAll(text, b.Thing, b.Replacement))
	}
	m.nameTodaysBuild(t)
	m.importTodaysModule(t)
	return m
}

// nameTodaysBuild replaces the release's number and feature level in the pages. They identify the reader's build, as addresses and pids
// identify the reader's cluster, and no program can expect them to outlast an upgrade. The commands must print today's values instead.
func (m manual) nameTodaysBuild(t *testing.T) {
	log, err := release.ReadChangelog(os.DirFS(checkout))
	if err != nil {
		t.Fatal(err)
	}
	level := func(l feature.Level) string { return fmt.Sprintf("feature level %d", l) }
	build := strings.NewReplacer(log.LatestNumber, log.NextNumber, level(release.LatestLevel), level(feature.Newest))
	for _, page := range m.pages(t) {
		m.write(t, page, build.Replace(m.read(t, page)))
	}
}

// importTodaysModule makes the source a module of a user, whose imports of ringkv lead to the checkout. It uses a workspace, because with
// a replace directive the go command would not find the checkout's packages in the build cache.
func (m manual) importTodaysModule(t *testing.T) {
	today, err := filepath.Abs(checkout)
	if err != nil {
		t.Fatal(err)
	}
	m.write(t, "go.mod", strings.Replace(readFile(t, "go.mod"), "module github.com/ringkv/ringkv", "module example.com/reader", 1))
	work := exec.Command("go", "work", "init", ".", today)
	work.Dir = string(m)
	if out, err := work.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func (m manual) write(t *testing.T, name, text string) {
	if err := os.WriteFile(filepath.Join(string(m), name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// mustFailWithout returns the judge for examples that lack the replacement of a break. If they work, the break's line is not needed.
func mustFailWithout(b release.Break) judge {
	return func(t *testing.T, examples func(testing.TB)) {
		expected := &expectedFailure{TB: t}
		ended := make(chan struct{})
		go func() { // Fatalf ends its goroutine
			defer close(ended)
			examples(expected)
		}()
		<-ended
		for _, cleanup := range slices.Backward(expected.cleanups) {
			cleanup()
		}
		if !expected.failed {
			t.Errorf("%s still works with %q: delete its line in %s", b.File, b.Thing, release.BreaksFile)
		}
	}
}

// expectedFailure notes the failures of examples instead of failing the test. The runner reports those with Errorf and Fatalf. It reports
// its own errors, such as a file that it cannot write, with Fatal, which still fails the test.
type expectedFailure struct {
	testing.TB
	failed bool
	// cleanups must run before failed is read, because they judge the commands in the background.
	cleanups []func()
}

func (e *expectedFailure) Errorf(format string, args ...any) {
	e.failed = true
	e.Logf("as expected: "+format, args...)
}

func (e *expectedFailure) Fatalf(format string, args ...any) {
	e.Errorf(format, args...)
	runtime.Goexit()
}

func (e *expectedFailure) Cleanup(f func()) { e.cleanups = append(e.cleanups, f) }
