package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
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
	"github.com/ringkv/ringkv/api/internal/batchwire"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// replacedToken returns a client that has read the token "old" from a file that has "new" by now.
func replacedToken(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	return replacedBy(t, cfg, "old", "new")
}

func replacedBy(t *testing.T, cfg client.Config, old, replacement string) *client.Client {
	t.Helper()
	cfg.TokenFile, cfg.Direct = filepath.Join(t.TempDir(), "token"), true
	write := func(token string) {
		if err := os.WriteFile(cfg.TokenFile, []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(old)
	defer write(replacement)
	return newClient(t, cfg)
}

func hasToken(r *http.Request, token string) bool {
	return r.Header.Get("Authorization") == "Bearer "+token
}

// TestEveryMethodTakesANewToken shows that no call fails, or uses up an attempt, because its token was replaced.
func TestEveryMethodTakesANewToken(t *testing.T) {
	t.Run("401", func(t *testing.T) { testEveryMethodTakesANewToken(t, api.ErrUnauthorized) })
	t.Run("403", func(t *testing.T) { testEveryMethodTakesANewToken(t, api.ErrForbidden) })
}

func testEveryMethodTakesANewToken(t *testing.T, refusal error) {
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
					clienttest.WriteProblem(w, r, refusal)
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
			clienttest.WriteProblem(w, r, []error{api.ErrUnauthorized, api.ErrForbidden, api.ErrTooManyRequests}[n%3])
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

// TestWriteInDoubtKeepsItsToken shows that a payment is not repeated under a token with another principal, and so other idempotency keys.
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

// The payment commits, its response is lost, and the token is revoked. The client learns the outcome with the token's successor.
func TestWriteInDoubtContinuesUnderTheSamePrincipal(t *testing.T) {
	for name, old := range map[string]string{
		"token of an older release": keyformat.NewToken([32]byte{1}, ""),
		"token with a principal":    keyformat.NewToken([32]byte{1}, "0123456789abcdef"),
	} {
		testnet.Run(t, name, func(t *testing.T) {
			node := liveNode(t)
			var revoked atomic.Bool
			node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if !hasToken(r, old) {
					return false
				}
				if !revoked.Swap(true) {
					node.Answer(httptest.NewRecorder(), r)
					panic(http.ErrAbortHandler)
				}
				clienttest.WriteProblem(w, r, api.ErrUnauthorized)
				return true
			})
			c := replacedBy(t, client.Config{Nodes: []string{node.Addr()}}, old, keyformat.NewToken([32]byte{2}, keyformat.Principal(old)))
			r, err := c.Transact(t.Context(), client.NewTxn(client.ExactlyOnce()).Add("acct", 1))
			if err != nil || !r.Replayed || string(r.Results[0].Value) != "1" {
				t.Errorf("got %+v, %v", r, err)
			}
		})
	}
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

// A node refuses the operations of a batch one by one, within a response of status 200.
func TestOperationOfABatchTakesAWiderToken(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := liveNode(t)
		var repeated atomic.Int32
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathBatch {
				problem, _ := json.Marshal(api.NewProblem(api.ErrForbidden, true))
				stream(w, done(0), batchwire.Result{Index: 1, Status: http.StatusForbidden, Body: problem})
			} else if r.Method == http.MethodPut && hasToken(r, "new") {
				repeated.Add(1)
			}
			return r.URL.Path == api.PathBatch
		})
		c := replacedToken(t, client.Config{Nodes: []string{node.Addr()}})
		if _, err := c.PutMany(t.Context(), []client.KeyValue{{Key: "a"}, {Key: "b"}}); err != nil || repeated.Load() != 1 {
			t.Errorf("%v, after %d puts with the new token", err, repeated.Load())
		}
	})
}

func TestForbiddenCallIsRepeatedOnlyWithAnotherToken(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := liveNode(t)
		var requests atomic.Int32
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathHealth {
				return false
			}
			requests.Add(1)
			clienttest.WriteProblem(w, r, api.ErrForbidden)
			return true
		})
		for _, name := range []string{"Get", "Put", "Lock", "Watch"} {
			c := replacedToken(t, client.Config{Nodes: []string{node.Addr()}})
			for _, want := range []int32{2, 1} {
				err := steps[name].call(t.Context(), c)
				if got := requests.Swap(0); !errors.Is(err, client.ErrForbidden) || got != want {
					t.Errorf("%s: %v after %d requests, want %d", name, err, got, want)
				}
			}
		}
	})
}

const longToken = "rkv-0123456789abcdefghijklmnopqrstuvwxyz"

func TestTokenIsTrimmed(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := liveNode(t)
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if !hasToken(r, longToken) {
				clienttest.WriteProblem(w, r, api.ErrUnauthorized)
			}
			return !hasToken(r, longToken)
		})
		const padded = " " + longToken + "\r\n"
		mustPut(t, newClient(t, client.Config{Nodes: []string{node.Addr()}, Direct: true, Token: padded}), "k", "v")
		t.Setenv("RINGKV_TOKEN", padded)
		if cfg, err := client.ConfigFromEnv(); err != nil || cfg.Token != longToken {
			t.Errorf("RINGKV_TOKEN gives %q, %v", cfg.Token, err)
		}
	})
}

func TestNoErrorContainsTheToken(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		gateway := testnet.Serve(t, asNode(func(w http.ResponseWriter, r *http.Request) {
			http.Error(w, "invalid credentials: "+r.Header.Get("Authorization"), http.StatusUnauthorized)
		}))
		nodes := []string{gateway.URL}
		errs := make(map[string]error)
		_, errs["two lines"] = client.New(client.Config{Nodes: nodes, Token: longToken + "\nmore"})
		_, errs["as the name of a file"] = client.New(client.Config{Nodes: nodes, TokenFile: longToken})
		_, errs["in the error of a gateway"] = newClient(t, client.Config{Nodes: nodes, Direct: true, Token: longToken}).Get(t.Context(), "k")
		for name, err := range errs {
			if err == nil || strings.Contains(err.Error(), longToken) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}
