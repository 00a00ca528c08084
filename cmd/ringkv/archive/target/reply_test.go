package target

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringkv/ringkv/internal/test/s3test"
)

// foreignReplies has more kinds than the table of commands in package archive.
func foreignReplies() map[string]http.HandlerFunc {
	replies := s3test.ForeignReplies()
	maps.Copy(replies, map[string]http.HandlerFunc{
		"page without headers":  s3test.Respond(http.StatusOK, "<html><body><h1>Down for maintenance</h1></body></html>"),
		"error with status 200": s3test.Respond(http.StatusOK, "<Error><Code>InternalError</Code></Error>"),
		"list of buckets":       s3test.Respond(http.StatusOK, "<ListAllMyBucketsResult></ListAllMyBucketsResult>"),
		"empty 404":             s3test.Respond(http.StatusNotFound, ""),
		"page with status 404":  s3test.Respond(http.StatusNotFound, "<html><body>Not found</body></html>"),
		"page with status 403":  s3test.Respond(http.StatusForbidden, "<html><body>Blocked</body></html>"),
		"redirect to a login":   http.RedirectHandler("/login", http.StatusFound).ServeHTTP,
		"empty 200, weak ETag":  func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("ETag", `W/"0-2jmj7l5r"`) },
	})
	return replies
}

// A proxy answers the first two attempts of every request. The library makes both by itself.
func TestForeignRepliesAreRepeated(t *testing.T) {
	for name, reply := range foreignReplies() {
		t.Run(name, func(t *testing.T) {
			withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
				m.PageSize = 2
				must(t, b.Delete(t.Context(), "first"))
				m.FailEach(2, reply)
				keepsContract(t, b, 1000)
				stores(t, m, b, singlePut, 3)
			})
		})
	}
}

func TestLastingForeignRepliesAreErrors(t *testing.T) {
	for name, reply := range foreignReplies() {
		t.Run(name, func(t *testing.T) {
			withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
				ctx := t.Context()
				must(t, b.Put(ctx, "file", strings.NewReader("xy"), 0))
				m.FailEach(1<<30, reply)
				_, get := b.Get(ctx, "file")
				_, rangedGet := b.GetFrom(ctx, "file", 1)
				for request, err := range map[string]error{
					"get": get, "ranged get": rangedGet,
					"put":          b.Put(ctx, "other", strings.NewReader("x"), 0),
					"list":         b.List(ctx, "", func(string, int64) {}),
					"delete":       b.Delete(ctx, "file"),
					"list uploads": b.RemoveAbandoned(ctx, anyName),
				} {
					if err == nil || !isTransient(err) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrInvalid) ||
						!strings.Contains(err.Error(), "check the endpoint, and the proxies") {
						t.Errorf("%s: %v", request, err)
					}
				}
			})
		})
	}
}

// The head asks whether an upload that the bucket no longer knows was completed.
func TestForeignReplyConfirmsNoUpload(t *testing.T) {
	for name, reply := range s3test.ForeignReplies() {
		withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
			m.Fail("put", 1, s3test.Refuse(http.StatusForbidden, "AccessDenied"))
			m.Fail("head", 1, reply)
			if b.Put(t.Context(), "empty", bytes.NewReader(nil), 0) == nil {
				t.Errorf("%s: a file that is not stored counts as stored", name)
			}
		})
	}
}

func TestEndpointOfAnotherServerIsInvalid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if _, err := serve(t, http.NotFoundHandler()).Get(t.Context(), "file"); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("%v, want %v", err, fs.ErrInvalid)
		}
	})
}

// No connection leaves the process: the handler only notes the host that a request names.
func TestAmazonsHostStaysAsItIsNamed(t *testing.T) {
	for endpoint, want := range map[string]string{
		"s3.amazonaws.com":                     "backups.s3.eu-west-1.amazonaws.com",
		"s3.eu-west-1.amazonaws.com":           "backups.s3.eu-west-1.amazonaws.com",
		"s3.dualstack.eu-west-1.amazonaws.com": "backups.s3.dualstack.eu-west-1.amazonaws.com",
	} {
		synctest.Test(t, func(t *testing.T) {
			dial := s3test.Pipes(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Host != want {
					t.Errorf("a request for %s names %s, want %s", endpoint, r.Host, want)
				}
				w.WriteHeader(http.StatusNoContent)
			}))
			b, err := NewBucket("s3://backups?region=eu-west-1&endpoint=http://"+endpoint, environment(mockEnv...), dial)
			must(t, err)
			must(t, b.Delete(t.Context(), "file"))
		})
	}
}
