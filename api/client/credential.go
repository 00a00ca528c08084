package client

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringkv/ringkv/internal/secret"
)

// credential is the access token of a client. It is safe for concurrent use.
type credential struct {
	file    string                 // "" if the token cannot be replaced
	current atomic.Pointer[string] // never nil; "" for none
	reading sync.Mutex             // so that an older content of the file does not replace a newer one
}

func newCredential(cfg *Config) (*credential, error) {
	c, token := &credential{file: cfg.TokenFile}, cfg.Token
	if token == "" && c.file != "" {
		var err error
		if token, err = secret.ReadToken(c.file); err != nil {
			return nil, fmt.Errorf("TokenFile: %w", err)
		}
	}
	c.current.Store(&token)
	return c, nil
}

// token returns the token for the next request, "" for none.
func (c *credential) token() string { return *c.current.Load() }

// replaced takes the status of a response to a request with the token sent. If that is a refusal of the token, it reads the file again, and
// reports whether there is another token to try. Nodes refuse with 429 once an address has sent many wrong tokens.
func (c *credential) replaced(sent string, status int) bool {
	if c.file == "" || status != http.StatusUnauthorized && status != http.StatusTooManyRequests {
		return false
	}
	c.reading.Lock()
	defer c.reading.Unlock()
	if info, err := os.Stat(c.file); err == nil && info.Mode().IsRegular() { // a pipe would block
		if token, err := secret.ReadToken(c.file); err == nil { // otherwise it is being replaced; the refusal says enough
			c.current.Store(&token)
		}
	}
	return c.token() != sent
}

func checkToken(token string) error {
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return errors.New("the token has a character that a header cannot have")
	}
	return nil
}
