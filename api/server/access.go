package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// askForCredential adds the header that a response with status 401 needs. A browser then asks for a password.
func askForCredential(h http.Header) {
	h.Set("WWW-Authenticate", `Basic realm="ringkv", charset="UTF-8"`)
}

// access finds out who has sent a request, and whether the credential is still valid.
type access struct {
	cfg     *Config
	tokens  tokenCache
	ctx     context.Context //nolint:containedctx // ends when the server stops
	waitCtx context.Context //nolint:containedctx // ends when Shutdown starts
}

// operator is the ID and name of the sender that knows the cluster's secret.
const operator = "operator"

// authenticate returns the rights of a credential. Errors: api.ErrUnauthorized; others if this node cannot tell.
func (a *access) authenticate(ctx context.Context, credential string) (*api.Token, error) {
	if credential == "" {
		return nil, fmt.Errorf("%w: send one as \"Authorization: Bearer TOKEN\", or as the password of Basic credentials", api.ErrUnauthorized)
	}
	if a.cfg.Authenticate(credential) {
		return &api.Token{ID: operator, Name: operator, Admin: true}, nil
	}
	token, err := a.tokens.find(ctx, credential)
	if errors.Is(err, api.ErrNotFound) {
		return nil, fmt.Errorf("%w: this one is unknown, expired or revoked", api.ErrUnauthorized)
	}
	return token, err
}

// credentialOf returns the token of r, "" if there is none.
func credentialOf(r *http.Request) string {
	if _, password, ok := r.BasicAuth(); ok {
		return password
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}

type senderKey struct{}

// senderOf returns the rights of the sender of r, nil if the server has no access control.
func senderOf(r *http.Request) *api.Token {
	sender, _ := r.Context().Value(senderKey{}).(*api.Token)
	return sender
}

// right is what a route requires of the sender.
type right uint8

const (
	rightAdmin   right = iota // everything
	rightMonitor              // the state of the cluster, without keys
	rightBackup               // backups, and what else an archiver sends
	rightAny                  // any valid token
	rightKeys                 // depends on the keys: the handler calls mayRead, mayWrite and the like
)

// authorize adds the check of a route's right to its handler.
func authorize(need right, handle echo.HandlerFunc) echo.HandlerFunc {
	if need == rightAny || need == rightKeys {
		return handle
	}
	return func(c *echo.Context) error {
		sender := senderOf(c.Request())
		switch {
		case sender == nil, sender.Admin, need == rightMonitor && sender.Monitor, need == rightBackup && sender.Backup:
			return handle(c)
		case need == rightMonitor:
			return missingRight(sender, "monitor")
		case need == rightBackup:
			return fmt.Errorf("%w: use a token from ringkv token create NAME --backup", missingRight(sender, "backup"))
		}
		return missingRight(sender, "admin")
	}
}

func missingRight(sender *api.Token, right string) error {
	return fmt.Errorf("%w: the token %q lacks the permission %q", api.ErrForbidden, sender.Name, right)
}

// mayRead returns an api.ErrForbidden unless the sender of r may read a key or lock.
func mayRead(r *http.Request, key []byte) error { return may(senderOf(r), "read", string(key)) }

// mayWrite returns an api.ErrForbidden unless the sender of r may write a key or lock.
func mayWrite(r *http.Request, key []byte) error { return may(senderOf(r), "write", string(key)) }

func may(sender *api.Token, right, key string) error {
	if sender == nil || sender.Admin {
		return nil
	}
	if slices.ContainsFunc(prefixesOf(sender, right), func(p string) bool { return strings.HasPrefix(key, p) }) {
		return nil
	}
	return fmt.Errorf("%w for %q", missingRight(sender, right), key)
}

func prefixesOf(sender *api.Token, right string) []string {
	switch right {
	case "write":
		return sender.Write
	case "append":
		return sender.Append
	}
	return sender.Read
}

// mayReadRange returns an api.ErrForbidden unless all keys in [low, high) begin with one prefix that the sender of r may read. high nil
// means no upper bound.
func mayReadRange(r *http.Request, low, high []byte) error {
	return mayRange(senderOf(r), "read", low, high)
}

func mayRange(sender *api.Token, right string, low, high []byte) error {
	if sender == nil || sender.Admin {
		return nil
	}
	for _, p := range prefixesOf(sender, right) {
		end := prefixEnd(p)
		if string(low) >= p && (end == nil || high != nil && string(high) <= string(end)) {
			return nil
		}
	}
	return fmt.Errorf("%w for all keys of the range that begins at %q", missingRight(sender, right), low)
}

// principal separates the idempotency keys of different programs. It is "" for the operator and without access control. Tokens
// with one principal may differ in their permissions, so a handler checks those before it looks for a stored response.
func principal(r *http.Request) string {
	if sender := senderOf(r); sender != nil && sender.ID != operator {
		return keyformat.Principal(credentialOf(r))
	}
	return ""
}

// credential returns the credential of r, "" if the server has no access control.
func (a *access) credential(r *http.Request) string {
	if !a.needsCredential(r) {
		return ""
	}
	return credentialOf(r)
}

// recheckInterval is how often the credential of an open stream is checked.
const recheckInterval = time.Second

var errRevoked = errors.New("the access token was revoked or has expired")

// whileValid calls end when a credential is no longer valid, until stop is called. Without a credential it does nothing.
func (a *access) whileValid(credential string, end func()) (stop func()) {
	return a.checkEvery(recheckInterval, credential, end)
}

// checkEvery is whileValid with another interval.
func (a *access) checkEvery(interval time.Duration, credential string, end func()) (stop func()) {
	if credential == "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(a.ctx)
	var check func()
	check = func() {
		if ctx.Err() != nil {
			return
		}
		if _, err := a.authenticate(ctx, credential); errors.Is(err, api.ErrUnauthorized) {
			end()
			return
		}
		time.AfterFunc(interval, check)
	}
	first := time.AfterFunc(interval, check)
	return func() {
		cancel()
		first.Stop() // a pipeline of AUTH would otherwise pile up timers
	}
}
