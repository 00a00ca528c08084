package http1_test

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// requests are texts that clients may send, and whether they are simple.
var requests = []struct {
	name, text string
	simple     bool
}{
	{"get", "GET /simple/a%2Fb//../c?x=%20 HTTP/1.1\r\nHost: a.example:80\r\n\r\n", true},
	{"get like curl", "GET /simple/ HTTP/1.1\r\nHost: [::1]:80\r\nUser-Agent: curl/8\r\nAccept: */*\r\n\r\n", true},
	{"small letters", "GET /simple HTTP/1.1\r\nhost: x\r\nif-none-match: \"1\"\r\nx-own: 1\r\n\r\n", true},
	{"raw bytes", "GET /simple/\xff\xfe\"<>#a HTTP/1.1\r\nHost: x\r\nX: \xff\r\n\r\n", true},
	{"head", "HEAD /simple HTTP/1.1\r\nHost: x\r\n\r\n", true},
	{"put", "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\n\x00\r\n", true},
	{"put nothing", "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n", true},
	{"get with a body", "GET /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx", true},
	{"post", "POST /simple HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}", true},
	{"delete", "DELETE /simple HTTP/1.1\r\nHost: x\r\n\r\n", true},
	{"values with blanks", "GET /simple HTTP/1.1\r\nHost: x\r\nA:  b c \t\r\nB:\r\nC:d\r\n\r\n", true},
	{"repeated field", "GET /simple HTTP/1.1\r\nHost: x\r\nIf-Match: \"1\"\r\nX: y\r\nIf-Match: \"2\"\r\n\r\n", true},
	{"keep alive", "GET /simple HTTP/1.1\r\nHost: x\r\nConnection: Keep-Alive\r\n\r\n", true},
	{"untyped answer", "GET /simple?untyped HTTP/1.1\r\nHost: x\r\n\r\n", true},

	{"another route", "GET /other HTTP/1.1\r\nHost: x\r\n\r\n", false},
	{"two at once", "GET /simple/1 HTTP/1.1\r\nHost: x\r\n\r\nGET /simple/2 HTTP/1.1\r\nHost: x\r\n\r\n", false},
	{"close", "GET /simple HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", false},
	{"HTTP/1.0", "GET /simple HTTP/1.0\r\nHost: x\r\n\r\n", false},
	{"absolute form", "GET http://y/simple HTTP/1.1\r\nHost: x\r\n\r\n", false},
	{"another method", "OPTIONS /simple HTTP/1.1\r\nHost: x\r\n\r\n", false},
	{"pragma", "GET /simple HTTP/1.1\r\nHost: x\r\nPragma: no-cache\r\n\r\n", false},
	{"stream", "GET /simple HTTP/1.1\r\nHost: x\r\nAccept: text/html\r\nAccept: application/X-NDJSON\r\n\r\n", false},
	{"expect", "PUT /simple HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\nx", false},
	{"upgrade", "GET /simple HTTP/1.1\r\nHost: x\r\nUpgrade: h2c\r\n\r\n", false},
	{"chunks", "PUT /simple HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n", false},
	{"large body", "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 9000\r\n\r\n" + strings.Repeat("x", 9000), false},
	{"half a body", "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\nhalf", false},
	{"half a head", "PUT /simple HTTP/1.1\r\nHost: x\r\nCon", false},
	{"large head", "GET /simple HTTP/1.1\r\nHost: x\r\nX: " + strings.Repeat("x", 4<<10) + "\r\n\r\n", false},
	{"head over the limit", "GET /simple HTTP/1.1\r\nHost: x\r\nX: " + strings.Repeat("x", 10<<10) + "\r\n\r\n", false},
	{"many fields", "GET /simple HTTP/1.1\r\nHost: x\r\n" + strings.Repeat("a:\r\n", 32) + "\r\n", false},

	// Requests that two servers in a row could interpret differently.
	{"two lengths", "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nxy", false},
	{"one length twice", "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\nx", false},
	{"lengths in a list", "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 1, 1\r\n\r\nx", false},
	{"length with a sign", "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length: +1\r\n\r\nx", false},
	{"length with a zero in front", "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 01\r\n\r\nx", false},
	{"length and chunks", "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nGET /simple HTTP/1.1\r\nHost: x\r\n\r\n", false},
	{"unknown coding", "PUT /simple HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: xchunked\r\nContent-Length: 1\r\n\r\nx", false},
	{"NUL in a name", "GET /simple HTTP/1.1\r\nHost: x\r\nA\x00b: c\r\n\r\n", false},
	{"NUL in a value", "GET /simple HTTP/1.1\r\nHost: x\r\nA: b\x00c\r\n\r\n", false},
	{"space before a colon", "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length : 1\r\n\r\nx", false},
	{"space before a name", "PUT /simple HTTP/1.1\r\nHost: x\r\n Content-Length: 1\r\n\r\nx", false},
	{"folded line", "GET /simple HTTP/1.1\r\nHost: x\r\nA: b\r\n c: d\r\n\r\n", false},
	{"lone LF", "GET /simple HTTP/1.1\nHost: x\n\n", false},
	{"lone LF between fields", "GET /simple HTTP/1.1\r\nHost: x\nContent-Length: 1\r\n\r\nx", false},
	{"lone LF in front of the body", "GET /simple HTTP/1.1\r\nHost: x\n\nGET /simple/2 HTTP/1.1\r\nHost: x\r\n\r\n", false},
	{"lone CR", "GET /simple HTTP/1.1\r\nHost: x\rA: b\r\n\r\n", false},
	{"no colon", "GET /simple HTTP/1.1\r\nHost: x\r\nfield\r\n\r\n", false},
	{"no name", "GET /simple HTTP/1.1\r\nHost: x\r\n: x\r\n\r\n", false},
	{"no host", "GET /simple HTTP/1.1\r\nA: b\r\n\r\n", false},
	{"no header", "GET /simple HTTP/1.1\r\n\r\n", false},
	{"two hosts", "GET /simple HTTP/1.1\r\nHost: x\r\nHost: y\r\n\r\n", false},
	{"empty host", "GET /simple HTTP/1.1\r\nHost:\r\n\r\n", false},
	{"strange host", "GET /simple HTTP/1.1\r\nHost: x/y\r\n\r\n", false},
	{"broken escape", "GET /simple/%zz HTTP/1.1\r\nHost: x\r\n\r\n", false},
	{"two blanks", "GET  /simple HTTP/1.1\r\nHost: x\r\n\r\n", false},
	{"blank in the target", "GET /simple /x HTTP/1.1\r\nHost: x\r\n\r\n", false},
	{"tab in the target", "GET /simple\t/x HTTP/1.1\r\nHost: x\r\n\r\n", false},
	{"empty line in front", "\r\nGET /simple HTTP/1.1\r\nHost: x\r\n\r\n", false},
	{"one byte", "0", false},
	{"not HTTP", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", false},
}

// TestSameAsNetHTTP shows that handlers see the same requests and clients get the same responses as with net/http.
func TestSameAsNetHTTP(t *testing.T) {
	testSameAsNetHTTP(t, startHTTP1, startNetHTTP)
}

func TestSameAsNetHTTPWithTLS(t *testing.T) {
	testSameAsNetHTTP(t, secured(startHTTP1), secured(startNetHTTP))
}

func testSameAsNetHTTP(t *testing.T, startOwn, startPlain start) {
	var here atomic.Int32
	own := startOwn(t, func(w http.ResponseWriter, r *http.Request) {
		if servedHere(w) {
			here.Add(1)
		}
		describe(w, r)
	}, nil)
	plain := startPlain(t, describe, nil)
	for _, first := range []string{"", "GET /simple/first HTTP/1.1\r\nHost: x\r\n\r\n", "POST /simple/first HTTP/1.1\r\nHost: x\r\n\r\n"} {
		for _, c := range requests {
			t.Run(c.name, func(t *testing.T) {
				here.Store(0)
				got, want := transcript(t, own, first, c.text), transcript(t, plain, first, c.text)
				if got != want {
					t.Errorf("after %.4q: %.200q is answered with\n%s\nwhere net/http says\n%s", first, c.text, got, want)
				}
				served := here.Load()
				if first != "" {
					served--
				}
				if simple := c.simple || first != "" && first[0] == 'P' && c.name == "empty line in front"; (served == 1) != simple {
					t.Errorf("served %d times by this package", served)
				}
			})
		}
	}
}

// TestRequestsAreIndependent sends all simple requests repeatedly on one connection, and shows that cached data of one does not appear
// in another.
func TestRequestsAreIndependent(t *testing.T) {
	for _, startOwn := range []start{startHTTP1, secured(startHTTP1)} {
		testIndependence(t, startOwn)
	}
}

func testIndependence(t *testing.T, startOwn start) {
	own, plain := startOwn(t, describe, nil).dial(t), startNetHTTP(t, describe, nil).dial(t)
	ownIn, plainIn := bufio.NewReader(own), bufio.NewReader(plain)
	for range 3 {
		for i, c := range requests {
			for _, again := range requests[max(0, i-2) : i+1] {
				if !c.simple || !again.simple {
					continue
				}
				method, _, _ := strings.Cut(again.text, " ")
				_, got := send(t, own, ownIn, method, again.text)
				_, want := send(t, plain, plainIn, method, again.text)
				if got = strings.Replace(got, " TLS true ", " TLS false ", 1); got != want {
					t.Errorf("%s: got\n%s\nwhere net/http says\n%s", again.name, got, want)
				}
			}
		}
	}
}

// answers are handlers for which the responses must be the same as with net/http.
var answers = map[string]http.HandlerFunc{
	"nothing":   func(http.ResponseWriter, *http.Request) {},
	"no header": func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>") },
	"in parts": func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<ht")
		_, _ = io.WriteString(w, "ml>")
	},
	"status":         func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(404) },
	"strange status": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(599); w.WriteHeader(200) },
	"late header": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("A", "b")
		w.WriteHeader(200)
		w.Header().Set("A", "c")
	},
	"no content": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "3")
		w.Header().Set("Content-Type", "a/b")
		w.WriteHeader(204)
		if _, err := io.WriteString(w, "abc"); err != http.ErrBodyNotAllowed {
			panic(err)
		}
	},
	"not modified": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "3")
		w.Header().Set("Content-Type", "a/b")
		w.Header().Set("Etag", `"1"`)
		w.WriteHeader(304)
	},
	"declared": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "3")
		_, _ = io.WriteString(w, "abc")
	},
	"too short": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "4")
		_, _ = io.WriteString(w, "abc")
	},
	"too long": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "3")
		_, _ = io.WriteString(w, "abc")
		if _, err := io.WriteString(w, "d"); err != http.ErrContentLength {
			panic(err)
		}
	},
	"large": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100000")
		w.Header().Set("Content-Type", "a/b")
		_, _ = io.WriteString(w, strings.Repeat("a", 10))
		_, _ = io.WriteString(w, strings.Repeat("b", 99900))
		_, _ = io.WriteString(w, strings.Repeat("c", 90))
	},
	"no type, no date": func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Content-Type"], w.Header()["Date"] = nil, nil
		_, _ = io.WriteString(w, "abc")
	},
	"coded": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		w.Header().Set("Date", "today")
		_, _ = io.WriteString(w, "abc")
	},
	"close": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		w.Header().Set("Z", "z")
	},
	"broken header": func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["a b"] = []string{"c"}
		w.Header()["A"] = []string{"\nc"}
	},
	"abort": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	"abort after all": func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "abc")
		panic(http.ErrAbortHandler)
	},
	"closed body": func(w http.ResponseWriter, r *http.Request) {
		r.Body.Close()
		_, err := r.Body.Read(make([]byte, 1))
		_, _ = io.WriteString(w, err.Error())
	},
}

