package http1_test

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

// both are this package and net/http, without and with TLS: the tests below require the same behaviour of all.
var both = map[string]start{
	"http1": startHTTP1, "net/http": startNetHTTP, "http1 TLS": secured(startHTTP1), shortHandshake: secured(startNetHTTP),
}

// shortHandshake is the server whose WriteTimeout also limits the handshake. It is left out where that time is short.
const shortHandshake = "net/http TLS"

const simple = "GET /simple HTTP/1.1\r\nHost: x\r\n\r\n"

func TestIdleConnectionsAreClosed(t *testing.T) {
	for name, start := range both {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t virtualTest) {
				n := start(t, describe, func(s *http.Server) {
					s.IdleTimeout = 50 * time.Millisecond
					s.ReadHeaderTimeout = s.IdleTimeout
				})
				idle := n.dial(t)
				send(t, idle, bufio.NewReader(idle), "GET", simple)
				conns := []net.Conn{idle}
				if n.client == nil {
					conns = append(conns, n.dial(t))
				}
				for _, conn := range conns {
					if rest, err := io.ReadAll(conn); err != nil || len(rest) != 0 {
						t.Errorf("read %q, %v", rest, err)
					}
				}
			})
		})
	}
}

// TestClientDisconnects shows that the context of a request ends when its client disconnects, and that the write deadline of the
// server or of the handler is set by then.
func TestClientDisconnects(t *testing.T) {
	for name, start := range both {
		if name == shortHandshake {
			continue
		}
		for _, own := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				n := start(t, func(w http.ResponseWriter, r *http.Request) {
					if own {
						if err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Minute)); err != nil {
							t.Error(err)
						}
					}
					<-r.Context().Done()
					describe(w, r)
				}, func(s *http.Server) { s.WriteTimeout = time.Nanosecond })
				if got := transcript(t, n, "", simple); strings.HasPrefix(got, "HTTP/1.1 200 ") != own {
					t.Errorf("with a deadline of its own: %v; answer %q", own, got)
				}
			})
		}
	}
}

// TestStalledReader shows that a write ends at its deadline if the client does not read the response.
func TestStalledReader(t *testing.T) {
	for name, start := range both {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t virtualTest) {
				written := make(chan error, 1)
				n := start(t, func(w http.ResponseWriter, _ *http.Request) {
					w.Header().Set("Content-Length", "1000000")
					w.Header().Set("Content-Type", "a/b")
					_, err := w.Write(make([]byte, 1_000_000))
					written <- err
				}, func(s *http.Server) { s.WriteTimeout = 50 * time.Millisecond })
				if _, err := io.WriteString(n.dial(t), simple); err != nil {
					t.Fatal(err)
				}
				if err := <-written; err == nil {
					t.Error("written")
				}
			})
		})
	}
}

// TestBodyArrivesLater shows that a Server waits for a body that arrives soon, and hands the connection over if the body arrives later.
func TestBodyArrivesLater(t *testing.T) {
	const head = "PUT /simple HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\n"
	called := make(chan bool, 1)
	n := startHTTP1(t, func(w http.ResponseWriter, r *http.Request) {
		called <- servedHere(w)
		describe(w, r)
	}, nil)
	conn := n.dial(t)
	in := bufio.NewReader(conn)
	if _, err := io.WriteString(conn, head); err != nil {
		t.Fatal(err)
	}
	if <-called {
		t.Error("called before the body was there")
	}
	if _, body := send(t, conn, in, "PUT", "body"); !strings.Contains(body, `body "body" <nil>`) {
		t.Errorf("got %s", body)
	}
	send(t, conn, in, "GET", simple)
	if <-called {
		t.Error("the connection was not served by net/http any more")
	}
}

func TestContext(t *testing.T) {
	type key struct{}
	for name, start := range both {
		t.Run(name, func(t *testing.T) {
			var server *http.Server
			n := start(t, func(_ http.ResponseWriter, r *http.Request) {
				ctx := r.Context()
				if ctx.Value(key{}) != "base" || ctx.Value(http.ServerContextKey) != server || ctx.Value(http.LocalAddrContextKey).(net.Addr).Network() != "unix" {
					t.Errorf("context %v", ctx)
				}
			}, func(s *http.Server) {
				server = s
				s.BaseContext = func(net.Listener) context.Context { return context.WithValue(t.Context(), key{}, "base") }
			})
			conn := n.dial(t)
			send(t, conn, bufio.NewReader(conn), "GET", simple)
		})
	}
}

