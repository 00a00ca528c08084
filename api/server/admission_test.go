package server_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// securedNode is a node with tokens. The credential "operator" permits everything.
type securedNode struct {
	t    *testing.T
	s    *server.Server
	node *cluster.Node
}

func startSecuredNode(t *testing.T, cfg server.Config) securedNode {
	return startSecuredNodeWith(t, cfg, 0)
}

func startSecuredNodeWith(t *testing.T, cfg server.Config, memory int64) securedNode {
	n := startNode(t, cluster.Config{MemoryBytes: memory})
	txns := wholenode.StartTxns(n, slog.New(slog.DiscardHandler))
	t.Cleanup(txns.Close)
	return securedNode{t, nodeServer(t, cfg, n, txns), n}
}

func withOperator() server.Config {
	return server.Config{Authenticate: func(credential string) bool { return credential == "operator" }}
}

// ask returns the status, and decodes the body into answer unless that is nil.
func (n securedNode) ask(credential, method, target, body string, answer any) int {
	w := do(n.t, n.s, call{method: method, target: target, body: body, header: []string{"Authorization: Bearer " + credential}})
	if answer != nil {
		if err := json.Unmarshal(w.Body.Bytes(), answer); err != nil {
			n.t.Errorf("%s %s: %v: %s", method, target, err, w.Body)
		}
	}
	if w.Code == http.StatusTooManyRequests && w.Header().Get(api.HeaderRetryAfter) == "" {
		n.t.Errorf("%s %s: 429 without Retry-After", method, target)
	}
	return w.Code
}

func (n securedNode) createToken(maxWork int) (token api.Token) {
	body := fmt.Sprintf(`{"name":"reports","read_all":true,"write_all":true,"max_work":%d}`, maxWork)
	if got := n.ask("operator", "POST", api.PathTokens, body, &token); got != http.StatusCreated {
		n.t.Fatalf("create a token: status %d", got)
	}
	return token
}

func TestBadLimitLeavesTheTokenAndBackupsKeepIt(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startSecuredNode(t, withOperator())
		token := n.createToken(1500)
		path := api.PathTokens + "/" + token.ID + "/limit"
		for _, value := range []string{"-1", "1.5", `"5"`, "null", "1e30", "1000000001"} {
			var p api.Problem
			if got := n.ask("operator", "PUT", path, `{"max_work":`+value+`}`, &p); got != http.StatusBadRequest || !strings.Contains(p.Detail, "max_work") {
				t.Errorf("a limit of %s: status %d: %s", value, got, p.Detail)
			}
		}
		for _, c := range []struct {
			method, path, body string
			want               int
		}{
			{"PUT", path, `{}`, http.StatusBadRequest},
			{"PUT", api.PathTokens + "/0000000000000000/limit", `{"max_work":1}`, http.StatusNotFound},
			{"POST", api.PathTokens, `{"name":"x","admin":true,"max_work":-1}`, http.StatusBadRequest},
		} {
			if got := n.ask("operator", c.method, c.path, c.body, nil); got != c.want {
				t.Errorf("%+v: status %d", c, got)
			}
		}
		backup := do(t, n.s, call{method: "POST", target: api.PathBackup, header: []string{"Authorization: Bearer operator"}}).Body.String()
		restored := startSecuredNode(t, withOperator())
		if got := restored.ask("operator", "POST", api.PathRestore, backup, nil); got != http.StatusOK {
			t.Fatalf("restore: status %d", got)
		}
		var self api.Token
		if restored.ask(token.Token, "GET", api.PathSelf, "", &self); self.MaxWork != 1500 {
			t.Errorf("the restored token is %+v", self)
		}
	})
}

