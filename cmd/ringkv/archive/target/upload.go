package target

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// singlePut is the size below which a file is sent in one request. An upload in parts costs at least three.
	singlePut = 4 << 20
	// minPart is the size of the parts of a larger file, and the memory that it takes. S3 allows 10,000 parts. R2 requires that all
	// but the last have one size.
	minPart = 16 << 20
	// assemblyTime replaces maxStall and patience for the completion of an upload. That may take minutes, and no stream waits for it.
	assemblyTime = 10 * time.Minute
	abortTime    = 5 * time.Second

	contentType = "application/octet-stream"
)

// partSize is minPart up to 100 GiB, and grows with the file from there. 10,000 parts then hold 1.5 times the estimate.
func partSize(estimate int64) uint64 { return uint64(1+max(estimate-1, 0)/(100<<30)) * minPart }

// contentMD5 returns the checksum that buckets with locked objects require. It is signed, so the body needs no signature of its own.
func contentMD5(content []byte) string {
	sum := md5.Sum(content)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Put implements Target. It sends the parts itself: the library's PutObject repeats no part for long, and sends none to Google's host.
func (b *bucket) Put(ctx context.Context, name string, r io.Reader, estimate int64) error {
	start, err := io.ReadAll(io.LimitReader(r, singlePut))
	if err != nil {
		return err
	}
	u := upload{bucket: b, key: b.prefix + name}
	if len(start) == singlePut {
		return u.inParts(ctx, io.MultiReader(bytes.NewReader(start), r), make([]byte, partSize(estimate)))
	}
	opts := minio.PutObjectOptions{ContentType: contentType, DisableContentSha256: true}
	u.size = int64(len(start))
	return u.confirm(ctx, b.do(ctx, patience, func() error {
		_, err := b.client.PutObject(ctx, b.name, u.key, bytes.NewReader(start), u.size, contentMD5(start), "", opts)
		return err
	}))
}

// upload is a file on its way to the bucket.
type upload struct {
	*bucket
	key, id string
	parts   []minio.CompletePart
	size    int64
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
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTime)
		defer cancel()
		_ = u.client.AbortMultipartUpload(ctx, u.name, u.key, u.id) // or a rule of the bucket does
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
