package client_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// rawServer sends the bytes that answer returns for each request, a 200 with clusterLine. It closes the connection if they are empty. The
// arguments of answer are the number of the connection and of the request on it, counted from 0.
func rawServer(t *testing.T, answer func(conn, req int) string) (addr string) {
	t.Helper()
	ln := testnet.Listen(t)
	ended := make(chan struct{})
	conns := make(chan net.Conn, 64)
	go func() {
		defer close(ended)
		defer close(conns)
		for i := 0; ; i++ {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			conns <- conn
			go serveRaw(conn, func(req int) string { return answer(i, req) })
		}
	}()
	t.Cleanup(func() {
		_ = ln.Close()
		<-ended
		for conn := range conns {
			_ = conn.Close()
		}
	})
	return ln.Addr().String()
}

func serveRaw(conn net.Conn, answer func(req int) string) {
	defer func() { _ = conn.Close() }()
	br := bufio.NewReader(conn)
	for i := 0; ; i++ {
		req, err := http.ReadRequest(br)
		if err != nil {
			return
		}
		_, _ = io.Copy(io.Discard, req.Body)
		text := strings.Replace(answer(i), "200 OK\r\n", "200 OK\r\n"+clusterLine, 1)
		if _, err := io.WriteString(conn, text); err != nil || text == "" {
			return
		}
	}
}

const clusterLine = api.HeaderCluster + ": c0ffee\r\n"

const okAnswer = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nETag: \"17\"\r\n\r\nhello"

// TestAnswersOfEveryKind shows that responses that the simple parser does not support are parsed by net/http, and that
// malformed ones are errors.
func TestAnswersOfEveryKind(t *testing.T) {
	const etag = "ETag: \"17\"\r\n"
	for _, test := range []struct {
		name, answer string
		want         string // value; "" if the answer is to be refused
	}{
		{"plain", okAnswer, "hello"},
		{"chunked", "HTTP/1.1 200 OK\r\n" + etag + "Transfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n", "hello"},
		{"interim", "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" + okAnswer, "hello"},
		{"HTTP/1.0 to the end", "HTTP/1.0 200 OK\r\n" + etag + "Content-Length: 5\r\n\r\nhello", "hello"},
		{"large head", "HTTP/1.1 200 OK\r\n" + etag + "X: " + strings.Repeat("x", 8000) + "\r\nContent-Length: 5\r\n\r\nhello", "hello"},
		{"endless head", "HTTP/1.1 200 OK\r\n" + strings.Repeat("X: y\r\n", 20_000) + "\r\n", ""},
		{"no version", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", ""},
		{"odd version", "HTTP/1.1 200 OK\r\nETag: \"x\"\r\nContent-Length: 5\r\n\r\nhello", ""},
		{"huge body", "HTTP/1.1 200 OK\r\n" + etag + "Content-Length: 99999999999\r\n\r\nhello", ""},
		{"no HTTP", "SSH-2.0-OpenSSH_9.6\r\n\r\n", ""},
		{"endless interim", strings.Repeat("HTTP/1.1 100 Continue\r\n\r\n", 9), ""},
		{"redirect", "HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1:1/\r\nContent-Length: 0\r\n\r\n", ""},
		{"nothing", "", ""},
	} {
		testnet.Run(t, test.name, func(t *testing.T) {
			addr := rawServer(t, func(int, int) string { return test.answer })
			c := newClient(t, client.Config{Nodes: []string{addr}, Direct: true, MaxAttempts: 1, ReadTimeout: time.Second})
			for range 2 { // the second time perhaps on the same connection
				item, err := c.Get(t.Context(), "k")
				if test.want == "" {
					if err == nil {
						t.Fatalf("accepted: %+v", item)
					}
				} else if err != nil || string(item.Value) != test.want || item.Version != 17 {
					t.Fatalf("get: %+v, %v", item, err)
				}
			}
		})
	}
}

// TestAbandonedIdleConnection shows that a write is repeated if the node has closed the idle connection.
func TestAbandonedIdleConnection(t *testing.T) {
	testnet.Real(t)
	closed := make(chan struct{})
	addr := rawServerClosing(t, closed)
	c := newClient(t, outlastPauses(client.Config{Nodes: []string{addr}, Direct: true}))
	for range 3 {
		if _, err := c.Put(t.Context(), "k", []byte("v")); err != nil {
			t.Fatal(err)
		}
		<-closed // the node has hung up, after its answer
	}
}

// rawServerClosing responds to one request for a key on each connection, and then closes it without announcing that. It reports
// each close.
func rawServerClosing(t *testing.T, closed chan<- struct{}) (addr string) {
	ln := testnet.Listen(t)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			br := bufio.NewReader(conn)
			for req, err := http.ReadRequest(br); err == nil; req, err = http.ReadRequest(br) {
				_, _ = io.Copy(io.Discard, req.Body)
				_, _ = io.WriteString(conn, strings.Replace(okAnswer, "\r\n", "\r\n"+clusterLine, 1))
				if req.URL.Path != api.PathHealth {
					break
				}
			}
			_ = conn.(*net.TCPConn).SetLinger(10) //nolint:forcetypeassert // on Linux, Close then waits until the end has arrived
			_ = conn.Close()
			closed <- struct{}{}
		}
	}()
	t.Cleanup(func() {
		_ = ln.Close()
		<-ended
	})
	return ln.Addr().String()
}

// TestConnectionsAreReused shows that consecutive requests use the same connection, unless a response is followed by additional
// bytes.
func TestConnectionsAreReused(t *testing.T) {
	for name, answer := range map[string]string{
		"plain":   okAnswer,
		"chunked": "HTTP/1.1 200 OK\r\nETag: \"17\"\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
	} {
		testnet.Run(t, name, func(t *testing.T) {
			used := make(chan int, 10) // the connection of each request
			addr := rawServer(t, func(conn, req int) string {
				used <- conn
				if conn == 0 && req == 4 {
					return answer + "HTTP/1.1 200 OK\r\nContent-Length: 4\r\nETag: \"1\"\r\n\r\nevil"
				}
				return answer
			})
			c := newClient(t, client.Config{Nodes: []string{addr}, Direct: true})
			for i := range 10 {
				item, err := c.Get(t.Context(), "k")
				if err != nil || string(item.Value) != "hello" {
					t.Fatalf("get %d: %q, %v", i, item.Value, err)
				}
				if conn, want := <-used, i/5; conn != want {
					t.Errorf("request %d on connection %d, want %d", i, conn, want)
				}
			}
		})
	}
}

// TestEarlyAnswer shows that the client reads an error response although the node did not read the whole body.
func TestEarlyAnswer(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs(), Direct: true})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := c.Put(ctx, "k", make([]byte, 3<<20))
		if !errors.Is(err, api.ErrTooLarge) || errors.Is(err, client.ErrUnknownOutcome) {
			t.Errorf("put of too large a value: %v", err)
		}
	})
}
