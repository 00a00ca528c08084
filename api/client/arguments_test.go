package client_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// withOptionalPrefix returns c itself for the empty prefix.
func withOptionalPrefix(c *client.Client, prefix string) *client.Client {
	if prefix == "" {
		return c
	}
	return c.WithPrefix(prefix)
}

func TestEmptyPrefixOfAClientFailsEveryMethod(t *testing.T) {
	for name, step := range steps {
		testnet.Run(t, name, func(t *testing.T) {
			node, c := nodeAndClient(t, client.Config{})
			for _, unconfined := range []*client.Client{c.WithPrefix(""), c.WithPrefix("a/").WithPrefix(""), c.WithPrefix("").WithPrefix("a/")} {
				if err := step.call(t.Context(), unconfined); !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), "WithPrefix") {
					t.Errorf("got %v", err)
				}
			}
			if sent := node.Requests(); len(sent) > 0 {
				t.Errorf("it has sent %v", sent)
			}
		})
	}
}

func TestEmptyArgumentsAreNotSent(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeAndClient(t, client.Config{})
		ctx, fields := t.Context(), bySeller.Fields
		for remedy, err := range map[string]error{
			"AllKeys":          c.CreateIndex(ctx, api.Index{Name: "x", Fields: fields}),
			"only one of them": c.CreateIndex(ctx, api.Index{Name: "x", Prefix: "a/", AllKeys: true, Fields: fields}),
			"ReadAll":          errorOf(c.CreateToken(ctx, api.TokenRequest{Name: "x", Read: []string{"a/", ""}})),
			"WriteAll":         errorOf(c.CreateToken(ctx, api.TokenRequest{Name: "x", Write: []string{""}})),
			"AppendAll":        errorOf(c.CreateToken(ctx, api.TokenRequest{Name: "x", Append: []string{""}})),
			"leave one out":    errorOf(c.CreateToken(ctx, api.TokenRequest{Name: "x", Read: []string{"a/"}, ReadAll: true})),
			"IdempotencyKey":   errorOf(c.Transact(ctx, client.NewTxn().Add("n", 1).IdempotencyKey(""))),
			"0 for no limit":   errorOf(keysOfQuery(c.List(ctx, client.ListOptions{Limit: -1}))),
		} {
			if !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), remedy) {
				t.Errorf("got %v, want ErrInvalid with %q", err, remedy)
			}
		}
		if sent := node.Requests(); len(sent) > 0 {
			t.Errorf("it has sent %v", sent)
		}
	})
}

// refuseAsTheRelease refuses a request with the member all_keys or read_all, as a node of 0.9.0 does.
func refuseAsTheRelease(w http.ResponseWriter, r *http.Request) bool {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	for member, where := range map[string]string{"all_keys": "/all_keys", "read_all": "body"} {
		if bytes.Contains(body, []byte(member)) {
			w.Header().Set(api.HeaderContentType, api.TypeProblem)
			w.WriteHeader(http.StatusBadRequest)
			_ = json.NewEncoder(w).Encode(api.NewProblem(&api.InvalidError{Where: where, Detail: "is unknown"}, true))
			return true
		}
	}
	if r.Method != http.MethodGet { // it takes the empty prefix, as this node takes the member
		body = bytes.Replace(body, []byte(`"prefix":""`), []byte(`"all_keys":true`), 1)
		body = bytes.Replace(body, []byte(`"read":[""]`), []byte(`"read_all":true`), 1)
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	}
	return false
}

func TestAllKeysAtNewAndOldNodes(t *testing.T) {
	for name, intercept := range map[string]func(http.ResponseWriter, *http.Request) bool{"new": nil, "old": refuseAsTheRelease} {
		testnet.Run(t, name, func(t *testing.T) {
			node, c := nodeAndClient(t, client.Config{})
			node.Intercept(intercept)
			mustCreateIndex(t, c, api.Index{Name: "x", AllKeys: true, Fields: bySeller.Fields})
			if all, err := c.Indexes(t.Context()); err != nil || len(all) != 1 || !all[0].AllKeys || all[0].Prefix != "" {
				t.Errorf("the indexes are %+v, %v", all, err)
			}
			token, err := c.CreateToken(t.Context(), api.TokenRequest{Name: "x", ReadAll: true, Write: []string{"a/"}})
			if err != nil || !slices.Equal(token.Read, []string{""}) || !slices.Equal(token.Write, []string{"a/"}) {
				t.Errorf("the token is %+v, %v", token, err)
			}
		})
	}
}

func TestEveryListingRefusesABoundWithoutThePrefix(t *testing.T) {
	november := client.Range{Prefix: "r/{b}/", Start: "2026-11", End: "2026-12"}
	for _, prefix := range []string{"", "app/"} {
		testnet.Run(t, "prefix "+prefix, func(t *testing.T) {
			_, whole := nodeAndClient(t, client.Config{})
			ctx, c := t.Context(), withOptionalPrefix(whole, prefix)
			opts := client.ListOptions{Prefix: november.Prefix, Start: november.Start, End: november.End}
			for call, err := range map[string]error{
				"List":     errorOf(keysOfQuery(c.List(ctx, opts))),
				"Txn.List": errorOf(c.Transact(ctx, client.NewTxn().List(november, 10).Put("x", nil))),
				"IfEmpty":  errorOf(c.Transact(ctx, client.NewTxn().IfEmpty(november))),
				"Tx.List":  c.Txn(ctx, func(tx *client.Tx) error { return errorOf(tx.List(ctx, november, 10)) }),
			} {
				if !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), `did you mean "r/{b}/2026-11"?`) {
					t.Errorf("%s: %v", call, err)
				}
			}
		})
	}
}
