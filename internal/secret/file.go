package secret

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/internal/userfile"
)

// maxFileBytes is far more than a file in a rotation has.
const maxFileBytes = 64 << 10

// Create writes a new secret to a file that must not exist. Only its owner can read it.
func Create(path string) (Secret, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return Secret{}, fmt.Errorf("%s exists: its secret may be in use; choose another name or move the file away", path)
	}
	if err != nil {
		return Secret{}, fmt.Errorf("create the secret file: %w", err)
	}
	s := New()
	_, err = fmt.Fprintln(f, s.Line())
	if err = errors.Join(err, f.Sync(), f.Close(), userfile.SyncDir(filepath.Dir(path))); err != nil {
		return Secret{}, errors.Join(fmt.Errorf("write the secret file: %w", err), os.Remove(path))
	}
	return s, nil
}

// Read returns the secrets of a file. It refuses one that others than its owner can read.
func Read(path string) ([]Secret, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("secret file %s does not exist: copy it from another node, or create the first one with `ringkv secret %s`", path, path)
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("secret file %s: make user %d, who runs this process, its owner: %w", path, os.Geteuid(), err)
	}
	if err != nil {
		return nil, fmt.Errorf("open the secret file: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("open the secret file: %w", err)
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("secret file %s is not a regular file", path)
	}
	if err := CheckMode("secret file", path, info); err != nil {
		return nil, err
	}
	text, err := userfile.ReadAll(f, maxFileBytes)
	if err != nil {
		return nil, fmt.Errorf("read the secret file %s: %w", path, err)
	}
	secrets, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("secret file %s: %w", path, err)
	}
	return secrets, nil
}

// ReadToken returns the access token in a file. Empty lines and comments are ignored. Errors name the file, and never its contents.
func ReadToken(path string) (string, error) {
	text, err := userfile.Read(path, maxFileBytes)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		failed.Path = Redact(failed.Path) // the token itself may have been given in place of its file
	}
	if err != nil {
		return "", err
	}
	lines, err := userfile.Lines(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" || line[0] == '#' })
	switch {
	case len(lines) == 0:
		return "", fmt.Errorf("%s is empty", path)
	case len(lines) > 1 || strings.ContainsFunc(lines[0], func(r rune) bool { return r <= ' ' || r > '~' || r == '"' }):
		return "", fmt.Errorf("%s has more than a token: leave only the line that `ringkv token create` has printed", path)
	}
	return lines[0], nil
}

// ReadCA returns the text of a file with certificates for TrustCA. Errors name the file.
func ReadCA(path string) ([]byte, error) {
	const maxBytes = 8 << 20 // a system's bundle has less than 1 MiB
	return userfile.Read(path, maxBytes)
}
