package client_test

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// TestEveryErrorIsDeclaredHere shows that programs need not import package api to match errors.
func TestEveryErrorIsDeclaredHere(t *testing.T) {
	here := declared(t, "sentinels.go")
	for name := range declared(t, "../errors.go") {
		if !here[name] {
			t.Errorf("api.%s has no equivalent in package client", name)
		}
	}
}

// declared returns the exported variables and types of a file.
func declared(t *testing.T, file string) map[string]bool {
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	names := make(map[string]bool)
	for _, d := range parsed.Decls {
		group, ok := d.(*ast.GenDecl)
		if !ok {
			continue
		}
		for _, spec := range group.Specs {
			switch s := spec.(type) {
			case *ast.ValueSpec:
				names[s.Names[0].Name] = true
			case *ast.TypeSpec:
				names[s.Name.Name] = true
			}
		}
	}
	return names
}

// TestStoredRefusal shows that the error of a repeated transaction says that it is the old one.
func TestStoredRefusal(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		pay := client.NewTxn().Add("acct/2", -1000, client.AtLeast(0)).IdempotencyKey("rent")
		for _, replayed := range []bool{false, true} {
			_, err := c.Transact(t.Context(), pay)
			var failed *client.Error
			if !errors.Is(err, client.ErrConditionFailed) || !errors.As(err, &failed) || failed.Replayed != replayed {
				t.Errorf("want replayed %v: %+v", replayed, err)
			}
			if _, err := c.Put(t.Context(), "acct/2", []byte("5000")); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestEndOfTheContextIsMatched(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		reason := errors.New("the user went home")
		ctx, cancel := context.WithCancelCause(t.Context())
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			cancel(reason)
			clienttest.WriteProblem(w, r, api.ErrUnavailable)
			return true
		})
		_, err := c.Get(ctx, "acct/1")
		if !errors.Is(err, context.Canceled) || !errors.Is(err, reason) {
			t.Errorf("while the client waits to repeat: %v", err)
		}
		if _, err = c.Get(ctx, "acct/1"); !errors.Is(err, context.Canceled) || !errors.Is(err, reason) {
			t.Errorf("before the request: %v", err)
		}
	})
}

func TestUnknownOutcomeIsSaidOnce(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
			w.WriteHeader(http.StatusGatewayTimeout)
			_, _ = w.Write([]byte(`{"type":"` + problemTypeBase + `unknown_outcome","status":504,"code":"unknown_outcome","outcome":"unknown","detail":"outcome unknown: node 2"}`))
			return true
		})
		_, err := c.Put(t.Context(), "k", nil)
		if !errors.Is(err, client.ErrUnknownOutcome) || strings.Count(err.Error(), "outcome unknown") != 1 {
			t.Error(err)
		}
	})
}

func TestItemInt(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		item, err := c.Get(t.Context(), "acct/2")
		if err != nil {
			t.Fatal(err)
		}
		if n, err := item.Int(); n != -7 || err != nil {
			t.Errorf("%d, %v", n, err)
		}
		if n, err := (client.Item{Value: []byte("seven")}).Int(); err == nil {
			t.Errorf("no number, but %d", n)
		}
	})
}
