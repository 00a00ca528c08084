package client_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// securedNode answers every request that has the token "shop" or the operator's credential, and closes the connection.
func securedNode(t *testing.T, s secret.Secret) (addr string, keys *secret.Keys) {
	t.Helper()
	keys = secret.NewKeys([]secret.Secret{s}, nil, time.Now)
	return serveTLS(t, keys, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		if !hasToken(r, "shop") && !keys.IsOperator(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")) {
			clienttest.WriteProblem(w, r, api.ErrUnauthorized)
			return
		}
		w.Header().Set("ETag", `"7"`)
	}), keys
}

func serveTLS(t *testing.T, keys *secret.Keys, serve http.HandlerFunc) (addr string) {
	time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // virtual time begins before the authorities are valid
	node := &httptest.Server{
		Listener: tls.NewListener(testnet.Listen(t), keys.HTTPS()),
		Config:   &http.Server{Handler: asNode(serve), ErrorLog: log.New(io.Discard, "", 0)},
	}
	node.Start()
	t.Cleanup(node.Close)
	return node.Listener.Addr().String()
}

func writePrivate(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func caText(s secret.Secret) string { return string(secret.CA([]secret.Secret{s})) }

// bothTransports returns the errors of a request and of a stream.
func bothTransports(t *testing.T, c *client.Client) [2]error {
	_, got := c.Get(t.Context(), "k")
	stream, streamed := c.Backup(t.Context(), "")
	if streamed == nil {
		_ = stream.Close()
	}
	return [2]error{got, streamed}
}

// isUntrusted reports whether a certificate was refused for its authority, and not for its dates or names.
func isUntrusted(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError)) && errors.As(err, new(x509.UnknownAuthorityError))
}

func configFromEnv(t *testing.T, caFile string) client.Config {
	t.Helper()
	t.Setenv("RINGKV_CA", caFile)
	t.Setenv("RINGKV_TOKEN", "shop")
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// TestClientTakesANewAuthority shows that a new secret costs no attempt, and that a file in the middle of a change does no lasting harm.
func TestClientTakesANewAuthority(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		for name, way := range map[string]struct {
			text   func(secret.Secret) string
			config func(file string) client.Config
		}{
			"CAFile":     {caText, func(file string) client.Config { return client.Config{CAFile: file, Token: "shop"} }},
			"RINGKV_CA":  {caText, func(file string) client.Config { return configFromEnv(t, file) }},
			"SecretFile": {secret.Secret.Line, func(file string) client.Config { return client.Config{SecretFile: file} }},
		} {
			old, next, file := secret.New(), secret.New(), filepath.Join(t.TempDir(), "file")
			addr, keys := securedNode(t, old)
			writePrivate(t, file, way.text(old))
			cfg := way.config(file)
			cfg.Nodes, cfg.Direct, cfg.MaxAttempts = []string{addr}, true, 1
			c := newClient(t, cfg)
			for _, damage := range []func(){
				func() { writePrivate(t, file, "") }, func() { writePrivate(t, file, way.text(next)[:40]) }, func() { _ = os.Remove(file) },
			} {
				damage()
				keys.Set([]secret.Secret{next})
				if errs := bothTransports(t, c); !isUntrusted(errs[0]) || !isUntrusted(errs[1]) {
					t.Errorf("%s, an unknown secret: %v", name, errs)
				}
				keys.Set([]secret.Secret{old})
				if errs := bothTransports(t, c); errs != [2]error{} {
					t.Errorf("%s, the known secret beside a damaged file: %v", name, errs)
				}
			}
			writePrivate(t, file, way.text(next))
			keys.Set([]secret.Secret{next, old})
			if errs := bothTransports(t, c); errs != [2]error{} {
				t.Errorf("%s, the new secret: %v", name, errs)
			}
			keys.Set([]secret.Secret{old, next})
			if errs := bothTransports(t, c); !isUntrusted(errs[0]) || !isUntrusted(errs[1]) {
				t.Errorf("%s, the deleted secret: %v", name, errs)
			}
		}
	})
}

