package http1_test

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/server/http1"
)

// node is a running server that counts its connections.
type node struct {
	addr      net.Addr
	conns     sync.WaitGroup
	shutdown  func(context.Context) error
	closeIdle func() bool // CloseLongestIdle of a Server
	client    *tls.Config // nil: no TLS
}

// newNode returns a server with time limits, and a node for it.
func newNode(t testing.TB, handler http.HandlerFunc, change func(*http.Server)) (*http.Server, *node) {
	n := &node{}
	s := &http.Server{
		Handler: handler, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 30 * time.Second, WriteTimeout: time.Minute,
		MaxHeaderBytes: 1 << 10, IdleTimeout: time.Minute, ErrorLog: log.New(t.Output(), "", 0),
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				n.conns.Add(1)
			case http.StateClosed, http.StateHijacked:
				n.conns.Done()
			}
		},
	}
	if change != nil {
		change(s)
	}
	return s, n
}

// startHTTP1 serves handler with a Server for which all paths under /simple are simple.
func startHTTP1(t testing.TB, handler http.HandlerFunc, change func(*http.Server)) *node {
	s, n := newNode(t, handler, change)
	f := http1.New(s, func(_, target string) bool { return strings.HasPrefix(target, "/simple") })
	n.shutdown = f.Shutdown
	n.closeIdle = func() bool { return f.CloseLongestIdle(func(net.Conn) bool { return true }) }
	n.serve(t, s.TLSConfig, f.Serve, f.Close)
	return n
}

// start starts a server with this handler, after change has changed its settings.
type start func(t testing.TB, handler http.HandlerFunc, change func(*http.Server)) *node

// secured returns plain with TLS.
func secured(plain start) start {
	return func(t testing.TB, handler http.HandlerFunc, change func(*http.Server)) *node {
		return plain(t, handler, func(s *http.Server) {
			if change != nil {
				change(s)
			}
			s.TLSConfig = serverTLS()
		})
	}
}

// serverTLS returns the configuration of a server with a new certificate.
var serverTLS = sync.OnceValue(func() *tls.Config {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"test"}, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		panic(err)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12, DynamicRecordSizingDisabled: true, NextProtos: []string{"http/1.1"},
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}},
	}
})

// startNetHTTP serves handler with net/http only.
func startNetHTTP(t testing.TB, handler http.HandlerFunc, change func(*http.Server)) *node {
	s, n := newNode(t, handler, change)
	n.shutdown = s.Shutdown
	n.serve(t, s.TLSConfig, s.Serve, s.Close)
	return n
}

// listen listens on a unix socket, because after thousands of TCP connections the machine would have no free ports for a minute.
// Benchmarks open few connections and use TCP.
func listen(t testing.TB) net.Listener {
	if v, ok := t.(virtualTest); ok {
		return v.listen()
	}
	network, addr := "tcp", "127.0.0.1:0"
	if _, ok := t.(*testing.B); !ok {
		dir, err := os.MkdirTemp("", "") //nolint:usetesting // its names are too long for a socket
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { os.RemoveAll(dir) })
		network, addr = "unix", filepath.Join(dir, "s")
	}
	l, err := net.Listen(network, addr)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func (n *node) serve(t testing.TB, secured *tls.Config, serve func(net.Listener) error, closeAll func() error) {
	l := listen(t)
	n.addr = l.Addr()
	if secured != nil {
		l = tls.NewListener(l, secured.Clone()) // serve changes its configuration for HTTP/2
		n.client = &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true}
	}
	served := make(chan error, 1)
	go func() { served <- serve(l) }()
	t.Cleanup(func() {
		if err := closeAll(); err != nil && !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			t.Errorf("Serve: %v", err)
		}
		n.conns.Wait()
	})
}

func (n *node) dial(t testing.TB) net.Conn {
	t.Helper()
	conn, err := n.dialPlain(t)
	if err != nil {
		t.Fatal(err)
	}
	if n.client != nil {
		conn = tls.Client(conn, n.client)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// send sends text, and reads the response to a request with this method.
func send(t testing.TB, conn net.Conn, in *bufio.Reader, method, text string) (*http.Response, string) {
	t.Helper()
	if _, err := io.WriteString(conn, text); err != nil {
		t.Fatal(err)
	}
	resp, err := http.ReadResponse(in, &http.Request{Method: method})
	if err != nil {
		t.Fatalf("answer to %.200q: %v", text, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("body of the answer to %.200q: %v", text, err)
	}
	return resp, string(body)
}

// transcript sends a first request and then text, and returns all that n sends until it closes the connection.
func transcript(t testing.TB, n *node, first, text string) string {
	t.Helper()
	conn := n.dial(t)
	defer conn.Close()
	in := bufio.NewReader(conn)
	if first != "" {
		method, _, _ := strings.Cut(first, " ")
		send(t, conn, in, method, first)
	}
	return restOf(conn, in, text)
}

// restOf sends text, and returns all that the server sends until it closes the connection.
func restOf(conn net.Conn, in io.Reader, text string) string {
	// If a server closes the connection before it has read everything, the connection may be reset. This is not an error here.
	_, _ = io.WriteString(conn, text)
	_ = conn.(interface{ CloseWrite() error }).CloseWrite()
	all, _ := io.ReadAll(in)
	return dates.ReplaceAllString(string(all), "\r\nDate: now\r\n")
}

var dates = regexp.MustCompile(`\r\nDate: \w{3}, \d\d \w{3} \d{4} \d\d:\d\d:\d\d GMT\r\n`)

// servedHere reports whether a Server serves the request, not net/http.
func servedHere(w http.ResponseWriter) bool {
	return reflect.TypeOf(w).String() == "*http1.responseWriter"
}

// describe responds with all that the handler can see of a request.
func describe(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	text := fmt.Sprintf("%s %q %s %d.%d host %q length %d close %v TLS %v coding %q\nurl %#v\nheader %q\nbody %q %v\n", r.Method, r.RequestURI, r.Proto,
		r.ProtoMajor, r.ProtoMinor, r.Host, r.ContentLength, r.Close, r.TLS != nil, r.TransferEncoding, *r.URL, r.Header, body, err)
	w.Header().Set("Content-Length", fmt.Sprint(len(text)))
	w.Header()["X-Not-Canonical"] = []string{"a", " b\r\nc "}
	if r.URL.RawQuery != "untyped" {
		w.Header().Set("Content-Type", "text/x")
	}
	_, _ = io.WriteString(w, text)
}
