package fleet

import (
	"cmp"
	"flag"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
)

//nolint:gochecknoglobals // flags of go test
var (
	releasedCommit = flag.String("released", "", "commit of this repository whose build serves beside today's; default: the latest release")
	raceNodes      = flag.Bool("race-nodes", false, "run all nodes of today's build with the race detector")
)

// builds has a function for the path of each program, which builds it on first use.
var builds sync.Map //nolint:gochecknoglobals // all tests of a process share the builds

// buildOnce returns the path of the named program. Only the first call for a name builds it; the others wait for that.
func buildOnce(name string, build func(path string) error) (string, error) {
	path := runFile(name)
	once, _ := builds.LoadOrStore(path, sync.OnceValue(func() error { return build(path) }))
	return path, once.(func() error)()
}

// Binary returns the path of today's build, without the race detector. The file's name is ringkv.
func Binary(t *testing.T) string {
	t.Helper()
	path, err := buildOnce("ringkv", func(path string) error {
		listSources()
		return Build("", path)
	})
	if err != nil {
		t.Fatalf("build ringkv: %v", err)
	}
	return path
}

// ReleasedFlag returns the commit that -released names, or "".
func ReleasedFlag() string { return *releasedCommit }

// Released returns the path of the released build that serves in mixed clusters.
func Released(t *testing.T) string {
	t.Helper()
	return BuildOf(t, cmp.Or(*releasedCommit, release.Latest))
}

// BuildOf returns the path of the build of a commit.
func BuildOf(t *testing.T, commit string) string {
	t.Helper()
	requireCommit(t, commit)
	path, err := buildOnce("ringkv-"+url.PathEscape(commit), func(path string) error { return buildCommit(commit, path) })
	if err != nil {
		t.Fatalf("build commit %s: %v\nThe test needs the history of the repository: git fetch --unshallow gets it.", commit, err)
	}
	return path
}

// buildCommit builds ringkv from a commit, without changing the working tree.
func buildCommit(commit, path string) error {
	src, err := os.MkdirTemp(filepath.Dir(path), "released-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(src) }()
	if err := unpackCommit(commit, src); err != nil {
		return err
	}
	// With -trimpath the build cache knows the commit's packages again, whatever directory they are in.
	return Build(src, path, "-trimpath")
}

// SourceOf returns a directory with the source of a commit.
func SourceOf(t *testing.T, commit string) string {
	t.Helper()
	requireCommit(t, commit)
	src := t.TempDir()
	if err := unpackCommit(commit, src); err != nil {
		t.Fatal(err)
	}
	return src
}

func requireCommit(t *testing.T, commit string) {
	t.Helper()
	if _, err := git("cat-file", "-e", commit); err != nil && os.Getenv("CI") == "" {
		t.Skipf("NOT TESTED: the build of commit %s, which needs the history of the repository: %v", commit, err)
	}
}

func unpackCommit(commit, src string) error {
	root, err := git("rev-parse", "--show-toplevel")
	if err != nil {
		return err
	}
	archive := filepath.Join(src, "source.tar")
	if _, err := git("-C", root, "archive", "--output", archive, commit); err != nil {
		return err
	}
	if out, err := exec.Command("tar", "-x", "-C", src, "-f", archive).CombinedOutput(); err != nil {
		return fmt.Errorf("unpack: %w: %s", err, out)
	}
	return nil
}

// withRaceDetector reports whether a node of a test runs with the race detector, which makes it five to ten times as slow. A data race
// lies within one process, and all nodes run the same code. So with go test -race one node has it, in the tests with the most concurrency.
// Packages cluster and internal/test/wholetest run whole nodes with it too.
func withRaceDetector(t *testing.T, node int) bool {
	test, _, _ := strings.Cut(t.Name(), "/")
	return *raceNodes || tier.DetectsRaces() && node == 1 && slices.Contains([]string{
		"TestKill", "TestWatch", "TestLocksUnderFaults", "TestDisasterDrill", "TestReplaceSecret",
	}, test)
}

// racedBuild returns the path of today's build with the race detector.
func racedBuild(t *testing.T) string {
	t.Helper()
	path, err := buildOnce("ringkv-race", func(path string) error { return Build("", path, "-race") })
	if err != nil {
		t.Fatalf("build ringkv with the race detector: %v", err)
	}
	return path
}

// Build builds the ringkv in dir. It leaves out the data for debuggers, which takes half the time of the linker.
func Build(dir, path string, flags ...string) error {
	// Git refuses to describe a checkout of another user, which would fail the build.
	args := append([]string{"build", "-buildvcs=false", tier.TrimPathFlag(), "-ldflags=-w", "-o", path}, flags...)
	cmd := exec.Command("go", append(args, "github.com/ringkv/ringkv/cmd/ringkv")...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

func git(args ...string) (string, error) {
	cmd := exec.Command("git", args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// listSources lists the directories of the repository. A listing makes go test's cache of results depend on the files in it.
// Without that the cache would not notice a change of the program, which the tests build and do not import.
// The package of the tests must lie three directories below the root.
func listSources() {
	_ = filepath.WalkDir("../../..", func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() && d.Name() != ".." && strings.HasPrefix(d.Name(), ".") {
			return fs.SkipDir
		}
		return nil
	})
}
