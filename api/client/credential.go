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

	mu     sync.Mutex        // guards doubts
	doubts map[string]string // the token of each idempotency key whose call has ended with an unknown outcome
}

// maxDoubts bounds credential.doubts. Beyond it, any one is forgotten for a new one.
const maxDoubts = 10_000

func newCredential(cfg *Config) (*credential, error) {
	c, token := &credential{file: cfg.TokenFile, doubts: make(map[string]string)}, cfg.Token
	if c.file == cfg.envFile && token != cfg.envToken { // the program has put its own token in place of the environment's
		c.file = ""
	}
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

// inDoubt returns the token of an earlier call with this idempotency key, if its outcome is unknown. Nodes keep the keys of each token
// apart, so under another one the write could happen twice.
func (c *credential) inDoubt(key string) (token string, ok bool) {
	if key == "" || c.file == "" {
		return "", false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	token, ok = c.doubts[key]
	return token, ok
}

// ended records for inDoubt how a call with this idempotency key and token has ended.
func (c *credential) ended(key, token string, unknown bool) {
	if key == "" || c.file == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.doubts, key)
	if !unknown {
		return
	}
	for other := range c.doubts {
		if len(c.doubts) < maxDoubts {
			break
		}
		delete(c.doubts, other)
	}
	c.doubts[key] = token
}

func checkToken(token string) error {
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return errors.New("the token has a character that a header cannot have")
	}
	return nil
}
