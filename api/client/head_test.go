package client

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
)

const plainAnswer = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nETag: \"17\"\r\nContent-Type: text/plain\r\n" +
	"Ringkv-Partition: 3\r\nRingkv-Ttl-Ms: 900\r\nDate: Mon, 01 Jan 2024 00:00:00 GMT\r\n\r\nhello"

func TestParseHead(t *testing.T) {
	h, ok := parseHead([]byte(plainAnswer))
	want := response{status: 200, etag: `"17"`, contentType: "text/plain", partition: "3", ttlMs: "900"}
	if !ok || h.length != 5 || h.closes || h.bytes != len(plainAnswer)-5 {
		t.Fatalf("parseHead = %+v, %v", h, ok)
	}
	if got := h.resp; got.status != want.status || got.etag != want.etag || got.contentType != want.contentType ||
		got.partition != want.partition || got.ttlMs != want.ttlMs || got.retryAfter != "" {
		t.Errorf("response is %+v, want %+v", got, want)
	}
}

func TestParseHeadLeavesTheUnusualToNetHTTP(t *testing.T) {
	for name, answer := range map[string]string{
		"cut":                 plainAnswer[:40],
		"old protocol":        strings.Replace(plainAnswer, "HTTP/1.1", "HTTP/1.0", 1),
		"interim":             "HTTP/1.1 100 Continue\r\n\r\n",
		"chunked":             "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
		"chunked and length":  "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n",
		"no length":           "HTTP/1.1 200 OK\r\n\r\nhello",
		"two lengths":         "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\nhello",
		"signed length":       "HTTP/1.1 200 OK\r\nContent-Length: +5\r\n\r\nhello",
		"two etags":           "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nETag: \"1\"\r\netag: \"2\"\r\n\r\n",
		"folded line":         "HTTP/1.1 200 OK\r\nETag: \"1\"\r\n \"2\"\r\nContent-Length: 0\r\n\r\n",
		"blank before colon":  "HTTP/1.1 200 OK\r\nETag : \"1\"\r\nContent-Length: 0\r\n\r\n",
		"bare line feeds":     "HTTP/1.1 200 OK\nContent-Length: 0\n\n",
		"unknown connection":  "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: keep-alive\r\n\r\n",
		"control character":   "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nETag: \x01\r\n\r\n",
		"switching protocols": "HTTP/1.1 101 Go\r\nContent-Length: 0\r\n\r\n",
	} {
		if h, ok := parseHead([]byte(answer)); ok {
			t.Errorf("%s: accepted as %+v", name, h)
		}
	}
}

// FuzzParseHead shows that net/http parses every head that parseHead accepts in the same way.
func FuzzParseHead(f *testing.F) {
	f.Add([]byte(plainAnswer))
	f.Add([]byte("HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n"))
	f.Add([]byte("HTTP/1.1 304 Not Modified\r\nETag: \"1\"\r\nContent-Length: 7\r\n\r\n"))
	f.Add([]byte("HTTP/1.1 503 Busy\r\nRetry-After: 1\r\nContent-Length: 2\r\ncontent-type: a\r\n\r\n{}"))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, ok := parseHead(b)
		if !ok {
			return
		}
		br := bufio.NewReaderSize(bytes.NewReader(b), max(16, len(b)))
		hresp, err := http.ReadResponse(br, &http.Request{Method: http.MethodGet})
		if err != nil {
			t.Fatalf("accepted what net/http refuses: %v", err)
		}
		if got := len(b) - br.Buffered(); got != h.bytes {
			t.Errorf("head of %d bytes, net/http says %d", h.bytes, got)
		}
		if want := responseFrom(hresp); !reflect.DeepEqual(&h.resp, want) {
			t.Errorf("understood %+v, net/http %+v", h.resp, want)
		}
		if hresp.Close != h.closes || hresp.Body != http.NoBody && hresp.ContentLength != int64(h.length) {
			t.Errorf("close %v length %d, net/http %v %d", h.closes, h.length, hresp.Close, hresp.ContentLength)
		}
		if hresp.Body == http.NoBody && h.length != 0 {
			t.Errorf("a body of %d bytes where net/http knows of none", h.length)
		}
	})
}

// scripted is a connection that delivers a response in pieces, and records the request.
type scripted struct {
	net.Conn
	response []byte
	piece    int
	request  bytes.Buffer
}

func (s *scripted) Write(b []byte) (int, error) { return s.request.Write(b) }

func (s *scripted) Read(b []byte) (int, error) {
	if len(s.response) == 0 {
		return 0, io.EOF
	}
	n := copy(b[:min(len(b), s.piece)], s.response)
	s.response = s.response[n:]
	return n, nil
}

func scriptedConn(response []byte, piece int) (*leanConn, *scripted) {
	s := &scripted{response: response, piece: piece}
	c := &leanConn{Conn: s, limited: io.LimitedReader{R: s}}
	c.br = bufio.NewReader(&c.limited)
	return c, s
}

