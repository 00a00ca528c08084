package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
)

// nodeTokens adapts a cluster node to Tokens.
type nodeTokens struct{ n *cluster.Node }

// TokensOf returns the access tokens of n's cluster.
func TokensOf(n *cluster.Node) Tokens { return nodeTokens{n} }

func (s nodeTokens) CreateToken(ctx context.Context, hash [32]byte, t api.Token, ttl time.Duration) (api.Token, error) {
	created, err := s.n.CreateToken(ctx, hash, cluster.TokenRights{Name: t.Name, Read: t.Read, Write: t.Write, Monitor: t.Monitor, Admin: t.Admin}, ttl)
	if err != nil {
		return api.Token{}, nodeError(err)
	}
	return nodeToken(&created), nil
}

func (s nodeTokens) FindToken(ctx context.Context, hash [32]byte) (api.Token, error) {
	t, err := s.n.FindToken(ctx, hash)
	if errors.Is(err, cluster.ErrNotFound) {
		return api.Token{}, api.ErrNotFound
	}
	if err != nil { // nothing was done, whatever the request was
		return api.Token{}, fmt.Errorf("%w: this node cannot check access tokens at the moment: %w", api.ErrUnavailable, err)
	}
	return nodeToken(&t), nil
}

func (s nodeTokens) Tokens(context.Context) ([]api.Token, error) {
	stored, err := s.n.Tokens()
	if err != nil {
		return nil, nodeError(err)
	}
	list := make([]api.Token, len(stored))
	for i := range stored {
		list[i] = nodeToken(&stored[i])
	}
	return list, nil
}

func (s nodeTokens) RevokeToken(ctx context.Context, id string) error {
	if err := s.n.RevokeToken(ctx, id); err != nil {
		return nodeError(err)
	}
	return nil
}

func (s nodeTokens) TokensAreCurrent(ctx context.Context) bool { return s.n.TokensAreCurrent(ctx) }

func nodeToken(t *cluster.Token) api.Token {
	token := api.Token{ID: t.ID, Name: t.Name, Read: orEmpty(t.Read), Write: orEmpty(t.Write), Monitor: t.Monitor, Admin: t.Admin}
	if t.TTL > 0 {
		token.ExpiresInMs = api.TTLMillis(t.TTL)
	}
	return token
}
