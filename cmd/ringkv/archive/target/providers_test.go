package target

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/s3test"
)

// Each test gives the mock what a provider documents or is known for, beyond the rules that the mock always has.

// stores requires that a file of some size is stored, with requests for a number of parts.
func stores(t *testing.T, m *s3test.Mock, b Target, size, partRequests int) {
	t.Helper()
	clear(m.Requests)
	content := bytes.Repeat([]byte("0123456789"), size/10+1)[:size]
	must(t, b.Put(t.Context(), "2030-01-31/file", bytes.NewReader(content), 0))
	if !bytes.Equal(m.Objects["shop/2030-01-31/file"], content) || m.Requests["part"] != partRequests || len(m.Uploads) > 0 {
		t.Errorf("%d of %d bytes are stored, after the requests %v", len(m.Objects["shop/2030-01-31/file"]), size, m.Requests)
	}
	clear(m.Objects)
}

// refuses requires that an answer to a put is a lasting error of a kind.
func refuses(t *testing.T, m *s3test.Mock, b Target, status int, code string, kind error) {
	t.Helper()
	m.Fail("put", 2, s3test.Refuse(status, code)) // the library repeats some once
	if err := b.Put(t.Context(), "refused", strings.NewReader("x"), 0); !errors.Is(err, kind) {
		t.Errorf("%d %s: %v, want %v", status, code, err, kind)
	}
	m.Recover()
}

func TestAmazon(t *testing.T) {
	withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
		m.Fail("part", 4, s3test.Refuse(http.StatusServiceUnavailable, "SlowDown"))
		m.Fail("part", 2, s3test.Refuse(http.StatusBadRequest, "RequestTimeout"))
		m.Fail("begin", 2, s3test.Refuse(http.StatusConflict, "OperationAborted"))
		m.Fail("complete", 2, func(w http.ResponseWriter, r *http.Request) { // 200, blanks for minutes, and then an error
			for range 12 {
				io.WriteString(w, " ")
				w.(http.Flusher).Flush()
				time.Sleep(10 * time.Second)
			}
			io.WriteString(w, "<Error><Code>InternalError</Code></Error>")
		})
		stores(t, m, b, singlePut, 7)

		refuses(t, m, b, http.StatusBadRequest, "ExpiredToken", ErrCredentials)
		refuses(t, m, b, http.StatusForbidden, "RequestTimeTooSkewed", fs.ErrPermission)
		refuses(t, m, b, http.StatusMovedPermanently, "PermanentRedirect", fs.ErrInvalid)

		m.Objects["shop/"], m.Objects["shop/2030-01-31/"] = nil, nil // folders that the console has created
		if files := list(t, b); len(files) > 0 {
			t.Errorf("files %v", files)
		}
	})
}

// The library sends no parts to Google's host by itself, so Put must do that from singlePut on.
func TestGoogle(t *testing.T) {
	withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
		m.DeleteMissing = http.StatusNotFound
		keepsContract(t, b, 1000)
		stores(t, m, b, singlePut-1, 0)

		m.Fail("part", 3, s3test.Refuse(http.StatusTooManyRequests, "TooManyRequests"))
		m.Fail("part", 3, s3test.Refuse(http.StatusRequestTimeout, "RequestTimeout"))
		m.Fail("complete", 1<<30, func(w http.ResponseWriter, r *http.Request) { // it may take minutes
			select {
			case <-time.After(4 * time.Minute):
				m.Answer(w, r)
			case <-r.Context().Done():
			}
		})
		stores(t, m, b, singlePut, 7)
	})
}

func TestCloudflareR2(t *testing.T) {
	withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
		m.Fail("part", 1, s3test.Refuse(http.StatusBadRequest, "ClientDisconnect"))
		m.Fail("part", 1, s3test.Refuse(http.StatusBadRequest, "IncompleteBody"))
		stores(t, m, b, 2*minPart+1, 5)

		m.Fail("put", 3, s3test.Refuse(http.StatusTooManyRequests, "TooManyRequests")) // one write of a key each second
		stores(t, m, b, 1, 0)
		refuses(t, m, b, http.StatusUnauthorized, "Unauthorized", ErrCredentials)

		m.PageSize, m.EmptyPages = 2, true // only IsTruncated says whether a listing goes on
		keepsContract(t, b, 1000)

		m.Locked = true
		m.Fail("put", 1, m.LoseAnswer)
		must(t, b.Put(t.Context(), "locked", strings.NewReader("x"), 0))
		if err := b.Delete(t.Context(), "locked"); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("delete a locked file: %v", err)
		}
		if _, err := b.GetFrom(t.Context(), "locked", 1); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("read beyond a file's end: %v", err)
		}
	})
}

func TestMinIO(t *testing.T) {
	withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
		m.Fail("complete", 1, m.LoseAnswer) // the next attempt gets NoSuchUpload
		stores(t, m, b, minPart, 1)

		m.Fail("complete", 1, s3test.Refuse(http.StatusNotFound, "NoSuchUpload")) // it has deleted a stale upload
		if err := b.Put(t.Context(), "stale", bytes.NewReader(make([]byte, singlePut)), 0); err == nil {
			t.Error("a file that is not stored counts as stored")
		}

		m.Fail("put", 8, s3test.Refuse(http.StatusServiceUnavailable, "XMinioServerNotInitialized"))
		stores(t, m, b, 1, 0)
		refuses(t, m, b, http.StatusInsufficientStorage, "XMinioStorageFull", syscall.ENOSPC)
		refuses(t, m, b, http.StatusBadRequest, "XMinioAdminBucketQuotaExceeded", syscall.ENOSPC)
	})
}

func TestListAfterSkipsForeignFolders(t *testing.T) {
	withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
		m.PageSize = 10
		want := []string{"2030-01-31/2", "2030-02-01/3", "archive.json", "ended.json", "max-lag"}
		for _, name := range append(want, "2030-01-31/1") {
			m.Objects["shop/"+name] = nil
		}
		for i := range 200 {
			m.Objects[fmt.Sprint("shop/data/", i)], m.Objects[fmt.Sprint("shop/logs/", i)] = nil, nil
		}
		var got []string
		must(t, b.ListAfter(t.Context(), "2030-01-31/1", func(name string, _ int64) {
			if !strings.HasPrefix(name, "data/") && !strings.HasSuffix(name, "/") {
				got = append(got, name)
			}
		}))
		if !slices.Equal(got, want) || m.Requests["list"] != 2 {
			t.Errorf("%q after %d requests, want %q after 2", got, m.Requests["list"], want)
		}
	})
}
