package server_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/batchwire"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

const mib = 1 << 20

// leaveMemory takes all of the memory for large requests but so many bytes. giveBack checks that the server has kept nothing.
func leaveMemory(t *testing.T, s *server.Server, free int64) (giveBack func()) {
	t.Helper()
	pool := s.Memory().Clients
	taken := pool.Size() - pool.Size()/8 - free
	pool.Add(taken)
	return func() {
		t.Helper()
		synctest.Wait()
		if pool.Add(-taken); pool.Used() != 0 {
			t.Errorf("%d bytes were not given back", pool.Used())
		}
	}
}

func TestWithoutMemoryOnlyLargeRequestsAreRefused(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		store, txns := newFakeStore(), &fakeTxns{}
		store.items["stored"] = itemOf("stored", make([]byte, mib), 1)
		s := newServer(t, server.Config{}, store, server.WithTransactor(txns))
		largeTxn := post(strings.Repeat(" ", mib) + oneGet)
		large := []call{{method: "PUT", target: "/v1/kv/large", body: strings.Repeat("x", mib)}, largeTxn, {method: "GET", target: "/v1/kv"}}
		giveBack := leaveMemory(t, s, 0)
		for _, c := range large {
			began := time.Now()
			p := problem(t, c.method, do(t, s, c))
			if p.Code != api.CodeOverloaded || c.method != "GET" && p.Outcome != api.Aborted || time.Since(began) != budget.MaxStall {
				t.Errorf("%s %s after %v: %+v", c.method, c.target, time.Since(began), p)
			}
		}
		if p := problem(t, "POST", send(s, strings.NewReader(largeTxn.body), -1)); p.Code != api.CodeOverloaded {
			t.Errorf("a body of unknown length: %+v", p)
		}
		if len(store.keys()) > 1 || txns.count() > 0 {
			t.Error("a refused request has had an effect")
		}
		began := time.Now()
		put(t, s, "/v1/kv/small", strings.Repeat("x", 20<<10))
		for _, c := range []call{{method: "GET", target: "/v1/kv/small"}, post(oneGet), {method: "GET", target: "/v1/kv?prefix=small"}} {
			if w := do(t, s, c); w.Code != http.StatusOK || time.Since(began) != 0 {
				t.Errorf("%s %s after %v: %d", c.method, c.target, time.Since(began), w.Code)
			}
		}
		giveBack()
		for _, c := range large {
			if w := do(t, s, c); w.Code/100 != 2 || s.Memory().Clients.Used() != 0 {
				t.Errorf("%s %s with memory: %d, and %d bytes stay taken", c.method, c.target, w.Code, s.Memory().Clients.Used())
			}
		}
	})
}

func TestResultOfAWriteIsNeverRefused(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		result := command.OpResult{Kind: command.OpGet, Key: []byte("k"), Exists: true, Value: make([]byte, mib)}
		s := txnServer(t, answering(&txn.Outcome{Decision: command.DecideThen, Results: []command.OpResult{result}}, nil))
		defer leaveMemory(t, s, 0)()
		if w := do(t, s, post(`{"then":[{"op":"delete","key":"d"}]}`)); w.Code != http.StatusOK || strings.Count(w.Body.String(), `\u0000`) != mib {
			t.Errorf("%d with %d bytes", w.Code, w.Body.Len())
		}
	})
}

func TestStalledClientsLoseTheirMemory(t *testing.T) {
	for name, request := range map[string]string{
		"sends no body":   fmt.Sprintf("PUT /v1/kv/b HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\nhalf", mib),
		"reads no value":  "GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\n",
		"reads no page":   "GET /v1/kv?limit=1 HTTP/1.1\r\nHost: x\r\n\r\n",
		"reads no stream": "GET /v1/kv?limit=1 HTTP/1.1\r\nHost: x\r\nAccept: application/x-ndjson\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			store := newFakeStore()
			store.items["a"] = itemOf("a", make([]byte, mib), 1)
			bubble(t, server.Config{}, store, func(t *testing.T, s *server.Server, l *pipeListener) {
				defer leaveMemory(t, s, 4*mib)()
				conn := l.dial()
				defer conn.Close()
				if _, err := io.WriteString(conn, request); err != nil {
					t.Fatal(err)
				}
				wait, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				if <-wait.Done(); s.Memory().Clients.Stats().Evicted > 0 {
					t.Fatal("cut off though nobody needed its memory")
				}
				answered := make(chan int, 1)
				if strings.HasPrefix(request, "PUT") {
					go func() {
						line, _ := bufio.NewReader(conn).ReadString('\n')
						answered <- strings.Index(line, " 503 ")
						_ = conn.Close()
					}()
				} else {
					answered <- 0
				}
				put(t, s, "/v1/kv/c", strings.Repeat("x", mib))
				if <-answered < 0 || s.Memory().Clients.Stats().Evicted != 1 {
					t.Errorf("no 503, or no eviction: %+v", s.Memory().Clients.Stats())
				}
			})
		})
	}
}

// The largest upload holds nothing before its first byte, and loses its memory a second after its last one.
func TestStalledUploadLosesItsMemory(t *testing.T) {
	bubble(t, server.Config{}, newFakeStore(), func(t *testing.T, s *server.Server, l *pipeListener) {
		defer leaveMemory(t, s, 85*mib)()
		pool, conn := s.Memory().Clients, l.dial()
		defer conn.Close()
		send := func(text string) int64 {
			before := pool.Used()
			if _, err := io.WriteString(conn, text); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			return pool.Used() - before
		}
		if taken := send("POST /v1/txn HTTP/1.1\r\nHost: x\r\nContent-Length: 45000000\r\n\r\n"); taken != 0 {
			t.Errorf("the header has taken %d bytes", taken)
		}
		leave := 85*mib - send("{")
		pool.Add(leave)
		defer pool.Add(-leave)
		began := time.Now()
		if put(t, s, "/v1/kv/k", strings.Repeat("x", mib)); time.Since(began) > 1100*time.Millisecond || pool.Stats().Evicted != 1 {
			t.Errorf("a put took %v: %+v", time.Since(began), pool.Stats())
		}
	}, server.WithTransactor(&fakeTxns{}))
}

