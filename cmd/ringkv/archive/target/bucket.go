package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ringkv/ringkv/internal/routine"
)

// firstPatience replaces patience until the server has answered once, so that a wrong endpoint shows at once.
const firstPatience = time.Second

// bucket is the keys with a prefix in a bucket.
type bucket struct {
	client       *minio.Core
	assembler    *minio.Core // completes uploads, for which it waits longer
	name, prefix string      // prefix is empty, or ends with a slash
	answered     atomic.Bool
	buffers      sync.Pool     // of *[minPart]byte, so that the files of changes leave no garbage beside a large part
	unaborted    chan uploadID // uploads that have failed, and whose abort has too
}

func (b *bucket) String() string { return strings.TrimSuffix("s3://"+b.name+"/"+b.prefix, "/") }

// Location implements Target.
func (b *bucket) Location() string { return b.String() + " at " + b.client.EndpointURL().Host }

// do sends a request, and repeats it for up to limit.
func (b *bucket) do(ctx context.Context, limit time.Duration, request func() error) error {
	patience := func() time.Duration {
		if b.answered.Load() {
			return limit
		}
		return firstPatience
	}
	return retry(ctx, patience, func() error {
		err := request()
		if foreign, ok := errors.AsType[*foreignReply](err); ok {
			return b.explainForeign(foreign)
		}
		answer, refused := errors.AsType[minio.ErrorResponse](err)
		if refused || err == nil {
			b.answered.Store(true)
		}
		if refused {
			return b.explain(answer)
		}
		return err
	})
}

// Get implements Target.
func (b *bucket) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	return b.GetFrom(ctx, name, 0)
}

// GetFrom implements Target.
func (b *bucket) GetFrom(ctx context.Context, name string, offset int64) (body io.ReadCloser, err error) {
	var opts minio.GetObjectOptions
	if offset > 0 {
		opts.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	err = b.do(ctx, patience, func() (err error) {
		body, _, _, err = b.client.GetObject(ctx, b.name, b.prefix+name, opts)
		return err
	})
	return body, err
}

// List implements Target.
func (b *bucket) List(ctx context.Context, folder string, found func(name string, size int64)) error {
	delimiter := ""
	if folder == "" {
		delimiter = "/"
	}
	_, err := b.list(ctx, listing{folder: folder, delimiter: delimiter}, found)
	return err
}

// ListAfter implements Target. Other programs may have millions of objects under the target. So once the pages have passed the folders
// that begin with a digit, it lists only the top.
func (b *bucket) ListAfter(ctx context.Context, name string, found func(name string, size int64)) error {
	const afterDigits = ":"
	last, err := b.list(ctx, listing{after: b.prefix + name, stop: b.prefix + afterDigits}, found)
	if last != "" {
		_, err = b.list(ctx, listing{after: last, delimiter: "/"}, found)
	}
	return err
}

// listing selects objects. Each field may be empty.
type listing struct {
	folder    string
	after     string // only the keys that sort after it
	stop      string // no further page after one with a key that sorts after it
	delimiter string
}

// list reports the objects of a listing. If it has stopped before their end, it returns the last key that it has seen.
func (b *bucket) list(ctx context.Context, l listing, found func(name string, size int64)) (last string, _ error) {
	for page := (minio.ListBucketV2Result{IsTruncated: true}); page.IsTruncated; {
		if l.stop != "" && last > l.stop {
			return last, nil
		}
		token := page.NextContinuationToken
		err := b.do(ctx, patience, func() (err error) {
			page, err = routine.Await(ctx, func() (minio.ListBucketV2Result, error) { // the call for one page takes no context
				return b.client.ListObjectsV2(b.name, b.prefix+l.folder, l.after, token, l.delimiter, 0)
			})
			return err
		})
		if err != nil {
			return "", err
		}
		for _, sub := range page.CommonPrefixes {
			found(strings.TrimPrefix(sub.Prefix, b.prefix), 0)
		}
		for i := range page.Contents {
			object := &page.Contents[i]
			last = max(last, object.Key)
			if !strings.HasSuffix(object.Key, "/") { // consoles store such an object for a folder
				found(strings.TrimPrefix(object.Key, b.prefix), object.Size)
			}
		}
	}
	return "", nil
}

// Delete implements Target.
func (b *bucket) Delete(ctx context.Context, name string) error {
	err := b.do(ctx, patience, func() error { return b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}) })
	if errors.Is(err, fs.ErrNotExist) { // Google's answer; the others report success
		return nil
	}
	return err
}

// refusal is an answer of the server. It matches kind, which is nil, an error of package fs, ErrCredentials,
// errors.ErrUnsupported or syscall.ENOSPC.
type refusal struct {
	text      string
	kind      error
	transient bool
}

func (r *refusal) Error() string { return r.text }
func (r *refusal) Unwrap() error { return r.kind }

// explainForeign classifies a reply that is not the bucket's. It is always repeated. If the bucket has never answered, the target is
// probably mistyped.
func (b *bucket) explainForeign(f *foreignReply) *refusal {
	r := &refusal{transient: true}
	r.text = fmt.Sprintf("bucket %s at %s: %v: check the endpoint, and the proxies in front of the bucket", b.name, b.client.EndpointURL().Host, f)
	if !b.answered.Load() {
		r.kind = fs.ErrInvalid
	}
	return r
}

// explain classifies an answer of the server, and adds the remedy.
func (b *bucket) explain(answer minio.ErrorResponse) *refusal {
	code, status := answer.Code, answer.StatusCode
	r := new(refusal)
	r.text = fmt.Sprintf("bucket %s at %s: %s (%s)", b.name, b.client.EndpointURL().Host, strings.TrimSuffix(answer.Error(), "."), code)
	is := func(codes ...string) bool { return slices.Contains(codes, code) }
	switch {
	case is(minio.NoSuchKey, minio.NoSuchUpload, "InvalidRange"):
		r.kind = fs.ErrNotExist
	case is(minio.NoSuchBucket):
		r.kind, r.text = fs.ErrInvalid, r.text+": create it, or correct the target"
	case is("AuthorizationHeaderMalformed", "InvalidRegion", "InvalidRegionName"), status == http.StatusMovedPermanently:
		r.kind, r.text = fs.ErrInvalid, r.text+": check the region and the endpoint of the target"
	case status == http.StatusTooManyRequests, status == http.StatusRequestTimeout:
		r.transient = true
	case strings.Contains(code, "Quota"), status == http.StatusInsufficientStorage: // some servers say so with 403
		r.kind = syscall.ENOSPC
	case status == http.StatusUnauthorized, is("ExpiredToken", "InvalidToken", "TokenRefreshRequired"),
		is("InvalidAccessKeyId", "InvalidSecurity", "SignatureDoesNotMatch"):
		r.kind, r.text = ErrCredentials, r.text+": check the credentials"
	case status == http.StatusForbidden:
		r.kind, r.text = fs.ErrPermission, r.text+": check the credentials, their permissions to list, get, put and delete objects "+
			"and to list and abort uploads, and this machine's clock"
	case status == http.StatusNotImplemented:
		r.kind = errors.ErrUnsupported
	case is("RequestTimeout", "IncompleteBody", "ClientDisconnect", "BadDigest", "OperationAborted"): // 400 or 409, although the next attempt may succeed
		r.transient = true
	default: // the completion of an upload sends its status, 200, before it knows the outcome
		r.transient = status < http.StatusBadRequest || status >= http.StatusInternalServerError
	}
	return r
}