// FuzzLeanResponse shows that the lean transport reads from any bytes, in pieces of any size, the response that net/http reads, or fails
// if that does. It reuses no connection that net/http would close.
func FuzzLeanResponse(f *testing.F) {
	lines := []string{
		"Content-Length: 5", "Content-Length: 5", "content-length:  3 ", "Content-Length: 9", "Transfer-Encoding: chunked", "Connection: close",
		"Connection: keep-alive", `ETag: "7"`, "etag:", "Content-Encoding: gzip", "Content-Type: application/octet-stream", " folded",
		api.HeaderCluster + ": c", api.HeaderExisted + ": false", api.HeaderIdempotencyReplayed + ":\ttrue", "Retry-After: 1", "X y: z",
	}
	starts := []string{"HTTP/1.1 200 OK", "HTTP/1.1 204 No", "HTTP/1.1 304 ", "HTTP/1.0 200 OK", "HTTP/1.1 100 Go\r\n\r\nHTTP/1.1 503 Busy"}
	random := rand.New(rand.NewPCG(1, 1))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	for range 1000 {
		answer := pick(starts...)
		for range random.IntN(5) {
			answer += "\r\n" + pick(lines...)
		}
		f.Add([]byte(answer+"\r\n\r\n"+pick("", "hello", "2\r\nhe\r\n0\r\n\r\n")), uint8(random.IntN(256)))
	}
	f.Fuzz(func(t *testing.T, answer []byte, piece uint8) {
		if len(answer) >= maxHeaderBytes || bytes.Count(answer, []byte("HTTP/")) > maxInterim {
			t.Skip("beyond the limits of the lean transport")
		}
		c, _ := scriptedConn(answer, 1+int(piece))
		got, reusable, err := c.read(&request{method: http.MethodGet})
		want, closes, wantErr := readByNetHTTP(answer)
		if (err == nil) != (wantErr == nil) || err == nil && (!reflect.DeepEqual(got, want) || reusable && closes) {
			t.Fatalf("%q\nis %+v, reusable %v, %v\nnet/http: %+v, closes %v, %v", answer, got, reusable, err, want, closes, wantErr)
		}
	})
}

// readByNetHTTP returns the final response in answer.
func readByNetHTTP(answer []byte) (resp *response, closes bool, err error) {
	for br := bufio.NewReader(bytes.NewReader(answer)); ; {
		hresp, err := http.ReadResponse(br, nil)
		switch {
		case err != nil:
			return nil, false, err
		case hresp.StatusCode == http.StatusSwitchingProtocols:
			return nil, false, errMalformed
		case hresp.StatusCode >= http.StatusOK:
			resp = responseFrom(hresp)
			resp.body, err = io.ReadAll(hresp.Body)
			return resp, hresp.Close, err
		}
	}
}

// FuzzLeanRequest shows that a server reads the same request from the lean transport as from net/http.
func FuzzLeanRequest(f *testing.F) {
	f.Add(uint8(0), "a/b", "", "", []byte(nil))
	f.Add(uint8(1), "empty", "text/plain", "rkv-1", []byte(nil))
	f.Add(uint8(1), "../ ?#%\r\n\xff", " \tä; q=\"1\" ", "", []byte("GET / HTTP/1.1\r\n\r\n"))
	f.Add(uint8(2), "large", "a/b", "t", make([]byte, inlineBody+1))
	f.Add(uint8(3), "//", "*", "", []byte(nil))
	f.Fuzz(func(t *testing.T, method uint8, key, value, token string, body []byte) {
		req := &request{
			method: []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete}[method%4],
			target: keyTarget(key), header: http.Header{api.HeaderContentType: {value}}, token: token, body: body,
		}
		if checkHeader(req.header) != nil || checkToken(token) != nil {
			t.Skip("the client refuses it")
		}
		e := newEndpoint("http", "n1:1")
		c, lean := scriptedConn(nil, 1)
		var standard bytes.Buffer
		hreq, err := newHTTPRequest(t.Context(), e, req)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.write(e, req); err != nil || hreq.Write(&standard) != nil {
			t.Fatal("a request was not written", err)
		}
		if got, want := received(t, &lean.request), received(t, &standard); got != want {
			t.Fatalf("the server reads %q\nfrom net/http %q", got, want)
		}
	})
}

// received describes the one request in sent, without the headers that only net/http adds.
func received(t *testing.T, sent io.Reader) string {
	br := bufio.NewReader(sent)
	r, err := http.ReadRequest(br)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(r.Body)
	rest, _ := io.ReadAll(br)
	for _, name := range []string{"User-Agent", "Accept-Encoding", "Content-Length"} {
		r.Header.Del(name)
	}
	return fmt.Sprint(r.Method, r.RequestURI, r.Host, r.Header, string(body), err, string(rest))
}
