package server_test

import (
	"bufio"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster/backup/backups"
)

// The client reads slowly, or sends nothing more: the request would last for at least a minute.
func TestRevokedTokenEndsLongRequests(t *testing.T) {
	const header = " HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer admin\r\n"
	for name, c := range map[string]struct {
		request string
		status  int
	}{
		"backup":  {"POST /v1/admin/backup" + header + "Content-Length: 0\r\n\r\n", http.StatusOK},
		"listing": {"GET /v1/kv" + header + "Accept: " + api.TypeNDJSON + "\r\n\r\n", http.StatusOK},
		"restore": {"POST /v1/admin/restore" + header + "Content-Length: 100\r\n\r\nringkv", http.StatusUnauthorized},
		"import":  {"POST /v1/admin/restore?into=a" + header + "Content-Length: 100\r\n\r\nringkv", http.StatusUnauthorized},
	} {
		t.Run(name, func(t *testing.T) {
			tokens := &memoryTokens{byKey: map[[32]byte]api.Token{sha256.Sum256([]byte("admin")): {ID: "1", Name: "admin", Admin: true}}}
			store := newFakeStore()
			filler := newServer(t, server.Config{}, store)
			for i := range 4 {
				do(t, filler, call{method: http.MethodPut, target: fmt.Sprint("/v1/kv/k", i), body: string(make([]byte, 200<<10))})
			}
			cfg := server.Config{Authenticate: func(string) bool { return false }}
			bubble(t, cfg, store, func(t *testing.T, _ *server.Server, l *pipeListener) {
				conn := l.dial()
				defer conn.Close()
				if _, err := io.WriteString(conn, c.request); err != nil {
					t.Fatal(err)
				}
				const valid = 10*time.Second + time.Millisecond
				began := time.Now()
				time.AfterFunc(valid, func() { _ = tokens.RevokeToken(t.Context(), "1") })
				resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				for err == nil && time.Since(began) < 2*time.Minute {
					time.Sleep(100 * time.Millisecond) // on synctest's clock
					_, err = io.CopyN(io.Discard, resp.Body, 4<<10)
				}
				if after := time.Since(began) - valid; resp.StatusCode != c.status || after < 0 || after > 5*time.Second {
					t.Errorf("status %d, ended %v after the revocation; want %d within 5 s", resp.StatusCode, after, c.status)
				}
				_ = conn.Close() // before the body, which would be read to its end
			}, server.WithBackups(newFakeBackups()), server.WithTokens(tokens))
		})
	}
}

// The client neither reads nor sends any more.
func TestShutdownEndsLongRequests(t *testing.T) {
	const header = " HTTP/1.1\r\nHost: x\r\n"
	for name, request := range map[string]string{
		"backup":  "POST /v1/admin/backup" + header + "Content-Length: 0\r\n\r\n",
		"listing": "GET /v1/kv" + header + "Accept: " + api.TypeNDJSON + "\r\n\r\n",
		"restore": "POST /v1/admin/restore" + header + "Content-Length: 100\r\n\r\nringkv",
	} {
		t.Run(name, func(t *testing.T) {
			store := newFakeStore()
			store.items["a"] = itemOf("a", make([]byte, 200<<10), 1)
			bubble(t, server.Config{}, store, func(t *testing.T, s *server.Server, l *pipeListener) {
				conn := l.dial()
				defer conn.Close()
				if _, err := io.WriteString(conn, request); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				if name == "restore" {
					go func() {
						if resp, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || resp.StatusCode != http.StatusServiceUnavailable {
							t.Errorf("the answer: %+v, %v", resp, err)
						}
						_ = conn.Close()
					}()
				}
				began := time.Now()
				if err := s.Shutdown(t.Context()); err != nil || time.Since(began) > 5*time.Second { // on synctest's clock
					t.Errorf("Shutdown after %v: %v", time.Since(began), err)
				}
			}, server.WithBackups(newFakeBackups()))
		})
	}
}

// lateRestores ends a restore with err, after the node has begun to stop or the token was revoked. It does not look at its context, and
// reads the body only then.
type lateRestores struct {
	*fakeBackups
	err  error
	read *int64
}

func (b lateRestores) Restore(_ context.Context, backup io.Reader, _ backups.RestoreOptions) (api.Restored, error) {
	time.Sleep(2500 * time.Millisecond) // on synctest's clock
	*b.read, _ = io.Copy(io.Discard, backup)
	return api.Restored{}, b.err
}

func TestInterruptedRestoreReadsNoMoreAndKeepsItsOutcome(t *testing.T) {
	for _, c := range []struct {
		name string
		err  error
		want int
	}{
		{"revoked", nil, http.StatusOK},
		{"stopped", nil, http.StatusOK},
		{"stopped", api.ErrUnknownOutcome, http.StatusGatewayTimeout},
	} {
		tokens := &memoryTokens{byKey: map[[32]byte]api.Token{sha256.Sum256([]byte("admin")): {ID: "1", Name: "admin", Admin: true}}}
		var read int64
		bubble(t, knowsOperator(), newFakeStore(), func(t *testing.T, s *server.Server, l *pipeListener) {
			conn := l.dial()
			defer conn.Close()
			_, _ = io.WriteString(conn, "POST /v1/admin/restore HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer admin\r\nContent-Length: 6\r\n\r\nringkv")
			synctest.Wait()
			if c.name == "revoked" {
				_ = tokens.RevokeToken(t.Context(), "1")
			} else {
				go func() { _ = s.Shutdown(t.Context()) }()
			}
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatalf("%s, %v: %v", c.name, c.err, err)
			}
			defer resp.Body.Close()
			if resp.StatusCode != c.want || read > 0 {
				t.Errorf("%s, %v: status %d after %d bytes, want %d", c.name, c.err, resp.StatusCode, read, c.want)
			}
		}, server.WithBackups(lateRestores{newFakeBackups(), c.err, &read}), server.WithTokens(tokens))
	}
}

// A program may keep its token while the cluster has no secret.
func TestTokenEndsNoLongRequestWithoutAccessControl(t *testing.T) {
	bubble(t, server.Config{}, lateLocks{newFakeStore()}, func(t *testing.T, s *server.Server, _ *pipeListener) {
		w := do(t, s, call{method: "POST", target: "/v1/locks/a", body: `{"owner":"a","wait":"3s"}`, header: []string{"Authorization: Bearer old"}})
		if w.Code != http.StatusCreated {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	})
}
