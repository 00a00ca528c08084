package target

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// This file removes the parts of uploads that will never complete. No listing of files shows them, but they are billed, and they keep
// values that were erased everywhere else.

const (
	abortTime = 5 * time.Second
	// maxUnaborted limits bucket.unaborted. RemoveAbandoned finds the uploads beyond it.
	maxUnaborted = 100
	// idleUpload is how long an upload has got no part if its archiver has died. It covers assemblyTime, and the 15 minutes by which a
	// bucket lets clocks differ. If that archiver lives, only its Put fails.
	idleUpload = 30 * time.Minute
)

// uploadID identifies an upload in parts.
type uploadID struct{ key, id string }

// abort removes the parts of an upload, if there are any.
func (b *bucket) abort(ctx context.Context, u uploadID) error {
	err := b.do(ctx, patience, func() error { return b.client.AbortMultipartUpload(ctx, b.name, u.key, u.id) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// abortFailed aborts an upload of this process, even after ctx has ended. The outage that has broken the upload often fails its abort too,
// so abortAgain gets another attempt.
func (b *bucket) abortFailed(ctx context.Context, u uploadID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTime)
	defer cancel()
	if b.abort(ctx, u) != nil {
		select {
		case b.unaborted <- u:
		default:
		}
	}
}

// abortAgain is called when the bucket has stored a file. If an abort fails even now, RemoveAbandoned repeats it, and reports the error.
func (b *bucket) abortAgain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, abortTime)
	defer cancel()
	for ctx.Err() == nil {
		select {
		case u := <-b.unaborted:
			_ = b.abort(ctx, u)
		default:
			return
		}
	}
}

// RemoveAbandoned implements Target.
func (b *bucket) RemoveAbandoned(ctx context.Context, isOurs func(name string) bool) error {
	for page := (minio.ListMultipartUploadsResult{IsTruncated: true}); page.IsTruncated; {
		afterKey, afterID := page.NextKeyMarker, page.NextUploadIDMarker
		err := b.do(ctx, patience, func() (err error) {
			page, err = b.client.ListMultipartUploads(ctx, b.name, b.prefix, afterKey, afterID, "", 0)
			return err
		})
		if errors.Is(err, errors.ErrUnsupported) { // nobody could mend that
			return nil
		}
		if err != nil {
			return fmt.Errorf("list incomplete uploads: %w", err)
		}
		for i := range page.Uploads {
			u := &page.Uploads[i]
			name, inTarget := strings.CutPrefix(u.Key, b.prefix)
			if !inTarget || !isOurs(name) || time.Since(u.Initiated) < idleUpload {
				continue
			}
			if err := b.abortIfIdle(ctx, uploadID{u.Key, u.UploadID}); err != nil {
				return fmt.Errorf("abort the upload of %s: %w", name, err)
			}
		}
	}
	return nil
}

// abortIfIdle spares an upload that still gets parts. The full backup of a second archiver may take many hours.
func (b *bucket) abortIfIdle(ctx context.Context, u uploadID) error {
	isRecent := func(p minio.ObjectPart) bool { return time.Since(p.LastModified) < idleUpload }
	for page := (minio.ListObjectPartsResult{IsTruncated: true}); page.IsTruncated; {
		after := page.NextPartNumberMarker
		err := b.do(ctx, patience, func() (err error) {
			page, err = b.client.ListObjectParts(ctx, b.name, u.key, u.id, after, 0)
			return err
		})
		if errors.Is(err, fs.ErrNotExist) { // it has ended since the listing
			return nil
		}
		if err != nil || slices.ContainsFunc(page.ObjectParts, isRecent) {
			return err
		}
	}
	return b.abort(ctx, u)
}
