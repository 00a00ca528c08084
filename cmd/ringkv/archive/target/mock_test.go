package target

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const mockURL = "s3://backups/shop?region=r&endpoint=http://127.0.0.1:1"

var mockEnv = []string{"AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b"}

// pipeListener is a listener without a socket, so a test can run in virtual time.
type pipeListener chan net.Conn

func (p pipeListener) Close() error   { return nil }
func (p pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (p pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// serve returns a bucket whose connections all lead to a handler.
func serve(t *testing.T, h http.Handler) Target {
	pipes, server := make(pipeListener), &http.Server{Handler: h}
	go server.Serve(pipes)
	t.Cleanup(func() {
		synctest.Wait()
		close(pipes)
		server.Close()
	})
	b, err := newBucket(mockURL, environment(mockEnv...), func(context.Context, string, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		pipes <- theirs
		return ours, nil
	})
	must(t, err)
	return b
}

// mock is a bucket in memory. It always has the strictest rules of the providers: a body needs its length and its MD5, and all parts but
// the last need one size of at least 5 MiB. Its fields and faults add what a provider does besides.
type mock struct {
	pageSize      int  // names in a listing, at most
	emptyPages    bool // every other page of a listing has no name
	deleteMissing int  // the status for the deletion of an absent object
	locked        bool // objects can be neither replaced nor deleted

	mu       sync.Mutex // guards the fields below
	objects  map[string][]byte
	uploads  map[string]map[int][]byte // by id, which is the key, and by the part's number
	faults   map[string][]fault        // by operation
	requests map[string]int            // by operation
	each     fault                     // of every request
	failed   int                       // requests in a row, by each
}

// fault answers some requests in the place of the mock.
type fault struct {
	times  int
	answer http.HandlerFunc
}

func withMock(t *testing.T, test func(*testing.T, *mock, Target)) {
	synctest.Test(t, func(t *testing.T) {
		m := &mock{
			pageSize: 1000, deleteMissing: http.StatusNoContent,
			objects: map[string][]byte{}, uploads: map[string]map[int][]byte{}, faults: map[string][]fault{}, requests: map[string]int{},
		}
		test(t, m, serve(t, m))
	})
}

// fail adds a fault for the next requests of an operation.
func (m *mock) fail(operation string, times int, answer http.HandlerFunc) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults[operation] = append(m.faults[operation], fault{times, answer})
}

// failEach lets only one request pass after each series of failures. The requests that end an upload have other time limits, and
// fail once at most.
func (m *mock) failEach(times int, answer http.HandlerFunc) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.each = fault{times, answer}
}

func refuse(status int, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused</Message></Error>", code)
	}
}

// loseAnswer carries a request out, and breaks its connection.
func (m *mock) loseAnswer(_ http.ResponseWriter, r *http.Request) {
	m.answer(httptest.NewRecorder(), r)
	panic(http.ErrAbortHandler)
}

func operationOf(r *http.Request) string {
	switch q := r.URL.Query(); {
	case q.Has("list-type"):
		return "list"
	case q.Has("uploads"):
		return "begin"
	case q.Has("uploadId"):
		return map[string]string{"PUT": "part", "POST": "complete", "DELETE": "abort"}[r.Method]
	}
	return strings.ToLower(r.Method)
}

// readBody is the body of a request after it was read.
type readBody struct {
	io.ReadCloser
	content []byte
}

func (m *mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body := make([]byte, max(r.ContentLength, 0))
	io.ReadFull(r.Body, body)
	r.Body = readBody{r.Body, body}
	m.handlerOf(operationOf(r))(w, r)
}

func (m *mock) handlerOf(operation string) http.HandlerFunc {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests[operation]++
	if m.failed < m.each.times && operation != "abort" && (operation != "complete" || m.failed == 0) {
		m.failed++
		return m.each.answer
	}
	m.failed = 0
	for i := range m.faults[operation] {
		if f := &m.faults[operation][i]; f.times > 0 {
			f.times--
			return f.answer
		}
	}
	return m.answer
}

// answer holds mu only while it decides, since a client may stop reading.
func (m *mock) answer(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	respond := m.apply(r, strings.TrimPrefix(r.URL.Path, "/backups/"))
	m.mu.Unlock()
	w.Header().Set("ETag", `"opaque"`)
	respond(w, r)
}

func respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func (m *mock) apply(r *http.Request, key string) http.HandlerFunc {
	body := r.Body.(readBody).content
	content, exists := m.objects[key]
	switch operation := operationOf(r); {
	case r.Method == http.MethodPut && r.ContentLength < 0:
		return refuse(http.StatusLengthRequired, "MissingContentLength")
	case r.Method == http.MethodPut && r.Header.Get("Content-Md5") != contentMD5(body):
		return refuse(http.StatusBadRequest, "InvalidDigest")
	case m.locked && exists && (operation == "put" || operation == "delete"):
		return refuse(http.StatusForbidden, "ObjectLockedByBucketPolicy")
	case operation == "list":
		return m.list(r)
	case operation == "put":
		m.objects[key] = body
		return respond(http.StatusOK, "")
	case operation == "delete" && exists:
		delete(m.objects, key)
		return respond(http.StatusNoContent, "")
	case operation == "delete":
		return refuse(m.deleteMissing, "NoSuchKey")
	case operation != "get" && operation != "head":
		return m.applyToUpload(r, key, body)
	case !exists:
		return refuse(http.StatusNotFound, "NoSuchKey")
	case r.Header.Get("Range") == fmt.Sprintf("bytes=%d-", len(content)):
		return refuse(http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
	}
	return func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(content))
	}
}

func (m *mock) applyToUpload(r *http.Request, key string, body []byte) http.HandlerFunc {
	parts := m.uploads[r.URL.Query().Get("uploadId")]
	switch operation := operationOf(r); {
	case operation == "begin":
		m.uploads[key] = map[int][]byte{}
		return respond(http.StatusOK, "<InitiateMultipartUploadResult><UploadId>"+key+"</UploadId></InitiateMultipartUploadResult>")
	case parts == nil:
		return refuse(http.StatusNotFound, "NoSuchUpload")
	case operation == "part":
		number, _ := strconv.Atoi(r.URL.Query().Get("partNumber"))
		parts[number] = body
		return respond(http.StatusOK, "")
	case operation == "abort":
		delete(m.uploads, key)
		return respond(http.StatusNoContent, "")
	}
	var listed struct{ Part []struct{ PartNumber int } }
	if xml.Unmarshal(body, &listed) != nil || r.Header.Get("Content-Type") != "application/xml" {
		return refuse(http.StatusBadRequest, "MalformedXML")
	}
	var content []byte
	for i, p := range listed.Part {
		part := parts[p.PartNumber]
		if p.PartNumber != i+1 || len(part) == 0 || i+1 < len(listed.Part) && (len(part) < 5<<20 || len(part) != len(parts[1])) {
			return refuse(http.StatusBadRequest, "InvalidPart")
		}
		content = append(content, part...)
	}
	m.objects[key] = content
	delete(m.uploads, key)
	return respond(http.StatusOK, "<CompleteMultipartUploadResult><Bucket>backups</Bucket></CompleteMultipartUploadResult>")
}

// list answers with a page. Its token is the number of names before the next.
func (m *mock) list(r *http.Request) http.HandlerFunc {
	q := r.URL.Query()
	var entries []string
	for _, key := range slices.Sorted(maps.Keys(m.objects)) {
		rest, ok := strings.CutPrefix(key, q.Get("prefix"))
		if folder, _, nested := strings.Cut(rest, "/"); ok && nested && q.Get("delimiter") == "/" {
			entries = append(entries, "<CommonPrefixes><Prefix>"+q.Get("prefix")+folder+"/</Prefix></CommonPrefixes>")
		} else if ok && key > q.Get("start-after") {
			entries = append(entries, fmt.Sprintf("<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, len(m.objects[key])))
		}
	}
	entries = slices.Compact(entries)
	from, _ := strconv.Atoi(cmp.Or(q.Get("continuation-token"), "0"))
	to := min(from+m.pageSize, len(entries))
	if m.emptyPages && m.requests["list"]%2 == 1 {
		to = from
	}
	return respond(http.StatusOK, fmt.Sprintf("<ListBucketResult><IsTruncated>%v</IsTruncated><NextContinuationToken>%d</NextContinuationToken>%s</ListBucketResult>",
		to < len(entries), to, strings.Join(entries[from:to], "")))
}
