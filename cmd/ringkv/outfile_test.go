//go:build unix

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// backupJob runs "ringkv backup" against a node that sends an empty backup.
type backupJob struct {
	t      *testing.T
	node   string
	backup []byte
	stdout io.Writer
}

func newBackupJob(t *testing.T) *backupJob {
	var file bytes.Buffer
	w, err := backupfile.NewWriter(&file, backupfile.Header{ID: 1})
	if err != nil || w.Close(0, nil) != nil {
		t.Fatal(err)
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(api.HeaderCluster, "c0ffee")
		if r.URL.Path == api.PathBackup {
			w.Header().Set(api.HeaderContentType, api.TypeBackup)
			_, _ = w.Write(file.Bytes())
		}
	}))
	t.Cleanup(node.Close)
	return &backupJob{t: t, node: node.Listener.Addr().String(), backup: file.Bytes(), stdout: io.Discard}
}

func (j *backupJob) run(target string) {
	j.t.Helper()
	var stderr strings.Builder
	a := &app{App: &cli.App{Stdout: j.stdout, Stderr: &stderr}}
	if code := a.main([]string{"backup", "--node", j.node, target}); code != cli.ExitOK {
		j.t.Fatalf("exit code %d: %s", code, &stderr)
	}
}

func wantFileType(t *testing.T, path string, want fs.FileMode) {
	t.Helper()
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != want {
		t.Fatalf("%s was replaced: %v", path, err)
	}
}

func wantFileContent(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s has %q, %v; want %q", path, got, err, want)
	}
}

func newPipe(t *testing.T) string {
	t.Helper()
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	return pipe
}

func TestBackupIntoPipe(t *testing.T) {
	j, pipe := newBackupJob(t), newPipe(t)
	reader, err := os.OpenFile(pipe, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	j.run(pipe)
	wantFileType(t, pipe, fs.ModeNamedPipe)
	if got, err := io.ReadAll(reader); err != nil || !bytes.Equal(got, j.backup) {
		t.Errorf("the reader got %q, %v", got, err)
	}
}

func TestBackupFollowsLinks(t *testing.T) {
	j, dir := newBackupJob(t), t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	err := errors.Join(os.MkdirAll(in("disk/links"), 0o700), os.Symlink("disk/links", in("links")),
		os.Symlink("../monday", in("links/today")), os.Symlink(in("links/today"), in("latest")))
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the first time, the file does not exist
		j.run(in("latest"))
		wantFileType(t, in("latest"), fs.ModeSymlink)
		wantFileType(t, in("links/today"), fs.ModeSymlink)
		wantFileContent(t, in("disk/monday"), string(j.backup))
	}
}

// The summary must not follow the backup into the same stream.
func TestBackupIntoStandardOutputByName(t *testing.T) {
	j := newBackupJob(t)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	j.stdout = w
	j.run(fmt.Sprint("/dev/fd/", w.Fd()))
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, j.backup) {
		t.Errorf("standard output has %q, %v", got, err)
	}
}
