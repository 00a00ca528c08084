package s3test

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Mock is the bucket named Bucket, in memory. It always has the strictest rules of the providers: a body needs its length and its MD5, and
// all parts but the last need one size of at least 5 MiB. Its fields and faults add what a provider does besides.
type Mock struct {
	PageSize      int  // entries in a listing, at most
	EmptyPages    bool // every other page of a listing of objects has no name
	DeleteMissing int  // the status for the deletion of an absent object
	Locked        bool // objects can be neither replaced nor deleted

	mu       sync.Mutex // guards the fields below; see Change
	Objects  map[string][]byte
	Uploads  map[string]*Upload // by id, which is the key
	Requests map[string]int     // by operation
	faults   map[string][]fault // by operation
	nth      map[request]http.HandlerFunc
	each     fault // of every request
	failed   int   // requests in a row, by each
}

// NewMock returns an empty bucket.
func NewMock() *Mock {
	return &Mock{
		PageSize: 1000, DeleteMissing: http.StatusNoContent,
		Objects: map[string][]byte{}, Uploads: map[string]*Upload{}, Requests: map[string]int{},
		faults: map[string][]fault{}, nth: map[request]http.HandlerFunc{},
	}
}

// Change calls fn, which may use the fields while requests are under way.
func (m *Mock) Change(fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fn()
}

// Operation names the kind of a request.
func Operation(r *http.Request) string {
	switch q := r.URL.Query(); {
	case q.Has("location"):
		return "location"
	case q.Has("list-type"):
		return "list"
	case q.Has("uploads"):
		return map[string]string{"POST": "begin", "GET": "list uploads"}[r.Method]
	case q.Has("uploadId"):
		return map[string]string{"PUT": "part", "POST": "complete", "DELETE": "abort", "GET": "list parts"}[r.Method]
	case r.Header.Get("Range") != "":
		return "ranged get"
	}
	return strings.ToLower(r.Method)
}

// readBody is the body of a request after it was read.
type readBody struct {
	io.ReadCloser
	content []byte
}

// ServeHTTP implements http.Handler.
func (m *Mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body := make([]byte, max(r.ContentLength, 0))
	_, _ = io.ReadFull(r.Body, body) // a short one fails its checksum
	r.Body = readBody{r.Body, body}
	m.handlerOf(Operation(r))(w, r)
}

// Answer is the handler without a fault. It holds mu only while it decides, since a client may stop reading.
func (m *Mock) Answer(w http.ResponseWriter, r *http.Request) {
	var respond http.HandlerFunc
	m.Change(func() { respond = m.apply(r, strings.TrimPrefix(r.URL.Path, "/"+Bucket+"/")) })
	w.Header().Set("ETag", `"opaque"`)
	respond(w, r)
}

func (m *Mock) apply(r *http.Request, key string) http.HandlerFunc {
	body := r.Body.(readBody).content
	sum := md5.Sum(body)
	content, exists := m.Objects[key]
	switch operation := Operation(r); {
	case r.Method == http.MethodPut && r.ContentLength < 0:
		return Refuse(http.StatusLengthRequired, "MissingContentLength")
	case r.Method == http.MethodPut && r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]):
		return Refuse(http.StatusBadRequest, "InvalidDigest")
	case m.Locked && exists && (operation == "put" || operation == "delete"):
		return Refuse(http.StatusForbidden, "ObjectLockedByBucketPolicy")
	case operation == "location":
		return Respond(http.StatusOK, "<LocationConstraint>r</LocationConstraint>")
	case !strings.Contains(r.Header.Get("Authorization"), "/r/s3/"):
		return Refuse(http.StatusBadRequest, "AuthorizationHeaderMalformed")
	case operation == "list":
		return m.list(r)
	case operation == "put":
		m.Objects[key] = body
		return Respond(http.StatusOK, "")
	case operation == "delete" && exists:
		delete(m.Objects, key)
		return Respond(http.StatusNoContent, "")
	case operation == "delete":
		return Refuse(m.DeleteMissing, "NoSuchKey")
	case operation != "get" && operation != "ranged get" && operation != "head":
		return m.applyToUpload(r, key, body)
	case !exists:
		return Refuse(http.StatusNotFound, "NoSuchKey")
	case r.Header.Get("Range") == fmt.Sprintf("bytes=%d-", len(content)):
		return Refuse(http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
	}
	return func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(content))
	}
}

// list answers with a page. Its token is the last name before the next.
func (m *Mock) list(r *http.Request) http.HandlerFunc {
	q := r.URL.Query()
	entries := map[string]string{}
	for key, content := range m.Objects {
		rest, ok := strings.CutPrefix(key, q.Get("prefix"))
		if folder, _, nested := strings.Cut(rest, "/"); ok && nested && q.Get("delimiter") == "/" {
			name := q.Get("prefix") + folder + "/"
			entries[name] = "<CommonPrefixes><Prefix>" + name + "</Prefix></CommonPrefixes>"
		} else if ok && key > q.Get("start-after") {
			entries[key] = "<Contents><Key>" + key + "</Key><Size>" + strconv.Itoa(len(content)) + "</Size></Contents>"
		}
	}
	size := m.PageSize
	if m.EmptyPages && m.Requests["list"]%2 == 1 {
		size = 0
	}
	return page("ListBucketResult", "NextContinuationToken", entries, q.Get("continuation-token"), size)
}

// page answers with the entries whose names follow a marker. The element next has the marker for the following page.
func page(root, next string, entries map[string]string, marker string, size int) http.HandlerFunc {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(entries)), func(name string) bool { return name <= marker })
	var listed strings.Builder
	marker = max(marker, "0") // it must not be empty after an empty first page
	for _, name := range names[:min(size, len(names))] {
		listed.WriteString(entries[name])
		marker = name
	}
	return Respond(http.StatusOK, fmt.Sprintf("<%[1]s><IsTruncated>%[2]v</IsTruncated><%[3]s>%[4]s</%[3]s>%[5]s</%[1]s>",
		root, len(names) > size, next, marker, &listed))
}
