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

// backupJob runs "ringkv backup" against a node that sends a given backup.
type backupJob struct {
	t      *testing.T
	node   string
	backup []byte
	stdout io.Writer
}

// backupWith returns a backup whose manifest counts some keys.
func backupWith(t *testing.T, h backupfile.Header, keys uint64) []byte {
	t.Helper()
	var file bytes.Buffer
	h.ID = 1
	w, err := backupfile.NewWriter(&file, h)
	if err != nil || w.Write(&backupfile.Records{Keys: keys}) != nil || w.Close(0, nil) != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func newBackupJob(t *testing.T) *backupJob {
	j := &backupJob{t: t, backup: backupWith(t, backupfile.Header{}, 0), stdout: io.Discard}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(api.HeaderCluster, "c0ffee")
		if r.URL.Path == api.PathBackup {
			w.Header().Set(api.HeaderContentType, api.TypeBackup)
			_, _ = w.Write(j.backup)
		}
	}))
	t.Cleanup(node.Close)
	j.node = node.Listener.Addr().String()
	return j
}

func (j *backupJob) try(args ...string) (code int, stderr string) {
	var notes strings.Builder
	a := &app{App: &cli.App{Stdout: j.stdout, Stderr: &notes}}
	return a.main(append([]string{"backup", "--node", j.node}, args...)), notes.String()
}

func (j *backupJob) run(args ...string) {
	j.t.Helper()
	if code, stderr := j.try(args...); code != cli.ExitOK {
		j.t.Fatalf("exit code %d: %s", code, stderr)
	}
}

func TestBackupReplacesOnlyItsOwnEarlierResult(t *testing.T) {
	whole := func(cluster string, restore, number, keys uint64) []byte {
		at := backupfile.Position{Cluster: cluster, Restore: restore, Partitions: []backupfile.PartitionPosition{{Applied: number}}}
		return backupWith(t, backupfile.Header{Cluster: cluster, Position: at.Append(nil), Number: number}, keys)
	}
	part := func(prefix string, keys uint64) []byte {
		return backupWith(t, backupfile.Header{Cluster: "a", Prefix: []byte(prefix)}, keys)
	}
	good := whole("a", 0, 10, 3)
	for name, c := range map[string]struct {
		old, next       []byte
		prefix, refusal string
	}{
		"an earlier backup":          {old: good, next: whole("a", 0, 11, 1)},
		"the same state":             {old: good, next: good},
		"an earlier one of a prefix": {old: part("shop/", 2), next: part("shop/", 1), prefix: "shop/"},
		"both have no keys":          {old: whole("a", 0, 10, 0), next: whole("a", 0, 11, 0)},
		"an empty file":              {next: good},
		"another cluster":            {old: good, next: whole("b", 0, 11, 5), refusal: "of cluster a, not of cluster b"},
		"a prefix for all keys":      {old: good, next: part("shop/", 2), prefix: "shop/", refusal: `of all keys, not of the prefix "shop/"`},
		"all keys for a prefix":      {old: part("shop/", 2), next: good, refusal: `of the prefix "shop/", not of all keys`},
		"a misspelled prefix":        {old: part("shop/", 2), next: part("shpo/", 0), prefix: "shpo/", refusal: `not of the prefix "shpo/"`},
		"an emptied cluster":         {old: good, next: whole("a", 0, 11, 0), refusal: "the new backup has none"},
		"an emptied prefix":          {old: part("shop/", 2), next: part("shop/", 0), prefix: "shop/", refusal: "the new backup has none"},
		"a restored cluster":         {old: good, next: whole("a", 7, 11, 3), refusal: "before a restore"},
		"a rolled back cluster":      {old: good, next: whole("a", 0, 9, 3), refusal: "a later state"},
		"a salvaged file":            {old: backupWith(t, backupfile.Header{Cluster: "a"}, 3), next: good, refusal: "from a salvage"},
		"a secret":                   {old: []byte("a secret\n"), next: good, refusal: "no readable backup"},
	} {
		t.Run(name, func(t *testing.T) {
			j, dir := newBackupJob(t), t.TempDir()
			j.backup = c.next
			path, link := filepath.Join(dir, "file"), filepath.Join(dir, "link")
			if err := errors.Join(os.WriteFile(path, c.old, 0o600), os.Symlink("file", link)); err != nil {
				t.Fatal(err)
			}
			args := []string{link}
			if c.prefix != "" {
				args = append(args, "--prefix", c.prefix)
			}
			if c.refusal != "" {
				if code, stderr := j.try(args...); code != cli.ExitUsage || !strings.Contains(stderr, c.refusal) {
					t.Errorf("exit code %d: %s", code, stderr)
				}
				wantFileContent(t, path, string(c.old))
				args = append(args, "--overwrite")
			}
			j.run(args...)
			wantFileContent(t, path, string(c.next))
			if left, err := os.ReadDir(dir); err != nil || len(left) != 2 {
				t.Errorf("files: %v, %v", left, err)
			}
		})
	}
}

// An archive's full backup has the header of an earlier backup, but later files depend on it.
func TestBackupReplacesNoFileOfAnArchive(t *testing.T) {
	at := backupfile.Position{Cluster: "a", Partitions: []backupfile.PartitionPosition{{Applied: 31}}}
	j, path := newBackupJob(t), filepath.Join(t.TempDir(), "000000000031-0-20300101T000003.013Z.backup")
	j.backup = backupWith(t, backupfile.Header{Cluster: "a", Position: at.Append(nil), Number: 31}, 3)
	if err := os.WriteFile(path, j.backup, 0o600); err != nil {
		t.Fatal(err)
	}
	if code, stderr := j.try(path); code != cli.ExitUsage {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

// The directory may have the last copy of the data.
func TestSalvageWritesNothingIntoADataDirectory(t *testing.T) {
	dir := t.TempDir()
	identity := filepath.Join(dir, "node.json")
	if err := os.WriteFile(identity, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	var stderr strings.Builder
	a := &app{App: &cli.App{Stdout: io.Discard, Stderr: &stderr}}
	code := a.main([]string{"salvage", t.TempDir(), dir, "--output", identity, "--overwrite"})
	if code != cli.ExitUsage || !strings.Contains(stderr.String(), "name a file outside "+dir) {
		t.Errorf("exit code %d: %s", code, &stderr)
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
