package systemtest

import (
	"errors"
	"reflect"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

const auditJournal = "audit/{1}"

// releasedTokens are the tokens that a release has created. The cluster has only their hashes, so they work with any secret.
type releasedTokens struct {
	Limited  api.Token `json:"limited"`
	Appender api.Token `json:"appender"`
}

// createTokens creates a token with a limit, and one that may only append.
func createTokens(t *testing.T, c *client.Client) releasedTokens {
	t.Helper()
	limited, err := c.CreateToken(t.Context(), api.TokenRequest{Name: "reports", Read: []string{"site/"}, MaxWork: 5000})
	if err != nil {
		t.Fatal(err)
	}
	appender, err := c.CreateToken(t.Context(), api.TokenRequest{Name: "auditor", Append: []string{"audit/"}})
	if err != nil {
		t.Fatal(err)
	}
	return releasedTokens{limited, appender}
}

// check checks that a secured node knows the limit and the permissions of each token, and grants no more than those.
func (r releasedTokens) check(f *fleet.Fleet) {
	t := f.T
	t.Helper()
	limited := bearerOf(f, r.Limited)
	if _, err := limited.Get(t.Context(), "site/updated"); err != nil {
		t.Errorf("a get with the limited token: %v", err)
	}
	if _, err := limited.Put(t.Context(), "site/updated", nil); !errors.Is(err, api.ErrForbidden) {
		t.Errorf("a put with the limited token: %v, want it forbidden", err)
	}
	appender := bearerOf(f, r.Appender)
	if _, err := appender.Transact(t.Context(), client.NewTxn().Append(auditJournal, []byte("today"))); err != nil {
		t.Errorf("an append with the permission to append: %v", err)
	}
	if err := appender.Delete(t.Context(), client.EntryKey(auditJournal, 1)); !errors.Is(err, api.ErrForbidden) {
		t.Errorf("a delete with the permission to append: %v, want it forbidden", err)
	}
}

// bearerOf returns a client with a token, and checks that the node describes the token as the release did.
func bearerOf(f *fleet.Fleet, want api.Token) *client.Client {
	t := f.T
	t.Helper()
	tlsConfig, _ := fleet.Credentials()
	c, err := client.New(client.Config{Nodes: f.Addrs(), TLS: tlsConfig, Token: want.Token})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	want.Token = ""
	if got, err := c.OwnToken(t.Context()); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the token is %+v, %v; want %+v", got, err, want)
	}
	return c
}
