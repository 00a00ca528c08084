package output_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// TestAppend appends to an existing file, also after logrotate has renamed it.
func TestAppend(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "audit.log")
	if err := os.WriteFile(path, []byte("old\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a, err := output.Append(path)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	write := func(line string) {
		if _, err := a.Write([]byte(line + "\n")); err != nil {
			t.Error(err)
		}
	}
	write("1")
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	write("2")
	write("3")
	for name, want := range map[string]string{path + ".1": "old\n1\n", path: "2\n3\n"} {
		if got, err := os.ReadFile(name); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	if _, err := output.Append(dir); err == nil || !strings.Contains(err.Error(), "is no file") {
		t.Errorf("a directory: %v", err)
	}
}

// Lines go to a deleted file if no new one can be created. The writes succeed, so only Err tells.
func TestAppendWithoutANewFile(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "logs")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	a, err := output.Append(filepath.Join(dir, "audit.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Write([]byte("1\n")); err != nil || a.Err() == nil {
		t.Errorf("without the directory: Write returns %v, and Err %v", err, a.Err())
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Write([]byte("2\n")); err != nil || a.Err() != nil {
		t.Errorf("with the directory: Write returns %v, and Err %v", err, a.Err())
	}
}
