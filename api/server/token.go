package server

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
)

// Tokens stores access tokens by their hashes. Its methods must be safe for concurrent use.
type Tokens interface {
	// CreateToken stores a token. t has no ID yet; ttl 0 means that it does not expire. Errors: as Store.Put.
	CreateToken(ctx context.Context, hash [32]byte, t api.Token, ttl time.Duration) (api.Token, error)
	// FindToken returns the token with this hash. Errors: api.ErrNotFound.
	FindToken(ctx context.Context, hash [32]byte) (api.Token, error)
	// Tokens returns all tokens.
	Tokens(ctx context.Context) ([]api.Token, error)
	// RevokeToken deletes a token. Errors: api.ErrNotFound, and as Store.Put.
	RevokeToken(ctx context.Context, id string) error
}

// WithTokens enables access tokens. Without it, only the operator's credential is valid, and the routes return 503 not_ready.
func WithTokens(t Tokens) Option { return func(s *Server) { s.tokens.stored = t } }

// tokenCache finds tokens, and keeps each for up to cachedFor.
type tokenCache struct {
	stored Tokens // may be nil

	mu    sync.Mutex // guards what follows
	known map[[32]byte]cachedToken
}

type cachedToken struct {
	token *api.Token
	until time.Time
}

const (
	cachedFor       = time.Second
	maxCachedTokens = 10_000
)

// find returns the rights of a token. Errors: api.ErrNotFound.
func (c *tokenCache) find(ctx context.Context, text string) (*api.Token, error) {
	if c.stored == nil {
		return nil, api.ErrNotFound
	}
	hash := sha256.Sum256([]byte(text))
	now := time.Now()
	c.mu.Lock()
	cached, ok := c.known[hash]
	c.mu.Unlock()
	if ok && now.Before(cached.until) {
		return cached.token, nil
	}
	token, err := c.stored.FindToken(ctx, hash)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil || len(c.known) >= maxCachedTokens {
		c.known = make(map[[32]byte]cachedToken)
	}
	keep := cachedFor
	if token.ExpiresInMs > 0 {
		keep = min(keep, time.Duration(token.ExpiresInMs)*time.Millisecond)
	}
	c.known[hash] = cachedToken{&token, now.Add(keep)}
	return &token, nil
}

func (s *Server) tokenRoutes() []route {
	return []route{
		{http.MethodGet, api.PathTokens, s.listTokens},
		{http.MethodPost, api.PathTokens, s.createToken},
		{http.MethodDelete, api.PathTokens + "/{id}", s.revokeToken},
		{http.MethodGet, api.PathSelf, s.self},
	}
}

var errNoTokens = detailed{api.ErrNotReady, "this cluster has no access control: start its nodes with --secret-file"}

// withTokens parses the query, which must be empty, and calls fn if there are tokens.
func (s *Server) withTokens(c echo.Context, fn func(ctx context.Context) error) error {
	r := c.Request()
	if _, err := parseQuery(r.URL.RawQuery, noParams); err != nil {
		return err
	}
	if s.tokens.stored == nil || s.cfg.Authenticate == nil {
		return errNoTokens
	}
	ctx, cancel := s.withTimeout(r)
	defer cancel()
	return fn(ctx)
}

// listTokens answers GET /v1/auth/tokens.
func (s *Server) listTokens(c echo.Context) error {
	return s.withTokens(c, func(ctx context.Context) error {
		list, err := s.tokens.stored.Tokens(ctx)
		if err != nil {
			return err
		}
		if list == nil {
			list = []api.Token{}
		}
		return s.writeJSON(c, &api.Tokens{Tokens: list})
	})
}

const maxTokenBody = 256 << 10

// createToken answers POST /v1/auth/tokens.
func (s *Server) createToken(c echo.Context) error {
	return s.withTokens(c, func(ctx context.Context) error {
		body, err := readSmallBody(c.Request(), maxTokenBody)
		if err != nil {
			return err
		}
		token, ttl, err := parseTokenRequest(body)
		if err != nil {
			return err
		}
		var random [32]byte
		_, _ = rand.Read(random[:]) // never fails
		text := "rkv-" + base64.RawURLEncoding.EncodeToString(random[:])
		if token, err = s.tokens.stored.CreateToken(ctx, sha256.Sum256([]byte(text)), token, ttl); err != nil {
			return err
		}
		c.Set(auditSubject, token.ID)
		c.Set(auditSubjectName, token.Name)
		token.Token = text
		answer, err := json.Marshal(&token)
		if err != nil {
			return err
		}
		return s.writeBody(c, http.StatusCreated, s.fixed.json, append(answer, '\n'))
	})
}

// parseTokenRequest checks the body of a request for a new token.
func parseTokenRequest(body []byte) (token api.Token, ttl time.Duration, err error) {
	var req api.TokenRequest
	d := json.NewDecoder(strings.NewReader(string(body)))
	d.DisallowUnknownFields()
	if err := d.Decode(&req); err != nil || d.More() {
		return token, 0, &api.InvalidError{Where: "body", Detail: fmt.Sprintf("is not a token request: %v", err)}
	}
	switch {
	case req.Name == "" || len(req.Name) > api.MaxTokenNameBytes:
		return token, 0, &api.InvalidError{Where: "name", Detail: fmt.Sprintf("must be 1 to %d bytes long", api.MaxTokenNameBytes)}
	case len(req.Read)+len(req.Write) > api.MaxTokenPrefixes:
		return token, 0, &api.InvalidError{Where: "read and write", Detail: fmt.Sprintf("must have up to %d prefixes together", api.MaxTokenPrefixes)}
	case len(req.Read)+len(req.Write) == 0 && !req.Monitor && !req.Admin:
		return token, 0, &api.InvalidError{Where: "body", Detail: "gives no right: set read, write, monitor or admin"}
	}
	for _, prefix := range append(req.Read, req.Write...) {
		if err := checkLimit("prefix", len(prefix), api.MaxKeyBytes); err != nil {
			return token, 0, err
		}
	}
	if req.TTL != "" {
		ttl, err = time.ParseDuration(req.TTL)
		if err != nil || ttl < time.Second || ttl > api.MaxTTL {
			return token, 0, &api.InvalidError{Where: "ttl", Detail: "must be a duration from 1s to 87600h, for example 720h"}
		}
	}
	return api.Token{Name: req.Name, Read: orEmpty(req.Read), Write: orEmpty(req.Write), Monitor: req.Monitor, Admin: req.Admin}, ttl, nil
}

// orEmpty returns a list whose JSON is an array, never null.
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// revokeToken answers DELETE /v1/auth/tokens/{id}.
func (s *Server) revokeToken(c echo.Context) error {
	return s.withTokens(c, func(ctx context.Context) error {
		id := strings.TrimPrefix(c.Request().URL.Path, api.PathTokens+"/")
		c.Set(auditSubject, id)
		err := s.tokens.stored.RevokeToken(ctx, id)
		if errors.Is(err, api.ErrNotFound) {
			return detailed{api.ErrNotFound, "no access token has this id"}
		}
		if err != nil {
			return err
		}
		return c.NoContent(http.StatusNoContent)
	})
}

// self answers GET /v1/auth/self with the sender's own rights.
func (s *Server) self(c echo.Context) error {
	return s.withTokens(c, func(context.Context) error {
		sender := api.Token{Name: "anonymous", Admin: true} // plain HTTP during the transition
		if known := senderOf(c.Request()); known != nil {
			sender = *known
		}
		sender.Read, sender.Write = orEmpty(sender.Read), orEmpty(sender.Write)
		return s.writeJSON(c, &sender)
	})
}
