package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// replacedToken returns a client that has read the token "old" from a file that has "new" by now.
func replacedToken(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	cfg.TokenFile, cfg.Direct = filepath.Join(t.TempDir(), "token"), true
	write := func(token string) {
		if err := os.WriteFile(cfg.TokenFile, []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("old")
	defer write("new")
	return newClient(t, cfg)
}

func hasToken(r *http.Request, token string) bool {
	return r.Header.Get("Authorization") == "Bearer "+token
}

// TestEveryMethodTakesANewToken shows that no call fails, or uses up an attempt, because its token was replaced.
func TestEveryMethodTakesANewToken(t *testing.T) {
	transports(t, func(t *testing.T, hc *http.Client) {
		if hc != nil {
			transport := testnet.Transport(t)
			transport.ExpectContinueTimeout = time.Minute // a backup is read only once
			transport.DisableKeepAlives = true
			hc = &http.Client{Transport: transport}
		}
		for name, step := range steps {
			node := liveNode(t)
			node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if !hasToken(r, "new") {
					clienttest.WriteProblem(w, r, api.ErrUnauthorized)
				}
				return !hasToken(r, "new")
			})
			c := replacedToken(t, client.Config{Nodes: []string{node.Addr()}, MaxAttempts: 1, HTTPClient: hc})
			if err := step.call(t.Context(), c); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// TestManyCallsTakeANewToken refuses many calls at the same time: some with 429, as nodes do after many wrong tokens.
func TestManyCallsTakeANewToken(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		const calls = 16
		node := liveNode(t)
		var arrived atomic.Int32
		all := make(chan struct{})
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if hasToken(r, "new") {
				return false
			}
			n := arrived.Add(1)
			if n == calls {
				close(all)
			}
			<-all
			clienttest.WriteProblem(w, r, []error{api.ErrUnauthorized, api.ErrTooManyRequests}[n%2])
			return true
		})
		c := replacedToken(t, client.Config{Nodes: []string{node.Addr()}, MaxAttempts: 1, NoMerge: true}) // a request for each call
		var running sync.WaitGroup
		for range calls {
			running.Go(func() {
				if _, err := c.Put(t.Context(), "k", nil); err != nil {
					t.Error(err)
				}
			})
		}
		running.Wait()
	})
}

// TestWriteInDoubtKeepsItsToken shows that a payment is not repeated under a new token: each token has idempotency keys of its own.
func TestWriteInDoubtKeepsItsToken(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := liveNode(t)
		var old, others atomic.Int32
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case !hasToken(r, "old"):
				others.Add(1)
				return false
			case old.Add(1) == 1:
				panic(http.ErrAbortHandler)
			}
			clienttest.WriteProblem(w, r, api.ErrUnauthorized)
			return true
		})
		c := replacedToken(t, client.Config{Nodes: []string{node.Addr()}})
		pay := client.NewTxn(client.ExactlyOnce()).Add("acct", 1)
		if _, err := c.Transact(t.Context(), pay); !errors.Is(err, client.ErrUnknownOutcome) || others.Load() != 0 {
			t.Errorf("%v, after %d requests with the new token", err, others.Load())
		}
		if _, err := c.Transact(t.Context(), pay); err != nil || old.Load() != 2 {
			t.Errorf("the next call: %v, after %d requests with the old token", err, old.Load())
		}
	})
}

// In this test a program repeats a payment of unknown outcome with its idempotency key, and the token has ended meanwhile.
func TestRepeatedCallKeepsItsToken(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := liveNode(t)
		var others atomic.Int32
		var ended atomic.Bool
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case !hasToken(r, "old"):
				others.Add(1)
				return false
			case !ended.Swap(true):
				cancel()
				panic(http.ErrAbortHandler)
			}
			clienttest.WriteProblem(w, r, api.ErrUnauthorized)
			return true
		})
		c := replacedToken(t, client.Config{Nodes: []string{node.Addr()}})
		for i, ctx := range []context.Context{ctx, t.Context(), t.Context()} {
			_, err := c.Transact(ctx, client.NewTxn().Add("acct", 1).IdempotencyKey("pay-1"))
			if !errors.Is(err, client.ErrUnknownOutcome) || others.Load() != 0 {
				t.Fatalf("call %d: %v, after %d requests with the new token", i, err, others.Load())
			}
		}
		if _, err := c.Transact(t.Context(), client.NewTxn().Add("acct", 1).IdempotencyKey("pay-2")); err != nil {
			t.Errorf("another payment: %v", err)
		}
	})
}

// This test shows that a program which puts a token of its own into the configuration never acts with that of the environment.
func TestOwnTokenIsNotReplaced(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := liveNode(t)
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if !hasToken(r, "admin") {
				clienttest.WriteProblem(w, r, api.ErrUnauthorized)
			}
			return !hasToken(r, "admin")
		})
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, []byte("admin"), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("RINGKV_NODES", node.Addr())
		t.Setenv("RINGKV_TOKEN_FILE", file)
		cfg, err := client.ConfigFromEnv()
		if err != nil {
			t.Fatal(err)
		}
		cfg.Direct, cfg.TLS = true, nil
		for token, want := range map[string]error{"admin": nil, "revoked": client.ErrUnauthorized, "": client.ErrUnauthorized} {
			cfg.Token = token
			if _, err := newClient(t, cfg).Put(t.Context(), "k", nil); !errors.Is(err, want) {
				t.Errorf("token %q: %v, want %v", token, err, want)
			}
		}
	})
}

func TestRestoreIsWholeAfterANewToken(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := liveNode(t)
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if !hasToken(r, "new") {
				clienttest.WriteProblem(w, r, api.ErrUnauthorized)
			} else if body, _ := io.ReadAll(r.Body); string(body) == "backup" {
				_, _ = io.WriteString(w, `{"keys":7}`)
			}
			return true
		})
		c := replacedToken(t, client.Config{Nodes: []string{node.Addr()}})
		if done, err := c.Restore(t.Context(), strings.NewReader("backup")); err != nil || done.Keys != 7 {
			t.Errorf("%+v, %v", done, err)
		}
	})
}

func TestBadTokenFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	for _, text := range []string{"absent", "\n", "two\nlines"} {
		if text != "absent" {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := client.New(client.Config{Nodes: []string{"127.0.0.1:1"}, TokenFile: file}); err == nil || !strings.Contains(err.Error(), file) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