// One large put has used the allowance of 40 s. Every request for keys is refused, and has no effect. A lock can still be renewed.
func TestRequestsOverTheLimit(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startSecuredNode(t, withOperator())
		token := n.createToken(30)
		var lock struct{ Token int64 }
		n.ask(token.Token, "POST", api.PathLocks+"/held", `{"owner":"me","ttl":"1m"}`, &lock)
		if got := n.ask(token.Token, "PUT", "/v1/kv/large", string(bytes.Repeat([]byte("x"), 1<<20)), nil); got != http.StatusCreated {
			t.Fatalf("a put that exceeds a second's allowance: status %d", got)
		}
		for _, c := range []call{
			{method: "GET", target: "/v1/kv/large"},
			{method: "PUT", target: "/v1/kv/new"},
			{method: "PATCH", target: "/v1/kv/large", body: "{}"},
			{method: "DELETE", target: "/v1/kv/large"},
			{method: "GET", target: "/v1/kv?prefix=l"},
			{method: "GET", target: "/v1/watch?prefix=l"},
			{method: "POST", target: api.PathTxn, body: `{"then":[{"op":"put","key":"new","value":"1"}]}`},
			{method: "POST", target: api.PathBatch, body: `{"ops":[{"op":"put","key":"new","value":"1"}]}`},
			{method: "POST", target: api.PathLocks + "/other", body: `{"owner":"me"}`},
			{method: "GET", target: api.PathLocks + "/held"},
		} {
			var p api.Problem
			got := n.ask(token.Token, c.method, c.target, c.body, &p)
			if got != http.StatusTooManyRequests || !strings.Contains(p.Detail, `"reports" has reached its limit of 30 units`) ||
				c.method != "GET" && p.Outcome != api.Aborted {
				t.Errorf("%s %s: status %d: %+v", c.method, c.target, got, p)
			}
		}
		began, held := time.Now(), fmt.Sprint(api.PathLocks, "/held?token=", lock.Token)
		renewed, released := n.ask(token.Token, "PUT", held, "", nil), n.ask(token.Token, "DELETE", held, "", nil)
		if renewed != http.StatusOK || released != http.StatusNoContent || time.Since(began) > 100*time.Millisecond {
			t.Errorf("a renewal and a release: status %d and %d after %v", renewed, released, time.Since(began))
		}
		var page struct{ Items []struct{ Key string } }
		if n.ask("operator", "GET", "/v1/kv?keys_only=true", "", &page); fmt.Sprint(page.Items) != "[{large}]" {
			t.Errorf("the keys are %v", page.Items)
		}

		// A request that waits learns of a new limit, although its token sends no other one.
		time.AfterFunc(time.Second, func() { n.ask("operator", "PUT", api.PathTokens+"/"+token.ID+"/limit", `{"max_work":0}`, nil) })
		began = time.Now()
		if got := n.ask(token.Token, "PUT", "/v1/kv/new?timeout=60s", "", nil); got != http.StatusCreated || time.Since(began) > 6*time.Second {
			t.Errorf("while the limit is removed: status %d after %v", got, time.Since(began))
		}
	})
}

// exhaust uses up the allowance of a token with a limit of 100 units for about so many seconds.
func (n securedNode) exhaust(token api.Token, seconds int) {
	if got := n.ask(token.Token, "PUT", "/v1/kv/large", strings.Repeat("x", (seconds+1)*88<<10), nil); got >= http.StatusBadRequest {
		n.t.Fatalf("a large put: status %d", got)
	}
}

// The client has missed the first response. "aborted" would tell it that its payment has not happened.
func TestRepeatedWriteOverTheLimitIsNotCalledAborted(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startSecuredNode(t, withOperator())
		token := n.createToken(100)
		writes := []call{
			{method: "POST", target: api.PathTxn, body: `{"then":[{"op":"add","key":"balance","by":1},{"op":"get","key":"other"}]}`},
			{method: "POST", target: api.PathTxn, body: `{"then":[{"op":"put","key":"long","value":"` + strings.Repeat("x", 5000) + `"}]}`},
			{method: "PUT", target: "/v1/kv/doc", body: "{}"},
			{method: "PATCH", target: "/v1/kv/doc", body: `{"a":1}`},
			{method: "DELETE", target: "/v1/kv/doc"},
		}
		send := func(c call, key string) string {
			c.header = []string{"Authorization: Bearer " + token.Token, fmt.Sprint("Idempotency-Key: ", c.method, len(c.body), key)}
			w := do(t, n.s, c)
			return fmt.Sprint(w.Code, " ", w.Body)
		}
		var first []string
		for _, c := range writes {
			first = append(first, send(c, "1"))
		}
		n.exhaust(token, 10)
		n.ask("operator", "PUT", api.PathTokens+"/"+token.ID+"/limit", `{"max_work":1}`, nil)
		time.Sleep(time.Second)
		for i, c := range writes {
			if got := send(c, "1"); got != first[i] {
				t.Errorf("%s again: %s; at first: %s", c.method, got, first[i])
			}
			if got := send(c, "2"); !strings.HasPrefix(got, "429") || !strings.Contains(got, `"aborted"`) {
				t.Errorf("%s with a new key: %s", c.method, got)
			}
		}
	})
}

