// Package target stores the files of an archive in a directory, or in a bucket of S3. It knows nothing of their content. A file gets its name
// only when it is complete and durable. The package asks no service for credentials unless the target's URL says so.
package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"strings"
	"time"
)

var (
	// ErrCredentials is returned when a bucket does not know the credentials, or they have expired. It is an fs.ErrPermission.
	ErrCredentials = fmt.Errorf("invalid credentials: %w", fs.ErrPermission)
	// ErrTooLarge is returned when a file needs more parts than a bucket allows.
	ErrTooLarge = errors.New("the file is too large")
)

// Target is a directory or a bucket. archive.Target describes its methods.
type Target interface {
	Put(ctx context.Context, name string, r io.Reader, estimate int64) error
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	GetFrom(ctx context.Context, name string, offset int64) (io.ReadCloser, error)
	List(ctx context.Context, folder string, found func(name string, size int64)) error
	ListAfter(ctx context.Context, name string, found func(name string, size int64)) error
	Delete(ctx context.Context, name string) error
	RemoveAbandoned(ctx context.Context, isOurs func(name string) bool) error
	String() string
	Location() string
}

// IsURL reports whether text begins with a scheme, and so is no path.
func IsURL(text string) bool {
	scheme, _, ok := strings.Cut(text, "://")
	return ok && len(scheme) > 1 && !strings.ContainsAny(scheme, `/\`) || strings.HasPrefix(strings.ToLower(text), "s3:")
}

// Parse returns the target that a path or s3://bucket/path?endpoint=URL&region=R names. It sends no request and creates nothing.
func Parse(text string, getenv func(string) string) (Target, error) {
	switch {
	case strings.TrimSpace(text) == "":
		return nil, errors.New("the target is empty: name a directory, or s3://bucket/path")
	case !IsURL(text):
		return newDir(text)
	case strings.HasPrefix(strings.ToLower(text), "s3://"):
		return NewBucket(text, getenv, (&net.Dialer{Timeout: 10 * time.Second}).DialContext)
	}
	scheme, _, _ := strings.Cut(text, ":")
	return nil, fmt.Errorf("the target begins with %s: and is neither a directory nor s3://bucket/path?endpoint=URL", scheme)
}
