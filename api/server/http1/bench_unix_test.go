//go:build unix

package http1_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
)

// BenchmarkRequest sends requests over a loopback socket. It reports the CPU time of both sides including system time. The client
// only makes one write and one read call per request.
//
// On two cores of an AMD EPYC, a GET or PUT takes 9 µs, and 17 to 18 µs with net/http. On a busy machine the gain is about a third. A
// request has 5 to 12 allocations instead of 20 to 27.
func BenchmarkRequest(b *testing.B) {
	value := []byte(strings.Repeat("v", 256))
	length := []string{strconv.Itoa(len(value))}
	handler := func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h["Content-Type"], h["Content-Length"], h["Etag"] = []string{"application/octet-stream"}, length, []string{`"1"`}
		if r.Method != http.MethodGet {
			_, _ = r.Body.Read(make([]byte, 512))
		}
		_, _ = w.Write(value)
	}
	const fields = " HTTP/1.1\r\nHost: 127.0.0.1:8080\r\nUser-Agent: Go-http-client/1.1\r\nAccept-Encoding: gzip\r\n"
	texts := map[string][][]byte{
		"GET": {[]byte("GET /simple/key-0000001234567" + fields + "\r\n")},
		"PUT": {[]byte("PUT /simple/key-0000001234567" + fields + "Content-Length: 256\r\n\r\n" + string(value))},
	}
	for i := range 9 { // more headers than the cache holds
		text := "POST /simple" + fields + "Content-Type: application/json\r\nContent-Length: " + strconv.Itoa(256-i) + "\r\n\r\n" + string(value[i:])
		texts["POST"] = append(texts["POST"], []byte(text))
	}
	for name, start := range map[string]start{
		"http1": startHTTP1, "nethttp": startNetHTTP, "http1-tls": secured(startHTTP1), "nethttp-tls": secured(startNetHTTP),
	} {
		for method, texts := range texts {
			b.Run(method+"/"+name, func(b *testing.B) { benchmark(b, start(b, handler, nil), texts) })
		}
	}
}

func benchmark(b *testing.B, n *node, texts [][]byte) {
	conn := n.dial(b)
	answer := make([]byte, 4096)
	b.ReportAllocs()
	before := process.OwnCPU()
	for i := 0; b.Loop(); i++ {
		if _, err := conn.Write(texts[i%len(texts)]); err != nil {
			b.Fatal(err)
		}
		if n, err := conn.Read(answer); err != nil || n < 256 {
			b.Fatal(n, err)
		}
	}
	b.ReportMetric(float64(process.OwnCPU()-before)/float64(b.N), "cpu-ns/op")
}
