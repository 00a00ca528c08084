package server_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func (n securedNode) namedToken(request string) (token api.Token) {
	if got := n.ask("operator", "POST", api.PathTokens, request, &token); got != http.StatusCreated {
		n.t.Fatalf("create %s: status %d", request, got)
	}
	return token
}

// shopToken creates a token that lasts a minute.
func (n securedNode) shopToken() api.Token {
	return n.namedToken(`{"name":"shop","read":["shop/"],"write":["shop/"],"ttl":"1m"}`)
}

// oldShopToken is shopToken below feature level 18.
func (n securedNode) oldShopToken(number byte) api.Token {
	text := keyformat.NewToken([32]byte{number}, "")
	rights := meta.Token{Name: "shop", Read: []string{"shop/"}, Write: []string{"shop/"}}
	token, err := n.node.AccessTokens().Create(n.t.Context(), sha256.Sum256([]byte(text)), rights, time.Minute)
	if err != nil {
		n.t.Fatal(err)
	}
	return api.Token{ID: token.ID, Token: text}
}

// wantTopUp adds 100 to a wallet, always with the same idempotency key, and checks the balance in the response.
func (n securedNode) wantTopUp(token api.Token, balance int) {
	n.t.Helper()
	const topUp = `{"then":[{"op":"add","key":"shop/wallet","by":100}]}`
	header := []string{"Authorization: Bearer " + token.Token, "Idempotency-Key: top-up-1"}
	w := do(n.t, n.s, call{method: "POST", target: api.PathTxn, body: topUp, header: header})
	if !strings.Contains(w.Body.String(), fmt.Sprintf(`"value":"%d"`, balance)) {
		n.t.Errorf("want a balance of %d: %d %s", balance, w.Code, w.Body)
	}
}

// takeStep does a step of TestReplacedTokenKeepsItsIdempotencyKeys, and returns the node and the newest token after it.
func (n securedNode) takeStep(step string, newest api.Token) (securedNode, api.Token) {
	want := func(status int, method, target, body string) {
		if got := n.ask("operator", method, target, body, nil); got != status {
			n.t.Fatalf("%s: status %d", step, got)
		}
	}
	switch step {
	case "create":
		newest = n.shopToken()
		n.wantTopUp(newest, 100)
	case "revoke":
		want(http.StatusNoContent, "DELETE", api.PathTokens+"/"+newest.ID, "")
	case "expire":
		time.Sleep(3 * time.Minute)
	case "restore":
		backup := do(n.t, n.s, call{method: "POST", target: api.PathBackup, header: []string{"Authorization: Bearer operator"}})
		n = startSecuredNode(n.t, withOperator())
		want(http.StatusOK, "POST", api.PathRestore, backup.Body.String())
	default:
		n.t.Fatalf("unknown step %q", step)
	}
	return n, newest
}

// Each new token repeats the top-up of the first one.
func TestReplacedTokenKeepsItsIdempotencyKeys(t *testing.T) {
	firsts := map[string]func(securedNode) api.Token{
		"new token": securedNode.shopToken,
		"old token": func(n securedNode) api.Token { return n.oldShopToken(1) },
	}
	for name, first := range firsts {
		for _, steps := range []string{
			"create create revoke expire create", "revoke create", "expire create", "restore revoke create", "revoke restore create",
		} {
			testnet.Run(t, name+", "+steps, func(t *testing.T) {
				n := startSecuredNode(t, withOperator())
				token := first(n)
				n.wantTopUp(token, 100)
				for step := range strings.FieldsSeq(steps) {
					n, token = n.takeStep(step, token)
				}
				n.wantTopUp(n.namedToken(`{"name":"till","read":["shop/"],"write":["shop/"]}`), 200)
			})
		}
	}
}

func TestNewTokenInheritsFromTheNewestOldToken(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startSecuredNode(t, withOperator())
		older, newer := n.oldShopToken(1), n.oldShopToken(2)
		n.wantTopUp(older, 100)
		n.wantTopUp(newer, 200)
		n.wantTopUp(n.shopToken(), 200)
		n.ask("operator", "PUT", api.PathTokens+"/"+older.ID+"/limit", `{"max_work":1000}`, nil) // gives it the highest version
		n.wantTopUp(n.shopToken(), 200)
		n.wantTopUp(older, 100)

		time.Sleep(3 * time.Minute)
		var list api.Tokens
		if n.ask("operator", "GET", api.PathTokens, "", &list); len(list.Tokens) != 0 {
			t.Errorf("after all tokens have expired, the list has %+v", list.Tokens)
		}
		if got := n.ask("name/shop", "GET", api.PathSelf, "", nil); got != http.StatusUnauthorized {
			t.Errorf("the record of the name serves as a token: status %d", got)
		}
	})
}

func TestNarrowerTokenGetsNoStoredResponse(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startSecuredNode(t, withOperator())
		wide, narrow := n.shopToken(), n.namedToken(`{"name":"shop","read":["cart/"],"write":["cart/"]}`)
		const secret = "s3cret"
		read := `{"then":[{"op":"get","key":"shop/doc"},{"op":"put","key":"shop/seen","value":""}]}`
		other := `{"then":[{"op":"get","key":"cart/doc"},{"op":"put","key":"cart/seen","value":""}]}`
		n.ask(wide.Token, "PUT", "/v1/kv/shop/doc", `{"code":"`+secret+`"}`, nil)
		for _, c := range []struct{ same, other call }{
			{call{method: "POST", target: api.PathTxn, body: read}, call{method: "POST", target: api.PathTxn, body: other}},
			{call{method: "PATCH", target: "/v1/kv/shop/doc", body: "{}"}, call{method: "PATCH", target: "/v1/kv/cart/doc", body: "{}"}},
		} {
			want := func(token api.Token, request call, status int) {
				request.header = []string{"Authorization: Bearer " + token.Token, "Idempotency-Key: " + request.method}
				w := do(t, n.s, request)
				if w.Code != status || strings.Contains(w.Body.String(), secret) != (status == http.StatusOK) {
					t.Errorf("%s %s: want status %d: %d %s", request.method, request.target, status, w.Code, w.Body)
				}
			}
			want(wide, c.same, http.StatusOK)
			want(narrow, c.same, http.StatusForbidden)
			want(narrow, c.other, http.StatusUnprocessableEntity)
		}
	})
}
