package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// The newest file is a damaged copy of the full backup, a second later.
func TestExtractLeavesOutADamagedFile(t *testing.T) {
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "moment.backup")
	if err := os.CopyFS(dir, os.DirFS("testdata/archive")); err != nil {
		t.Fatal(err)
	}
	run := func(code int, args ...string) (stdout, stderr string) {
		t.Helper()
		var out, notes strings.Builder
		a := &app{App: &cli.App{Stdout: &out, Stderr: &notes}}
		if got := a.main(append([]string{"archive"}, args...)); got != code {
			t.Fatalf("%v: exit code %d\n%s", args, got, &notes)
		}
		return out.String(), notes.String()
	}
	want, _ := run(0, "extract", dir, "-", "--at", "latest")
	const good, damaged = "2026-12-27/000000000995-0-20261227T050513.348Z.backup", "2026-12-27/000000000995-0-20261227T050514.348Z.backup"
	content, err := os.ReadFile(filepath.Join(dir, good))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, damaged), content[:len(content)-1], 0o600); err != nil {
		t.Fatal(err)
	}
	if got, notes := run(0, "extract", dir, "-", "--at", "latest"); got != want || !strings.Contains(notes, damaged) {
		t.Errorf("to a pipe: %d bytes, want %d\n%s", len(got), len(want), notes)
	}
	out, notes := run(0, "extract", dir, file, "--at", "latest")
	got, err := os.ReadFile(file)
	if string(got) != want || !strings.Contains(notes, damaged) || !strings.Contains(out, "restore point 2026-12-27T05:05:13.348Z") {
		t.Errorf("to a file: %d bytes, want %d, %v\n%s%s", len(got), len(want), err, out, notes)
	}
	if _, notes := run(2, "extract", dir, file, "--at", "latest"); !strings.Contains(notes, "--overwrite") {
		t.Errorf("to a file that exists: %s", notes)
	}
	run(0, "extract", dir, file, "--at", "latest", "--overwrite")
	run(1, "verify", dir)
}

// The archiver goes on, so a second run with --at latest would add keys of another moment to those of the first.
func TestFailedLiveRestoreOfLatestNamesItsMoment(t *testing.T) {
	node := httptest.NewServer(http.NotFoundHandler())
	defer node.Close()
	for _, keys := range []string{"--all-keys", "--prefix=shop/"} {
		var stderr strings.Builder
		a := &app{App: &cli.App{Stdout: io.Discard, Stderr: &stderr}}
		code := a.main([]string{"restore", "testdata/archive", "--at", "latest", keys, "--node", node.URL})
		if code == 0 || !strings.Contains(stderr.String(), "--at 2026-12-27T05:05:13.348Z") {
			t.Errorf("%s: exit code %d\n%s", keys, code, &stderr)
		}
	}
}
