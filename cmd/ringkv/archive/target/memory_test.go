package target

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/ringkv/ringkv/internal/test/s3test"
	"github.com/ringkv/ringkv/internal/test/tier"
)

type zeroReader struct{}

func (zeroReader) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// discarding returns a bucket that keeps nothing but the length of the longest body.
func discarding(t *testing.T, longest *atomic.Int64) Target {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		longest.Store(max(longest.Load(), n))
		w.Header().Set("ETag", `"opaque"`)
		switch s3test.Operation(r) {
		case "begin":
			io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		case "complete":
			io.WriteString(w, "<CompleteMultipartUploadResult><Bucket>backups</Bucket></CompleteMultipartUploadResult>")
		}
	}))
	t.Cleanup(server.Close)
	return openBucket(t, "s3://backups/shop?region=r&endpoint="+server.URL, mockEnv, server.Listener.Addr().String())
}

// This stores the changes of one minute, at 2.5 MiB a second, during a full backup of 2 TiB. It must fit into the pod's 512 MiB even if
// the runtime knows no limit.
func TestMemoryBesideALargeUpload(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t) // it makes a sync.Pool drop buffers at random
	b := discarding(t, new(atomic.Int64))
	debug.FreeOSMemory()

	const data = 2 << 40
	backup, source := io.Pipe()
	stored := make(chan error)
	go func() { stored <- b.Put(t.Context(), "2030-01-31/full", backup, data) }()
	io.CopyN(source, zeroReader{}, int64(partSize(data))+1)

	changes, peak := make([]byte, 5<<20), uint64(0)
	for range 30 {
		must(t, b.Put(t.Context(), "2030-01-31/changes", bytes.NewReader(changes), 0))
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		peak = max(peak, m.HeapSys-m.HeapReleased)
	}
	source.Close()
	must(t, <-stored)
	t.Logf("the heap has reached %d MiB, with a part of %d MiB", peak>>20, partSize(data)>>20)
	if peak > 512<<20 {
		t.Error("that exceeds the pod's 512 MiB")
	}
}

func TestPartsStayWithinTheMemoryLimit(t *testing.T) {
	const room = minPart + 1<<20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(besidePart + room))
	var longest atomic.Int64
	must(t, discarding(t, &longest).Put(t.Context(), "full", io.LimitReader(zeroReader{}, room+1), 10<<40))
	if longest.Load() != room {
		t.Errorf("parts of %d bytes, want %d", longest.Load(), room)
	}
}

func TestFileWithTooManyParts(t *testing.T) {
	withMock(t, func(t *testing.T, _ *s3test.Mock, b Target) {
		u := upload{bucket: b.(*bucket), parts: make([]minio.CompletePart, maxParts)}
		if err := u.addPart(t.Context(), []byte("x")); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%v, want %v", err, ErrTooLarge)
		}
	})
}
