package client

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringkv/ringkv/internal/secret"
)

// credential is the access token of a client, and the authorities that it trusts. It is safe for concurrent use.
type credential struct {
	tokenFile, caFile, secretFile string // "" for none

	current atomic.Pointer[string]     // the token: never nil; "" for none
	tls     atomic.Pointer[tls.Config] // nil without TLS; replaced only when the authorities change
	reading sync.Mutex                 // so that an older content of a file does not replace a newer one

	mu     sync.Mutex        // guards doubts
	doubts map[string]string // the token of each idempotency key whose call has ended with an unknown outcome
}

// maxDoubts bounds credential.doubts. Beyond it, any one is forgotten for a new one.
const maxDoubts = 10_000

func newCredential(cfg *Config) (*credential, error) {
	c := &credential{tokenFile: cfg.TokenFile, caFile: cfg.CAFile, secretFile: cfg.SecretFile, doubts: make(map[string]string)}
	if c.tokenFile == cfg.envFile && cfg.Token != cfg.envToken { // the program has put its own token in place of the environment's
		c.tokenFile = ""
	}
	hasRoots := cfg.TLS != nil && cfg.TLS.RootCAs != nil
	if c.caFile == "" && hasRoots && cfg.TLS.RootCAs.Equal(cfg.envRoots) { // the program has not changed those of the environment
		c.caFile = cfg.envCA
	}
	c.tokenFile, c.caFile, c.secretFile = absolute(c.tokenFile), absolute(c.caFile), absolute(c.secretFile)
	c.current.Store(new(cfg.Token))
	if cfg.usesTLS() {
		first := cmp.Or(cfg.TLS.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
		first.DynamicRecordSizingDisabled = true // otherwise the first requests are split, and each part costs a system call
		c.tls.Store(first)
	}
	var err error
	switch {
	case c.secretFile != "":
		c.tokenFile, c.caFile = "", ""
		err = c.readSecret()
	case c.caFile != "" && !hasRoots:
		err = c.readCA()
	}
	if err == nil && c.tokenFile != "" && cfg.Token == "" {
		err = c.readToken()
	}
	return c, err
}

// absolute returns a path that names the same file after the program has changed its directory.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil && path != "" {
		return abs
	}
	return path
}

func (c *credential) readToken() error {
	token, err := secret.ReadToken(c.tokenFile)
	if err != nil {
		return fmt.Errorf("TokenFile: %w", err)
	}
	c.current.Store(&token)
	return nil
}

func (c *credential) readCA() error {
	text, err := secret.ReadCA(c.caFile)
	if err != nil {
		return fmt.Errorf("CAFile: %w", err)
	}
	found, err := secret.TrustCA(text)
	if err != nil {
		return fmt.Errorf("CAFile: %s: %w", c.caFile, err)
	}
	c.trust(found)
	return nil
}

func (c *credential) readSecret() error {
	secrets, err := secret.Read(c.secretFile)
	if err != nil {
		return fmt.Errorf("SecretFile: %w", err)
	}
	c.trust(secret.ClientTLS(secrets))
	c.current.Store(new(secrets[0].Operator()))
	return nil
}

// trust takes over the authorities of found, and its server name if there is none yet.
func (c *credential) trust(found *tls.Config) {
	next := c.tls.Load().Clone()
	if found.RootCAs.Equal(next.RootCAs) && (next.ServerName != "" || found.ServerName == "") {
		return
	}
	next.RootCAs, next.ServerName = found.RootCAs, cmp.Or(next.ServerName, found.ServerName)
	c.tls.Store(next)
}

// reread reads all files again. One that cannot be used may be in the middle of a change: what was read before stays, and the next
// refusal reads it again. The authorities change before the token, so a request with a new token sees the new authorities.
func (c *credential) reread() {
	c.reading.Lock()
	defer c.reading.Unlock()
	try := func(file string, read func() error) {
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() { // a pipe would block
			_ = read() // the refusal says enough
		}
	}
	try(c.secretFile, c.readSecret)
	try(c.caFile, c.readCA)
	try(c.tokenFile, c.readToken)
}

// token returns the token for the next request, "" for none.
func (c *credential) token() string { return *c.current.Load() }

// replaced takes the status of a response to a request with the token sent. If that is a refusal of the token, it reads the files again,
// and reports whether there is another token to try. Nodes refuse with 429 once an address has sent many wrong tokens.
func (c *credential) replaced(sent string, status int) bool {
	refused := status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusTooManyRequests
	if !refused || c.tokenFile == "" && c.secretFile == "" {
		return false
	}
	c.reread()
	return c.token() != sent
}

// inDoubt returns the token of an earlier call with this idempotency key, if its outcome is unknown. Under a token with another
// principal, the write could happen twice.
func (c *credential) inDoubt(key string) (token string, ok bool) {
	if key == "" || c.tokenFile == "" {
		return "", false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	token, ok = c.doubts[key]
	return token, ok
}

// ended records for inDoubt how a call with this idempotency key and token has ended.
func (c *credential) ended(key, token string, unknown bool) {
	if key == "" || c.tokenFile == "" {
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
		return errors.New("the token contains a character that is not allowed in a header")
	}
	return nil
}
