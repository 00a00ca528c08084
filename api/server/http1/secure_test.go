package http1_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

// TestHandshakeNeverEnds shows that a client that begins a handshake and stops is disconnected.
func TestHandshakeNeverEnds(t *testing.T) {
	for name, start := range map[string]start{"http1": secured(startHTTP1), "net/http": secured(startNetHTTP)} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t virtualTest) {
				n := start(t, describe, func(s *http.Server) { s.ReadHeaderTimeout = 50 * time.Millisecond })
				for _, begin := range []string{"", "\x16\x03\x01\x02\x00\x01\x00"} {
					conn, err := n.dialPlain(t)
					if err != nil {
						t.Fatal(err)
					}
					defer conn.Close()
					if _, err := io.WriteString(conn, begin); err != nil {
						t.Fatal(err)
					}
					if rest, err := io.ReadAll(conn); err != nil || len(rest) != 0 {
						t.Errorf("after %q: read %q, %v", begin, rest, err)
					}
				}
			})
		})
	}
}

// TestPlainRequestToHTTPS shows that clients that forget https:// get a readable answer.
func TestPlainRequestToHTTPS(t *testing.T) {
	for name, start := range map[string]start{"http1": secured(startHTTP1), "net/http": secured(startNetHTTP)} {
		t.Run(name, func(t *testing.T) {
			n := start(t, describe, nil)
			n.client = nil
			if got := transcript(t, n, "", simple); !strings.Contains(got, "Client sent an HTTP request to an HTTPS server") {
				t.Errorf("got %q", got)
			}
		})
	}
}

// TestHTTP2 shows that net/http serves clients that negotiate HTTP/2.
func TestHTTP2(t *testing.T) {
	n := startHTTP1(t, describe, func(s *http.Server) {
		s.TLSConfig = serverTLS().Clone()
		s.TLSConfig.NextProtos = []string{"h2"}
	})
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: n.client, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, n.addr.Network(), n.addr.String())
	}}
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{Transport: transport}).Get("https://test/simple")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || resp.ProtoMajor != 2 || !strings.HasPrefix(string(body), "GET ") {
		t.Errorf("%s, %q, %v", resp.Proto, body, err)
	}
}

// TestRequestDuringRequest shows that a request is not lost that a client sends during a slow one, although the server reads ahead to
// notice when the client disconnects.
func TestRequestDuringRequest(t *testing.T) {
	for name, start := range both {
		t.Run(name, func(t *testing.T) {
			entered, release := make(chan struct{}, 1), make(chan struct{})
			n := start(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPut {
					entered <- struct{}{}
					<-release
				}
				describe(w, r)
			}, nil)
			conn := n.dial(t)
			in := bufio.NewReader(conn)
			if _, err := io.WriteString(conn, "PUT /simple HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			<-entered
			if _, err := io.WriteString(conn, simple); err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(150*time.Millisecond, func() { close(release) }) // longer than two scans
			for _, method := range []string{"PUT", "GET"} {
				resp, err := http.ReadResponse(in, nil)
				if err != nil {
					t.Fatal(err)
				}
				body, err := io.ReadAll(resp.Body)
				resp.Body.Close()
				if err != nil || !strings.HasPrefix(string(body), method+" ") {
					t.Errorf("%s is answered with %q, %v", method, body, err)
				}
			}
		})
	}
}

// TestSlowRequestKeepsConnection shows that net/http does not take over a connection because a request was slow.
func TestSlowRequestKeepsConnection(t *testing.T) {
	for name, start := range map[string]start{"plain": startHTTP1, "TLS": secured(startHTTP1)} {
		t.Run(name, func(t *testing.T) {
			n := start(t, func(w http.ResponseWriter, r *http.Request) {
				if !servedHere(w) {
					t.Errorf("net/http serves %s", r.URL)
				}
				if r.URL.RawQuery == "slow" {
					time.Sleep(150 * time.Millisecond) // longer than two scans
				}
			}, nil)
			conn := n.dial(t)
			in := bufio.NewReader(conn)
			for range 3 {
				send(t, conn, in, "GET", "GET /simple?slow HTTP/1.1\r\nHost: x\r\n\r\n")
				send(t, conn, in, "GET", simple)
			}
		})
	}
}