func TestSameResponses(t *testing.T) {
	for name, handler := range answers {
		t.Run(name, func(t *testing.T) { testSameResponses(t, handler, startHTTP1, startNetHTTP) })
		t.Run(name+" TLS", func(t *testing.T) { testSameResponses(t, handler, secured(startHTTP1), secured(startNetHTTP)) })
	}
}

func testSameResponses(t *testing.T, handler http.HandlerFunc, startOwn, startPlain start) {
	own := startOwn(t, func(w http.ResponseWriter, r *http.Request) {
		if !servedHere(w) {
			t.Error("not served by this package")
		}
		handler(w, r)
	}, nil)
	plain := startPlain(t, handler, nil)
	for _, method := range []string{"GET", "HEAD", "PUT"} {
		text := method + " /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}"
		got, want := transcript(t, own, "", text), transcript(t, plain, "", text)
		if got != want {
			t.Errorf("%s is answered with\n%.300q\nwhere net/http says\n%.300q", method, got, want)
		}
	}
}

// FuzzSameAsNetHTTP sends any text after a simple request, and compares the responses with those of net/http.
func FuzzSameAsNetHTTP(f *testing.F) {
	for _, c := range requests {
		f.Add([]byte(c.text))
	}
	f.Add([]byte("GET /simple HTTP/1.1\r\nHost: x\r\nX: " + strings.Repeat("x", 6<<10) + "\r\n\r\n"))
	// net/http allows a header up to 4 KiB more if it has served an earlier request itself. So no text may come near the limit.
	noLimit := func(s *http.Server) { s.MaxHeaderBytes = 1 << 30 }
	pairs := [][2]*node{
		{startHTTP1(f, describe, noLimit), startNetHTTP(f, describe, noLimit)},
		{secured(startHTTP1)(f, describe, noLimit), secured(startNetHTTP)(f, describe, noLimit)},
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, first := range []string{"", "POST /simple/first HTTP/1.1\r\nHost: x\r\n\r\n"} {
			for _, pair := range pairs {
				got, want := transcript(t, pair[0], first, string(text)), transcript(t, pair[1], first, string(text))
				if got != want {
					t.Errorf("after %.4q: %q is answered with\n%s\nwhere net/http says\n%s", first, text, got, want)
				}
			}
		}
	})
}
