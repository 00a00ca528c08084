package http1_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/server/http1"
	"github.com/ringkv/ringkv/internal/test/seed"
)

func startWithFarewell(t testing.TB, handler http.HandlerFunc, change func(*http.Server)) *node {
	s, n := newNode(t, handler, change)
	f := http1.New(s, func(_, target string) bool { return strings.HasPrefix(target, "/simple") })
	f.SetFarewell([]byte("HTTP/1.1 408 Request Timeout\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"))
	n.shutdown = f.Shutdown
	n.serve(t, s.TLSConfig, f.Serve, f.Close)
	return n
}

// TestFarewell sends requests around the moment at which a stopping server closes their connections. It shows that each gets a response,
// and that the response is the farewell if and only if no handler has got the request.
func TestFarewell(t *testing.T) {
	for name, start := range map[string]start{"plain": startWithFarewell, "TLS": secured(startWithFarewell)} {
		t.Run(name, func(t *testing.T) {
			rng := seed.Rand(t)
			var handled sync.Map
			n := start(t, func(_ http.ResponseWriter, r *http.Request) { handled.Store(r.URL.RawQuery, true) }, nil)
			statuses, stopping, stopped := make([]int, 60), make(chan struct{}), make(chan struct{})
			var clients sync.WaitGroup
			for i := range statuses {
				conn, first, last := n.dial(t), []string{"simple", "other"}[i%2], []string{"simple", "other"}[i/2%2]
				in := bufio.NewReader(conn)
				send(t, conn, in, "GET", fmt.Sprintf("GET /%s HTTP/1.1\r\nHost: x\r\n\r\n", first))
				clients.Go(func() {
					<-stopping
					if time.Sleep(245*time.Millisecond + seed.N(rng, 30*time.Millisecond)); i < 4 {
						<-stopped // each kind of connection gets at least one farewell
					}
					_, _ = io.WriteString(conn, fmt.Sprintf("PUT /%s?%d HTTP/1.1\r\nHost: x\r\n\r\n", last, i)) // it may be closed
					if resp, err := http.ReadResponse(in, nil); err == nil {
						statuses[i] = resp.StatusCode
						resp.Body.Close()
					}
				})
			}
			close(stopping)
			if err := n.shutdown(t.Context()); err != nil {
				t.Error(err)
			}
			n.conns.Wait()
			close(stopped)
			clients.Wait()
			for i, status := range statuses {
				_, was := handled.Load(fmt.Sprint(i))
				if was && status != http.StatusOK || !was && status != http.StatusRequestTimeout {
					t.Errorf("request %d: status %d, handled: %t", i, status, was)
				}
			}
		})
	}
}

// TestFarewellByClient shows which clients get the farewell, wherever their connections are served.
func TestFarewellByClient(t *testing.T) {
	clients := []struct {
		name, header string
		farewell     bool
	}{
		{"Net::HTTP", "Accept: */*\r\nUser-Agent: Ruby", false},
		{"HttpURLConnection", "User-Agent: Java/17.0.9", false},
		{"HttpURLConnection with http.agent", "User-Agent: shop/2 Java/1.8.0_392", false},
		{"HttpClient", "User-Agent: Java-http-client/17.0.9", false},
		{"PHP's curl", "Accept: */*", false},
		{"urllib3", "User-Agent: python-urllib3/1.26.12", false},
		{"ringkv's Go client", "Ringkv-Cluster: c", true},
		{"ringkv's Python client", "Accept-Encoding: identity", true},
		{"Go", "User-Agent: Go-http-client/1.1", true},
		{"curl", "User-Agent: curl/8.5.0\r\nAccept: */*", true},
		{"a name that only begins like one", "User-Agent: JavaScriptCore/1 RubyMine", true},
	}
	routes := map[string][]string{
		"own":         {"simple"},
		"handed over": {"simple", "other"},
		"taken back":  append([]string{"other"}, slices.Repeat([]string{"simple"}, 8)...),
	}
	for name, start := range map[string]start{"plain": startWithFarewell, "TLS": secured(startWithFarewell)} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t virtualTest) {
				n := start(t, func(http.ResponseWriter, *http.Request) {}, nil)
				var waiting sync.WaitGroup
				for _, c := range clients {
					for route, paths := range routes {
						conn := n.dial(t)
						in := bufio.NewReader(conn)
						for _, path := range paths {
							send(t, conn, in, "GET", fmt.Sprintf("GET /%s HTTP/1.1\r\nHost: x\r\n%s\r\n\r\n", path, c.header))
						}
						waiting.Go(func() {
							rest, err := io.ReadAll(in)
							if err != nil || (len(rest) > 0) != c.farewell {
								t.Errorf("%s, %s: got %q, %v; want a farewell: %t", c.name, route, rest, err, c.farewell)
							}
						})
					}
				}
				if err := n.shutdown(t.Context()); err != nil {
					t.Error(err)
				}
				waiting.Wait()
			})
		})
	}
}

// TestFarewellAfterALateResponse has a response begin before the server drains and end after it has stopped. Its head does not say that
// the connection ends, so the client may send another request.
func TestFarewellAfterALateResponse(t *testing.T) {
	begun, stopped := make(chan struct{}), make(chan struct{})
	n := startWithFarewell(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusOK)
		close(begun)
		<-stopped
	}, nil)
	go func() {
		defer close(stopped)
		<-begun
		if err := n.shutdown(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	conn := n.dial(t)
	in := bufio.NewReader(conn)
	if resp, _ := send(t, conn, in, "GET", "GET /simple HTTP/1.1\r\nHost: x\r\n\r\n"); resp.StatusCode != http.StatusOK || resp.Close {
		t.Fatalf("status %d, closes: %t", resp.StatusCode, resp.Close)
	}
	if rest := restOf(conn, in, "PUT /simple HTTP/1.1\r\nHost: x\r\n\r\n"); !strings.HasPrefix(rest, "HTTP/1.1 408 ") {
		t.Errorf("the next request got %q", rest)
	}
}

// TestFarewellsDoNotWaitForEachOther stops a server whose idle connections have no room for a farewell, because their clients do not read.
func TestFarewellsDoNotWaitForEachOther(t *testing.T) {
	inVirtualTime(t, func(t virtualTest) {
		const clients = 60 // one after the other, their farewells take 6 s
		var full sync.WaitGroup
		n := startWithFarewell(t, func(http.ResponseWriter, *http.Request) {}, func(s *http.Server) {
			count := s.ConnState
			s.ConnState = func(conn net.Conn, state http.ConnState) {
				if count(conn, state); state == http.StateIdle {
					_ = conn.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
					_, _ = conn.Write(make([]byte, 1<<20)) // until the deadline
					full.Done()
				}
			}
		})
		full.Add(clients)
		for range clients {
			if _, err := io.WriteString(n.dial(t), "GET /other HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
		}
		full.Wait()
		began := time.Now()
		if err := n.shutdown(t.Context()); err != nil || time.Since(began) > time.Second {
			t.Errorf("Shutdown took %v: %v", time.Since(began), err)
		}
	})
}
