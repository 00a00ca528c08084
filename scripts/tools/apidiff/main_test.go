package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// TestRepository has two releases. The second one has dropped a name of the first, so the comparisons with them differ.
func TestRepository(t *testing.T) {
	root, released := t.TempDir(), t.TempDir()
	git := func(args ...string) {
		t.Helper()
		options := []string{"-C", root, "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"}
		if out, err := exec.Command("git", append(options, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("git %s: %v: %s", args[0], err, out)
		}
	}
	git("init")
	write(t, root, "go.mod", "module m\n")
	for _, r := range []struct{ name, constants string }{{"older", "Dropped, Kept"}, {"newer", "Kept, Second"}} {
		write(t, root, "store/store.go", "package store\nconst "+r.constants+" = 1, 1\n")
		git("add", ".")
		git("commit", "-m", r.name)
		git("branch", r.name)
		write(t, released, r.name+"/packages.txt", "./...\n")
		if err := writeRecord(root, filepath.Join(released, r.name)); err != nil {
			t.Fatal(err)
		}
	}
	write(t, root, "store/store.go", "package store\nconst Second, Listed, Unlisted = 1, 1, 1\n")
	write(t, root, "store/internal/hidden/hidden.go", "package hidden\nconst C = 1\n")
	write(t, released, "corrections.txt", "")
	write(t, released, listName, "store.Listed # users need it\n")

	got, err := compareAll(root, released)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"Kept: removed (since newer)", "Dropped: removed (since older)", "Kept: removed (since older)"}
	if !slices.EqualFunc(got.breaks, want, strings.Contains) {
		t.Errorf("breaks %q, want %q", got.breaks, want)
	}
	if !slices.EqualFunc(got.growth, []string{"store.Unlisted is newly exported"}, strings.HasPrefix) {
		t.Errorf("growth %q, want only store.Unlisted", got.growth)
	}
}