func TestRefusedBodyIsReadWhileItMoves(t *testing.T) {
	for pause, answered := range map[time.Duration]bool{20 * time.Second: true, 40 * time.Second: false} {
		bubble(t, server.Config{}, newFakeStore(), func(t *testing.T, s *server.Server, l *pipeListener) {
			defer leaveMemory(t, s, 0)()
			conn := l.dial()
			defer conn.Close()
			_, err := fmt.Fprintf(conn, "PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", mib)
			for i := 0; i < 4 && err == nil; i++ {
				_, err = conn.Write(make([]byte, mib/4))
				time.Sleep(pause)
			}
			status, _ := bufio.NewReader(conn).ReadString('\n')
			if (err == nil && strings.Contains(status, "503")) != answered {
				t.Errorf("pauses of %v: %q, %v", pause, status, err)
			}
		})
	}
}

// One put fits at a time, and takes a second.
func TestPutsWaitWhileTheirQueueMoves(t *testing.T) {
	for query, want := range map[string]int{"": 8, "?timeout=3s": 3, "?timeout=1m": 12} {
		testnet.Virtual(t, func(t *testing.T) {
			store := newFakeStore()
			store.before = func(context.Context, string) error { time.Sleep(time.Second); return nil }
			s := newServer(t, server.Config{}, store)
			defer leaveMemory(t, s, 400<<10)()
			var puts sync.WaitGroup
			for i := range 20 {
				puts.Go(func() {
					w := do(t, s, call{method: "PUT", target: fmt.Sprint("/v1/kv/", i, query), body: strings.Repeat("x", 100<<10)})
					if w.Code != http.StatusCreated && w.Code != http.StatusServiceUnavailable {
						t.Errorf("%d %s", w.Code, w.Body)
					}
				})
			}
			if puts.Wait(); len(store.keys()) != want {
				t.Errorf("%q: %d puts are stored, want %d", query, len(store.keys()), want)
			}
		})
	}
}

// The batch is what the Go SDK makes of 16 concurrent puts of 4 KiB. Each of them alone would not wait.
func TestPromptBatchDoesNotWaitForMemory(t *testing.T) {
	body := batchwire.AppendHeader(nil, true, 0)
	for i := range 16 {
		body = batchwire.AppendOp(body, &api.BatchOp{Kind: api.OpPut, Key: fmt.Append(nil, "k", i), Value: make([]byte, 4<<10)})
	}
	for name, c := range map[string]struct {
		free                     int64
		status, deferred, stored int
	}{
		"with memory":              {mib, http.StatusOK, 0, 16},
		"with only the reserve":    {0, http.StatusOK, 16, 0},
		"without even the reserve": {-1 << 30, http.StatusServiceUnavailable, 0, 0},
	} {
		testnet.Virtual(t, func(t *testing.T) {
			store := newFakeStore()
			s := newServer(t, server.Config{}, store)
			defer leaveMemory(t, s, c.free)()
			w := do(t, s, call{
				method: "POST", target: api.PathBatch, body: string(body), header: []string{"Content-Type: " + api.TypeBatch, "Accept: " + api.TypeBatch},
			})
			deferred := 0
			if w.Code == http.StatusOK {
				err := batchwire.ReadResults(w.Body, func(r batchwire.Result) error {
					if r.Status == batchwire.Deferred {
						deferred++
					}
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			}
			if waits := s.Memory().Clients.Stats().Waits; waits > 0 || w.Code != c.status || deferred != c.deferred || len(store.keys()) != c.stored {
				t.Errorf("%s: %d waits, status %d, %d deferred, %d stored", name, waits, w.Code, deferred, len(store.keys()))
			}
		})
	}
}

// The streams need more than the pool has, and take turns. Only a first page may be read in vain: each run costs all nodes a scan.
func TestStreamsThatTakeTurnsReadLaterPagesOnce(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		const streams, pages = 6, 5
		store := newFakeStore()
		for i := range 4 * pages {
			key := fmt.Sprint("k", 100+i)
			store.items[key] = itemOf(key, make([]byte, 100<<10), 1)
		}
		store.pageSize = 4
		s := newServer(t, server.Config{}, slowPages{store})
		defer leaveMemory(t, s, mib)()
		var wg sync.WaitGroup
		for range streams {
			wg.Go(func() {
				w := do(t, s, call{method: "GET", target: "/v1/kv", header: []string{"Accept: " + api.TypeNDJSON}})
				if end := fmt.Sprintf(`"count":%d}`, 4*pages); !strings.Contains(w.Body.String(), end) {
					t.Errorf("status %d, and the stream has no end", w.Code)
				}
			})
		}
		wg.Wait()
		later := 0
		for _, q := range store.lists {
			if q.Continued {
				later++
			}
		}
		if want := streams * (pages - 1); later != want || s.Memory().Clients.Stats().Waits < streams {
			t.Errorf("%d runs for %d later pages; %+v", later, want, s.Memory().Clients.Stats())
		}
	})
}

// slowPages keeps the memory of each page for a moment.
type slowPages struct{ *fakeStore }

func (s slowPages) List(ctx context.Context, q listing.List) (listing.Page, error) {
	res, err := s.fakeStore.List(ctx, q)
	<-time.After(time.Millisecond)
	return res, err
}
