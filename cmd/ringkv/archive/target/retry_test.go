package target

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/s3test"
)

// The bucket answers 503 SlowDown for two seconds, from the second part on.
func TestUploadOutlastsTwoSecondsOfThrottling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := sync.OnceValue(time.Now)
		b := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			w.Header().Set("ETag", `"1"`)
			switch q := r.URL.Query(); {
			case q.Has("uploads"):
				fmt.Fprint(w, `<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>`)
			case q.Get("partNumber") == "2" && time.Since(began()) < 2*time.Second:
				w.WriteHeader(http.StatusServiceUnavailable)
				fmt.Fprint(w, `<Error><Code>SlowDown</Code><Message>too fast</Message></Error>`)
			case r.Method == http.MethodPost:
				fmt.Fprint(w, `<CompleteMultipartUploadResult><Bucket>backups</Bucket><ETag>"1"</ETag></CompleteMultipartUploadResult>`)
			case r.Method == http.MethodDelete:
				w.WriteHeader(http.StatusNoContent)
			}
		}))
		must(t, b.Put(t.Context(), "small", bytes.NewReader(make([]byte, singlePut-1)), 0))
		must(t, b.Put(t.Context(), "one-part", bytes.NewReader(make([]byte, singlePut)), 0))
		if err := b.Put(t.Context(), "two-parts", bytes.NewReader(make([]byte, minPart+1000)), 0); err != nil {
			t.Errorf("the whole upload was given up after %v: %v", time.Since(began()), err)
		}
	})
}

func TestEveryRequestIsRepeated(t *testing.T) {
	for name, fault := range map[string]http.HandlerFunc{
		"reset": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"stall": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"proxy": func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no upstream", http.StatusBadGateway) },
	} {
		t.Run(name, func(t *testing.T) {
			withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
				m.PageSize = 1
				must(t, b.Put(t.Context(), "first", strings.NewReader("x"), 0))
				must(t, b.Delete(t.Context(), "first"))
				m.FailEach(2, fault)
				keepsContract(t, b, 1000)
				stores(t, m, b, singlePut, 3)
			})
		})
	}
}

func TestRepetitionsEnd(t *testing.T) {
	withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
		m.Fail("part", 1<<30, s3test.Refuse(http.StatusServiceUnavailable, "SlowDown"))
		began := time.Now()
		err := b.Put(t.Context(), "file", bytes.NewReader(make([]byte, singlePut)), 0)
		if took := time.Since(began); err == nil || took < patience || took > time.Minute || len(m.Uploads) > 0 {
			t.Errorf("after %v: %v; %d uploads were not aborted", took, err, len(m.Uploads))
		}
	})
}

func TestWrongEndpointShowsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, err := NewBucket(mockURL, environment(mockEnv...), func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED })
		must(t, err)
		began := time.Now()
		if _, err := b.Get(t.Context(), "file"); !errors.Is(err, syscall.ECONNREFUSED) || time.Since(began) > 2*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestIgnoredRangeIsNoContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Del("Range")
			http.ServeContent(w, r, "", time.Now(), strings.NewReader("0123456789"))
		}))
		if _, err := b.GetFrom(t.Context(), "file", 7); err == nil || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the whole file passes as its end: %v", err)
		}
	})
}