// TestOwnAuthoritiesAreNotReplaced shows that a program which changes the authorities of the environment keeps its own.
func TestOwnAuthoritiesAreNotReplaced(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		own, other, file := secret.New(), secret.New(), filepath.Join(t.TempDir(), "ca.pem")
		addr, _ := securedNode(t, other)
		writePrivate(t, file, caText(other))
		cfg := configFromEnv(t, file)
		cfg.Nodes, cfg.Direct, cfg.MaxAttempts, cfg.TLS = []string{addr}, true, 1, secret.ClientTLS([]secret.Secret{own})
		if _, err := newClient(t, cfg).Get(t.Context(), "k"); !isUntrusted(err) {
			t.Error(err)
		}
	})
}

// TestUntrustedNodeIsNotCalledDown has one node down, whose error must not hide that of the certificate.
func TestUntrustedNodeIsNotCalledDown(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		addr, _ := securedNode(t, secret.New())
		down := deadAddr(t)
		for _, nodes := range [][]string{{down, addr}, {addr, down}} {
			cfg := client.Config{Nodes: nodes, Direct: true, MaxAttempts: 2, TLS: secret.ClientTLS([]secret.Secret{secret.New()})}
			for _, err := range bothTransports(t, newClient(t, cfg)) {
				if !isUntrusted(err) || errors.Is(err, client.ErrNoNode) {
					t.Errorf("%v: %v", nodes, err)
				}
			}
		}
	})
}

func TestBadAuthorityFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	writePrivate(t, file, "something else")
	for want, cfg := range map[string]client.Config{
		"CAFile: " + file:                 {CAFile: file},
		"SecretFile: secret file " + file: {SecretFile: file},
		"HTTPClient":                      {CAFile: file, HTTPClient: http.DefaultClient},
	} {
		cfg.Nodes = []string{"127.0.0.1:1"}
		if _, err := client.New(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// TestNewTokenAvoidsConnectionsOfADeletedAuthority has a node with a deleted secret, which keeps its connections open.
func TestNewTokenAvoidsConnectionsOfADeletedAuthority(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		old, next, dir := secret.New(), secret.New(), t.TempDir()
		file := func(name string) string { return filepath.Join(dir, name) }
		write := func(s secret.Secret, token string) {
			writePrivate(t, file("secret"), s.Line())
			writePrivate(t, file("ca"), caText(s))
			writePrivate(t, file("token"), token)
		}
		addr := serveTLS(t, secret.NewKeys([]secret.Secret{old}, nil, time.Now), func(w http.ResponseWriter, r *http.Request) {
			if hasToken(r, "next") || hasToken(r, next.Operator()) {
				t.Error("the new token was sent to a node with the deleted secret")
			}
			clienttest.WriteProblem(w, r, api.ErrUnauthorized)
		})
		for _, cfg := range []client.Config{{SecretFile: file("secret")}, {CAFile: file("ca"), TokenFile: file("token")}} {
			write(old, "old")
			cfg.Nodes, cfg.Direct, cfg.MaxAttempts = []string{addr}, true, 2
			c := newClient(t, cfg)
			write(next, "next")
			if _, err := c.Get(t.Context(), "k"); err == nil {
				t.Error("no error")
			}
		}
	})
}

// TestFilesStayWhenTheDirectoryChanges has another authority under the same relative name.
func TestFilesStayWhenTheDirectoryChanges(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		own, other := secret.New(), secret.New()
		addr, _ := securedNode(t, other)
		enter := func(s secret.Secret) {
			t.Chdir(t.TempDir())
			writePrivate(t, "secret", s.Line())
			writePrivate(t, "ca", caText(s))
		}
		enter(own)
		var clients []*client.Client
		for _, cfg := range []client.Config{{SecretFile: "secret"}, {CAFile: "ca", Token: "shop"}, configFromEnv(t, "ca")} {
			cfg.Nodes, cfg.Direct, cfg.MaxAttempts = []string{addr}, true, 1
			clients = append(clients, newClient(t, cfg))
		}
		enter(other)
		for i, c := range clients {
			if _, err := c.Get(t.Context(), "k"); !isUntrusted(err) {
				t.Errorf("client %d: %v", i, err)
			}
		}
	})
}
