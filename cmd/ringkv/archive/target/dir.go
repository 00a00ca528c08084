package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/internal/userfile"
	"github.com/ringkv/ringkv/storage/disk"
)

const (
	partialPrefix = ".incomplete-"
	// abandonedAfter is how long nothing was written to a partial file whose writer has died. If it lives, only its Put fails.
	abandonedAfter = 10 * time.Minute
)

// remotePath matches host:/path and user@host:path, as scp and rsync take them, but no drive of Windows.
var remotePath = regexp.MustCompile(`^([^/\\]{2,}:/|[^/\\]+@[^/\\]+:)`)

// dir is a directory with one level of subdirectories. Only their owner can read its files.
type dir struct {
	root string
}

func newDir(root string) (Target, error) {
	switch info, err := os.Stat(root); {
	case err == nil && !info.IsDir() || errors.Is(err, syscall.ENOTDIR):
		return nil, fmt.Errorf("%s is no directory: an archive is a directory or s3://bucket/path", root)
	case err != nil && remotePath.MatchString(root):
		return nil, fmt.Errorf("%s would be a directory on this machine: mount the other machine's, or use s3://bucket/path", root)
	case err != nil && strings.HasPrefix(root, "~/"):
		return nil, fmt.Errorf("%s begins with a ~ that no shell has replaced: write the full path", root)
	}
	return &dir{root: root}, nil
}

func (d *dir) String() string { return d.root }

// Location implements Target. It is the path as given only if the working directory is unknown.
func (d *dir) Location() string {
	if absolute, err := filepath.Abs(d.root); err == nil {
		return absolute
	}
	return d.root
}

func (d *dir) path(name string) string { return filepath.Join(d.root, filepath.FromSlash(name)) }

// Put implements Target. Only a file at the top creates the directory: one that vanishes later is on a disk that may come back.
func (d *dir) Put(_ context.Context, name string, r io.Reader, _ int64) error {
	if path.Dir(name) == "." {
		if err := mkdirAll(d.root); err != nil {
			return err
		}
	}
	f, err := os.CreateTemp(d.root, partialPrefix)
	if err != nil {
		return err
	}
	if _, err = io.Copy(f, r); err == nil {
		err = f.Sync()
	}
	final := d.path(name)
	if err = errors.Join(err, f.Close()); err == nil {
		err = mkdirAll(filepath.Dir(final))
	}
	if err == nil {
		err = os.Rename(f.Name(), final)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // or RemoveAbandoned does
		return err
	}
	return userfile.IgnoreUnsupportedSync(disk.SyncDir(filepath.Dir(final)))
}

func mkdirAll(dir string) error {
	if err := disk.MkdirAll(dir, 0o700); userfile.IgnoreUnsupportedSync(err) != nil || err == nil {
		return err
	}
	return os.MkdirAll(dir, 0o700)
}

// RemoveAbandoned implements Target. A partial file has a name that only archivers use.
func (d *dir) RemoveAbandoned(context.Context, func(string) bool) error {
	entries, _ := os.ReadDir(d.root) // Put reports what is wrong with the directory
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || !strings.HasPrefix(e.Name(), partialPrefix) || time.Since(info.ModTime()) <= abandonedAfter {
			continue
		}
		if err := os.Remove(d.path(e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Get implements Target.
func (d *dir) Get(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(d.path(name))
}

// GetFrom implements Target.
func (d *dir) GetFrom(_ context.Context, name string, offset int64) (io.ReadCloser, error) {
	f, err := os.Open(d.path(name))
	if err != nil {
		return nil, err
	}
	if _, err := f.Seek(offset, io.SeekStart); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// List implements Target. Its folders are the subdirectories that begin with a digit, which leaves out lost+found. It follows links.
func (d *dir) List(ctx context.Context, folder string, found func(name string, size int64)) error {
	return d.list(ctx, folder, "", found)
}

// ListAfter implements Target.
func (d *dir) ListAfter(ctx context.Context, after string, found func(name string, size int64)) error {
	var folders []string
	err := d.list(ctx, "", "", func(name string, size int64) {
		switch isFolder := strings.HasSuffix(name, "/"); {
		case isFolder && (name > after || strings.HasPrefix(after, name)):
			folders = append(folders, name)
		case name > after:
			found(name, size)
		}
	})
	for i := 0; i < len(folders) && err == nil; i++ {
		err = d.list(ctx, folders[i], after, found)
	}
	return err
}

// list reports the entries of a folder whose names sort after a name. It reads them in batches, so its memory does not grow with the folder.
func (d *dir) list(ctx context.Context, folder, after string, found func(name string, size int64)) error {
	const batch = 1024
	f, err := os.Open(d.path(folder))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	for err == nil {
		var names []string
		names, err = f.Readdirnames(batch)
		for i := 0; i < len(names) && err == nil; i++ {
			if name := folder + names[i]; name > after {
				err = cmp.Or(d.report(name, found), ctx.Err())
			}
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) { // pruning may remove the folder meanwhile
		return nil
	}
	return err
}

// report passes an entry to found if it is a complete file, or a folder of the archive.
func (d *dir) report(name string, found func(name string, size int64)) error {
	switch info, err := os.Stat(d.path(name)); {
	case errors.Is(err, fs.ErrNotExist): // deleted meanwhile
	case err != nil:
		return err
	case info.Mode().IsRegular() && !strings.HasPrefix(name, partialPrefix):
		found(name, info.Size())
	case info.IsDir() && !strings.Contains(name, "/") && beginsWithDigit(name):
		found(name+"/", 0)
	}
	return nil
}

func beginsWithDigit(name string) bool { return name != "" && '0' <= name[0] && name[0] <= '9' }

// Delete implements Target. It removes a subdirectory with its last file.
func (d *dir) Delete(_ context.Context, name string) error {
	if err := os.Remove(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if sub := path.Dir(name); sub != "." {
		_ = syscall.Rmdir(d.path(sub)) // fails while it has files. os.Remove would delete a link
	}
	return nil
}