func TestPanicEndsTheConnection(t *testing.T) {
	for name, start := range both {
		t.Run(name, func(t *testing.T) {
			var text bytes.Buffer
			n := start(t, func(w http.ResponseWriter, _ *http.Request) {
				_, _ = io.WriteString(w, "abc")
				panic("reason")
			}, func(s *http.Server) { s.ErrorLog = log.New(&text, "", 0) })
			if got := transcript(t, n, "", simple); got != "" {
				t.Errorf("answer %q", got)
			}
			if err := n.shutdown(t.Context()); err != nil {
				t.Error(err)
			}
			n.conns.Wait() // afterwards the log is complete
			if got := text.String(); !strings.HasPrefix(got, "http: panic serving ") || !strings.Contains(got, ": reason\ngoroutine ") {
				t.Errorf("logged %q", got)
			}
		})
	}
}

func TestShutdown(t *testing.T) {
	for name, start := range both {
		t.Run(name, func(t *testing.T) {
			entered, release := make(chan struct{}), make(chan struct{})
			n := start(t, func(_ http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPut {
					close(entered)
					<-release
				}
			}, nil)
			idle, busy := n.dial(t), n.dial(t)
			send(t, idle, bufio.NewReader(idle), "GET", simple)
			if _, err := io.WriteString(busy, "PUT /simple HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			<-entered
			stopped := make(chan error, 1)
			go func() { stopped <- n.shutdown(context.Background()) }()
			if _, err := idle.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("the idle connection: %v", err)
			}
			close(release)
			if all, err := io.ReadAll(busy); err != nil || !strings.Contains(string(all), "\r\nConnection: close\r\n") {
				t.Errorf("the busy one: %q, %v", all, err)
			}
			if err := <-stopped; err != nil {
				t.Error(err)
			}
			n.conns.Wait()
		})
	}
}

// TestShutdownUnderLoad stops a server while clients connect and send requests of all kinds. It shows that all connections end, that
// no response is incomplete, and that each request gets a response until a response announces the end of its connection.
func TestShutdownUnderLoad(t *testing.T) {
	for range 20 {
		n := startHTTP1(t, describe, nil)
		var clients sync.WaitGroup
		answered := make(chan struct{}, 1)
		for i := range 8 {
			clients.Go(func() {
				for requestUntilClosed(t, n, i) {
					select {
					case answered <- struct{}{}:
					default:
					}
				}
			})
		}
		<-answered
		if err := n.shutdown(t.Context()); err != nil {
			t.Error(err)
		}
		n.conns.Wait()
		clients.Wait()
	}
}

// requestUntilClosed opens a connection and sends simple requests until it is closed. Clients with an odd number also send a request
// that is not simple. It returns false when it cannot connect any more.
func requestUntilClosed(t *testing.T, n *node, who int) bool {
	conn, err := net.Dial("unix", n.addr.String())
	if err != nil {
		return false
	}
	defer conn.Close()
	in := bufio.NewReader(conn)
	var answered time.Time // the last request
	for i := range 10 {
		text := simple
		if i == 9 && who%2 == 1 {
			text = "GET /other HTTP/1.1\r\nHost: x\r\n\r\n"
		}
		if _, err := io.WriteString(conn, text); err != nil {
			return true
		}
		if _, err := in.Peek(1); err != nil {
			// A new connection may still be in the queue of the listener, and one without a request for a long time is closed.
			if i > 0 && time.Since(answered) < 100*time.Millisecond {
				t.Errorf("no answer to request %d: %v", i, err)
			}
			return true
		}
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Errorf("cut: %v", err)
			return true
		}
		if _, err := io.ReadAll(resp.Body); err != nil {
			t.Errorf("cut: %v", err)
		}
		resp.Body.Close()
		if resp.Close {
			return true
		}
		answered = time.Now()
	}
	return true
}

// TestCloseLongestIdle shows that the connection that has been idle for the longest time is closed, no matter which package serves it,
// and that busy connections stay open.
func TestCloseLongestIdle(t *testing.T) {
	inVirtualTime(t, func(t virtualTest) {
		entered, release := make(chan struct{}), make(chan struct{})
		n := startHTTP1(t, func(_ http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				close(entered)
				<-release
			}
		}, nil)
		busy, own, plain := n.dial(t), n.dial(t), n.dial(t)
		if _, err := io.WriteString(busy, "PUT /simple HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		<-entered
		send(t, own, bufio.NewReader(own), "GET", simple)
		if n.closeIdle() {
			t.Error("a connection gave way that had a request just now")
		}
		for _, idle := range []net.Conn{own, plain} {
			if idle == plain {
				send(t, plain, bufio.NewReader(plain), "GET", "GET /other HTTP/1.1\r\nHost: x\r\n\r\n")
			}
			for !n.closeIdle() {
				time.Sleep(10 * time.Millisecond) // connections may be closed after one second
			}
			if _, err := idle.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("the idle connection: %v", err)
			}
		}
		if n.closeIdle() {
			t.Error("a busy connection gave way")
		}
		close(release)
		if _, err := http.ReadResponse(bufio.NewReader(busy), nil); err != nil {
			t.Errorf("the busy connection: %v", err)
		}
	})
}
