package systemtest

import (
	"cmp"
	"flag"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// firstRelease has no TLS, and is at feature level 0.
const firstRelease = "8608a3a"

var releasedCommit = flag.String("released", "", "commit of this repository whose build serves beside today's; default: "+
	"the first release, in TestUpgrade every release")

// commitBuilds has a function for each commit that builds it on first use.
var commitBuilds sync.Map

// released returns the path of the released build that serves in mixed clusters.
func released(t *testing.T) string {
	t.Helper()
	if *securedFlag {
		t.Skip("the released build has no TLS")
	}
	return buildOf(t, cmp.Or(*releasedCommit, firstRelease))
}

// buildOf returns the path of the build of a commit.
func buildOf(t *testing.T, commit string) string {
	t.Helper()
	if _, err := git("cat-file", "-e", commit); err != nil && os.Getenv("CI") == "" {
		t.Skipf("NOT TESTED: the build of commit %s, which needs the history of the repository: %v", commit, err)
	}
	path := filepath.Join(filepath.Dir(binary), "ringkv-"+url.PathEscape(commit))
	once, _ := commitBuilds.LoadOrStore(commit, sync.OnceValue(func() error { return buildCommit(commit, path) }))
	if err := once.(func() error)(); err != nil {
		t.Fatalf("build commit %s: %v\nThe test needs the history of the repository: git fetch --unshallow gets it.", commit, err)
	}
	return path
}

// releases returns the commit of -released, or else all released commits.
func releases(t *testing.T) (commits []string) {
	t.Helper()
	if *releasedCommit != "" {
		return []string{*releasedCommit}
	}
	entries, err := os.ReadDir(releasedDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() {
			commits = append(commits, e.Name())
		}
	}
	return commits
}

// buildCommit builds ringkv from a commit, without changing the working tree.
func buildCommit(commit, path string) error {
	src, err := os.MkdirTemp(filepath.Dir(path), "released-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(src)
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
	// With -trimpath the build cache knows the commit's packages again, whatever directory they are in.
	return build(src, path, "-trimpath")
}

var raceNodes = flag.Bool("race-nodes", false, "run all nodes of today's build with the race detector")

// withRaceDetector reports whether a node of a test runs with the race detector, which makes it five to ten times as slow. A data race
// lies within one process, and all nodes run the same code. So with go test -race one node has it, in the tests with the most concurrency.
// Packages cluster and internal/test/wholetest run whole nodes with it too.
func withRaceDetector(t *testing.T, node int) bool {
	test, _, _ := strings.Cut(t.Name(), "/")
	return *raceNodes || raceEnabled && node == 1 && slices.Contains([]string{
		"TestBank", "TestKill", "TestWatch", "TestRanges", "TestLocksUnderFaults", "TestDisasterDrill", "TestReplaceSecret",
	}, test)
}

var buildRaced = sync.OnceValue(func() error { return build("", binary+"-race", "-race") })

// racedBuild returns the path of today's build with the race detector.
func racedBuild(t *testing.T) string {
	t.Helper()
	if err := buildRaced(); err != nil {
		t.Fatalf("build ringkv with the race detector: %v", err)
	}
	return binary + "-race"
}

// build builds the ringkv in dir. It leaves out the data for debuggers, which takes half the time of the linker.
func build(dir, path string, flags ...string) error {
	// Git refuses to describe a checkout of another user, which would fail the build.
	args := append([]string{"build", "-buildvcs=false", "-ldflags=-w", "-o", path}, flags...)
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
