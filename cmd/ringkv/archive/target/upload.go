package target

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// singlePut is the size below which a file is sent in one request. An upload in parts costs at least three.
	singlePut = 4 << 20
	// minPart is the size of the parts of a larger file, and the memory that it takes. R2 requires that all but the last have one size.
	minPart = 16 << 20
	// maxParts is how many parts S3 allows.
	maxParts = 10_000
	// besidePart is the memory that an archiver needs beside a part of its full backup, mostly for the files of changes.
	besidePart = 64 << 20
	// assemblyTime replaces maxStall and patience for the completion of an upload. That may take minutes, and no stream waits for it.
	assemblyTime = 10 * time.Minute

	contentType = "application/octet-stream"
)

// partSize is minPart up to 100 GiB, and grows with the file from there. 10,000 parts then hold 1.5 times the estimate.
func partSize(estimate int64) uint64 { return uint64(1+max(estimate-1, 0)/(100<<30)) * minPart }

// affordablePart returns the largest part that keeps the process within the memory limit of its runtime. A file may well fit into smaller
// parts than partSize returns, because the estimate knows nothing of compression.
func affordablePart() uint64 {
	limit := debug.SetMemoryLimit(-1) // a negative value only reads it
	return uint64(max(limit-besidePart, minPart))
}

// contentMD5 returns the checksum that buckets with locked objects require. It is signed, so the body needs no signature of its own.
func contentMD5(content []byte) string {
	sum := md5.Sum(content)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Put implements Target. It sends the parts itself: the library's PutObject repeats no part for long, and sends none to Google's host.
func (b *bucket) Put(ctx context.Context, name string, r io.Reader, estimate int64) error {
	buffer := b.buffers.Get().(*[minPart]byte)
	defer b.buffers.Put(buffer)
	u := upload{bucket: b, uploadID: uploadID{key: b.prefix + name}}
	if err := u.store(ctx, r, buffer[:], min(partSize(estimate), affordablePart())); err != nil {
		return err
	}
	b.abortAgain(ctx)
	return nil
}

// upload is a file on its way to the bucket.
type upload struct {
	*bucket
	uploadID
	parts []minio.CompletePart
	size  int64
}

// store sends a file in one request, or in parts of a size. It needs no other memory than the buffer, unless a part is larger than that.
func (u *upload) store(ctx context.Context, r io.Reader, buffer []byte, partBytes uint64) error {
	n, err := fill(buffer[:singlePut], r)
	if err != nil {
		return err
	}
	start := buffer[:n]
	if n < singlePut {
		return u.atOnce(ctx, start)
	}
	if partBytes > uint64(len(buffer)) {
		buffer = make([]byte, partBytes)
	}
	return u.inParts(ctx, io.MultiReader(bytes.NewReader(start), r), buffer)
}

func (u *upload) atOnce(ctx context.Context, content []byte) error {
	opts := minio.PutObjectOptions{ContentType: contentType, DisableContentSha256: true}
	u.size = int64(len(content))
	return u.confirm(ctx, u.do(ctx, patience, func() error {
		_, err := u.client.PutObject(ctx, u.name, u.key, bytes.NewReader(content), u.size, contentMD5(content), "", opts)
		return err
	}))
}

func (u *upload) inParts(ctx context.Context, r io.Reader, buffer []byte) error {
	err := u.do(ctx, patience, func() (err error) {
		u.id, err = u.client.NewMultipartUpload(ctx, u.name, u.key, minio.PutObjectOptions{ContentType: contentType})
		return err
	})
	if err != nil {
		return err
	}
	for n := len(buffer); n == len(buffer) && err == nil; {
		if n, err = fill(buffer, r); n > 0 && err == nil {
			err = u.addPart(ctx, buffer[:n])
		}
	}
	if err == nil {
		err = u.complete(ctx)
	}
	if err != nil {
		u.abortFailed(ctx, u.uploadID)
	}
	return err
}

// fill reads until the buffer is full or r ends. Unlike io.ReadFull, it tells the end from a source that fails with io.ErrUnexpectedEOF.
func fill(buffer []byte, r io.Reader) (n int, err error) {
	for n < len(buffer) && err == nil {
		var more int
		more, err = r.Read(buffer[n:])
		n += more
	}
	if errors.Is(err, io.EOF) {
		return n, nil
	}
	return n, err
}

func (u *upload) addPart(ctx context.Context, content []byte) error {
	number, size := len(u.parts)+1, int64(len(content))
	if number > maxParts {
		return fmt.Errorf("%w for %d parts of %d MiB: give the archiver more memory, or use a directory as the target",
			ErrTooLarge, maxParts, u.size/maxParts>>20)
	}
	opts := minio.PutObjectPartOptions{Md5Base64: contentMD5(content), DisableContentSha256: true}
	return u.do(ctx, patience, func() error {
		part, err := u.client.PutObjectPart(ctx, u.name, u.key, u.id, number, bytes.NewReader(content), size, opts)
		if err == nil {
			u.parts = append(u.parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
			u.size += size
		}
		return err
	})
}

// complete gives the file its name.
func (u *upload) complete(ctx context.Context) error {
	return u.confirm(ctx, u.do(ctx, assemblyTime, func() error {
		_, err := u.assembler.CompleteMultipartUpload(ctx, u.name, u.key, u.id, u.parts, minio.PutObjectOptions{ContentType: "application/xml"})
		return err
	}))
}

// confirm drops a refusal if the file is stored. If the answer to a first attempt was lost, MinIO no longer knows the upload, and a locked
// bucket refuses to replace the file.
func (u *upload) confirm(ctx context.Context, err error) error {
	if answer, ok := errors.AsType[*refusal](err); !ok || answer.transient {
		return err
	}
	var stored minio.ObjectInfo
	missing := u.do(ctx, patience, func() (err error) {
		stored, err = u.client.StatObject(ctx, u.name, u.key, minio.StatObjectOptions{})
		return err
	})
	if missing == nil && stored.Size == u.size {
		return nil
	}
	return err
}
