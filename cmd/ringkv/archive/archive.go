// Package archive keeps a continuous backup of a cluster, and restores any of its moments. An archive is full backups plus, every few
// seconds, a file of the keys that changed. Run writes one. A Moment merges its files into an ordinary backup.
//
// The package is a client of the cluster, and knows its storage only as a Target. It changes no file that has a name. It never returns a
// complete backup whose keys differ in number or bytes from the cluster's at that moment. DESIGN.md has the rules.
package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/ringkv/ringkv/internal/userfile"
)

// Target stores files. Names are relative, with slashes. Its methods are called concurrently. An error that no retry mends is
// fs.ErrPermission or fs.ErrInvalid. A full target returns syscall.ENOSPC or syscall.EDQUOT.
type Target interface {
	// Put stores what r yields up to io.EOF. The file gets its name only when it is durable, and never if r fails. estimate is about
	// how many bytes it will have at most.
	Put(ctx context.Context, name string, r io.Reader, estimate int64) error
	// Get opens a file. It returns fs.ErrNotExist if there is none.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// GetFrom is Get without the bytes before offset, which is above 0 and below the file's size.
	GetFrom(ctx context.Context, name string, offset int64) (io.ReadCloser, error)
	// List calls found for every file in a folder, in any order. The folder "" is the top. Its listing also has the other folders,
	// whose names end with a slash.
	List(ctx context.Context, folder string, found func(name string, size int64)) error
	// ListAfter calls found, in any order, for the files whose names sort after name: those at the top, and those in folders that begin
	// with a digit. It may report others too. A bucket needs one request for each 1,000.
	ListAfter(ctx context.Context, name string, found func(name string, size int64)) error
	// Delete deletes a file, if it exists.
	Delete(ctx context.Context, name string) error
	// RemoveAbandoned deletes what a Put has left if its process was killed. It spares those that may still run, and uploads whose names
	// isOurs refuses, because other programs may use the bucket.
	RemoveAbandoned(ctx context.Context, isOurs func(name string) bool) error
	// String names the target in messages.
	String() string
	// Location names the target for the cluster: by its absolute path, or with its endpoint's host. It contains no secret.
	Location() string
}

const (
	labelName = "archive.json"
	format    = 1 // of the layout
)

// label is the content of archive.json.
type label struct {
	Format  int       `json:"format"`
	Cluster string    `json:"cluster_id"`
	Started time.Time `json:"started"`
	Key     string    `json:"key,omitempty"` // the fingerprint, if the files are encrypted
}

func readLabel(ctx context.Context, t Target) (label, error) {
	var l label
	text, err := readFile(ctx, t, labelName, 64<<10)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return l, fmt.Errorf("%w in %v: it has no %s", ErrNoArchive, t, labelName)
	case err != nil:
		return l, err
	}
	if text, err = userfile.Decode(text); err == nil { // a lost one is written again by hand
		err = json.Unmarshal(text, &l)
	}
	switch {
	case err == nil && l.Format > format:
		return l, fmt.Errorf("%w: %v has format %d, and this build reads up to %d: use a newer build of ringkv", ErrBadLabel, t, l.Format, format)
	case l.Format < 1 || l.Cluster == "" || l.Started.IsZero():
		return l, fmt.Errorf("%w: the one in %v is damaged (%v). Restore it from a copy, or write it again: "+rewriteGuide,
			ErrBadLabel, t, cmp.Or(err, errors.New("it needs format, cluster_id and started")))
	}
	return l, nil
}

func writeLabel(ctx context.Context, t Target, l label) error {
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return asTargetError(t.Put(ctx, labelName, bytes.NewReader(append(text, '\n')), 0))
}

// Archive is an archive as it was when it was opened.
type Archive struct {
	*Catalog
	target Target
	label  label
	cipher *cipher // nil if the files are not encrypted
}

// Open opens an archive. key is nil if it is not encrypted. Errors: ErrNoArchive, ErrBadLabel, ErrWrongKey.
func Open(ctx context.Context, t Target, key *Key) (*Archive, error) {
	return open(ctx, t, key, readCatalog)
}

func open(ctx context.Context, t Target, key *Key, read catalogReader) (*Archive, error) {
	a, err := openLocked(ctx, t, read)
	if err != nil {
		return nil, err
	}
	if a.cipher, err = key.cipherFor(a.label.Key); err != nil {
		return nil, fmt.Errorf("%v: %w", t, err)
	}
	return a, nil
}

// List returns what the names of an archive's files show. It needs no key.
func List(ctx context.Context, t Target) (*Catalog, error) {
	a, err := openLocked(ctx, t, readCatalog)
	if err != nil {
		return nil, err
	}
	return a.Catalog, nil
}

func openLocked(ctx context.Context, t Target, read catalogReader) (*Archive, error) {
	l, missing := readLabel(ctx, t)
	if missing != nil && !errors.Is(missing, ErrNoArchive) {
		return nil, missing
	}
	c, err := read(ctx, t)
	switch {
	case err != nil:
		return nil, err
	case missing != nil && len(c.files) == 0:
		return nil, missing
	case missing != nil:
		l, err = readLabel(ctx, t) // an archiver may have begun since
	}
	if errors.Is(err, ErrNoArchive) {
		err = fmt.Errorf("%w: %v has files of an archive without it. Restore it from a copy, or write it again: "+rewriteGuide,
			ErrBadLabel, t)
	}
	if err != nil {
		return nil, err
	}
	return &Archive{Catalog: c, target: t, label: l}, nil
}