// The limit would hold the calls back for 4 s. They must learn that before they give up their attempts, whether they share requests or not.
func TestClientHearsOfItsLimitInTime(t *testing.T) {
	for name, send := range map[string]func(context.Context, *client.Client, string) error{
		"get": func(ctx context.Context, c *client.Client, key string) error {
			_, err := c.Get(ctx, key)
			return err
		},
		"get many": func(ctx context.Context, c *client.Client, key string) error {
			_, err := c.GetMany(ctx, []string{key, "other"})
			return err
		},
		"put": func(ctx context.Context, c *client.Client, key string) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			_, err := c.Put(ctx, key, nil)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Virtual(t, func(t *testing.T) {
				n := startSecuredNode(t, withOperator())
				token := n.createToken(100)
				c, err := client.New(client.Config{
					Nodes: []string{listen(t, n.s)}, Direct: true, MaxAttempts: 1, Token: token.Token, HTTPClient: httpClient(t),
				})
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				n.exhaust(token, 4)
				var calls sync.WaitGroup
				defer calls.Wait()
				for i := range 8 {
					calls.Go(func() {
						if err := send(t.Context(), c, fmt.Sprint("k", i)); !errors.Is(err, client.ErrTooManyRequests) {
							t.Errorf("call %d: %v", i, err)
						}
					})
				}
			})
		})
	}
}

// The only client has waited for longer than top looks back, so no work is known.
func TestTopWhileTheOnlyClientWaits(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startSecuredNode(t, withOperator())
		token := n.createToken(100)
		n.exhaust(token, 10)
		time.AfterFunc(time.Second, func() { n.ask("operator", "PUT", api.PathTokens+"/"+token.ID+"/limit", `{"max_work":1}`, nil) })
		if got := n.ask(token.Token, "PUT", "/v1/kv/k?timeout=40s", "", nil); got != http.StatusTooManyRequests {
			t.Fatalf("status %d", got)
		}
		var hot api.Hot
		if got := n.ask("operator", "GET", api.PathHot, "", &hot); got != http.StatusOK || len(hot.Clients) != 1 {
			t.Errorf("status %d: %+v", got, hot.Clients)
		}
	})
}

// More programs follow idle journals than the node has connections. They all have the address of the program that writes.
func TestIdleFollowersShutNobodyOut(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		const connections, followers = 128, 150
		addr := listen(t, startSecuredNode(t, server.Config{MaxConns: connections}).s)
		connect := func(attempts int) *client.Client {
			c, err := client.New(client.Config{Nodes: []string{addr}, Direct: true, MaxAttempts: attempts, HTTPClient: &http.Client{Transport: testnet.Transport(t)}})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close() })
			return c
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var all sync.WaitGroup
		defer all.Wait()
		for i := range followers {
			c := connect(0)
			all.Go(func() {
				for _, err := range c.Follow(ctx, fmt.Sprintf("{%d}", i), client.JournalPosition{}) {
					if err != nil {
						t.Errorf("follower %d: %v", i, err)
					}
					return
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(12 * time.Second)
		for i := range followers {
			if _, err := connect(1).Transact(ctx, client.NewTxn().Append(fmt.Sprintf("{%d}", i), nil)); err != nil {
				t.Fatalf("append %d: %v", i, err)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}
