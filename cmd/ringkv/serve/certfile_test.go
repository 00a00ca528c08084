package serve

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/testlog"
)

// issued is a certificate in PEM with its key.
type issued struct {
	cert, key []byte
	parsed    *x509.Certificate
	private   *ecdsa.PrivateKey
}

// issue returns a certificate that is valid from begin to end, signed by its issuer or, if that is nil, by itself.
func issue(t *testing.T, name string, begin, end time.Time, issuer *issued) *issued {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: begin, NotAfter: end, IsCA: issuer == nil, BasicConstraintsValid: true,
	}
	parent, signer := template, key
	if issuer != nil {
		parent, signer = issuer.parsed, issuer.private
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	text, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return &issued{
		cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: text}), parsed: parsed, private: key,
	}
}

// files are the paths of a certificate and its key.
type files struct{ cert, key string }

func newFiles(t *testing.T, cert, key []byte) files {
	t.Helper()
	f := files{filepath.Join(t.TempDir(), "tls.crt"), filepath.Join(t.TempDir(), "tls.key")}
	write(t, f.cert, cert)
	write(t, f.key, key)
	return f
}

func write(t *testing.T, path string, text []byte) {
	t.Helper()
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestLoad(t *testing.T) {
	now := time.Now()
	const day = 24 * time.Hour
	good, other := issue(t, "a", now.Add(-day), now.Add(day), nil), issue(t, "b", now.Add(-day), now.Add(day), nil)
	leaf := issue(t, "leaf", now.Add(-day), now.Add(day), good)
	old, early := issue(t, "a", now.Add(-2*day), now.Add(-day), nil), issue(t, "a", now.Add(day), now.Add(2*day), nil)
	mark := []byte("\ufeff")
	for name, c := range map[string]struct {
		cert, key []byte
		says      string // "": it is accepted
	}{
		"good":             {good.cert, good.key, ""},
		"chain":            {append(leaf.cert, good.cert...), leaf.key, ""},
		"both in each":     {append(good.cert, good.key...), append(good.cert, good.key...), ""},
		"chain reversed":   {append(bytes.Clone(good.cert), leaf.cert...), leaf.key, "put the node's certificate before its chain"},
		"key of another":   {good.cert, other.key, "does not belong to the first certificate"},
		"swapped":          {good.key, good.cert, "may be swapped"},
		"expired":          {old.cert, old.key, "expired on " + now.Add(-day).UTC().Format("2006-01-02") + " "},
		"not yet valid":    {early.cert, early.key, "is valid from " + now.Add(day).UTC().Format("2006-01-02") + " "},
		"empty":            {nil, good.key, "has no certificate in PEM"},
		"cut off":          {good.cert[:100], good.key, "block number 1 is cut off"},
		"chain cut off":    {slices.Concat(leaf.cert, good.cert[:100]), leaf.key, "block number 2 is cut off"},
		"chain of Notepad": {slices.Concat(mark, leaf.cert, mark, good.cert), slices.Concat(mark, leaf.key), ""},
		"too long":         {slices.Concat(leaf.cert, make([]byte, 1<<20), good.cert), leaf.key, "it is larger than 1048576 bytes"},
		"no key":           {good.cert, nil, "has no private key in PEM"},
		"encrypted key":    {good.cert, bytes.ReplaceAll(good.key, []byte("PRIVATE"), []byte("ENCRYPTED PRIVATE")), "openssl pkey"},
		"not certificate":  {bytes.ReplaceAll(good.key, []byte("PRIVATE KEY"), []byte("CERTIFICATE")), good.key, "x509: "},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFiles(t, c.cert, c.key)
			p, err := loadCertFiles(f.cert, f.key, slog.New(slog.DiscardHandler))
			switch {
			case (err == nil) != (c.says == ""):
				t.Errorf("error %v, want %q", err, c.says)
			case err != nil && (!strings.Contains(err.Error(), c.says) || !strings.Contains(err.Error(), filepath.Dir(f.cert)) && !strings.Contains(err.Error(), f.key)):
				t.Errorf("error %q does not name the file or %q", err, c.says)
			case err == nil && strings.HasPrefix(name, "chain") && len(p.Certificate().Certificate) != 2:
				t.Error("the chain is incomplete")
			}
		})
	}
}

func TestFilesThatCannotBeRead(t *testing.T) {
	c := issue(t, "a", time.Now().Add(-time.Hour), time.Now().Add(time.Hour), nil)
	f := newFiles(t, c.cert, c.key)
	for _, missing := range []files{{f.cert + "x", f.key}, {f.cert, f.key + "x"}} {
		if _, err := loadCertFiles(missing.cert, missing.key, nil); err == nil || !strings.Contains(err.Error(), "does not exist") {
			t.Errorf("missing file: %v", err)
		}
	}
	if _, err := loadCertFiles(filepath.Dir(f.cert), f.key, nil); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("directory: %v", err)
	}
	if os.PathSeparator != '/' {
		return
	}
	if err := os.Chmod(f.key, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := loadCertFiles(f.cert, f.key, nil); err == nil || !strings.Contains(err.Error(), "key file "+f.key+" has mode 0644") || !strings.Contains(err.Error(), "chmod 600 "+f.key) {
		t.Errorf("key that others can read: %v", err)
	}
}

// TestWatch replaces the files of a running node, step by step as an ACME client does, and then lets the certificate expire.

func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		first := issue(t, "first", time.Now().Add(-day), time.Now().Add(90*day), nil)
		f := newFiles(t, first.cert, first.key)
		var log testlog.Log
		p, err := loadCertFiles(f.cert, f.key, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { p.Watch(ctx); close(done) }()
		defer func() { cancel(); <-done }()
		// after waits, and checks which certificate is served and how many lines with a text were logged since the last call, and no others.
		after := func(d time.Duration, name, text string, lines int) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if served := p.Certificate().Leaf.Subject.CommonName; served != name {
				t.Errorf("%q is served, want %q", served, name)
			}
			got := log.Take()
			if all := strings.Count(got, "\n"); all != lines || lines > 0 && strings.Count(got, text) != lines {
				t.Errorf("want %q %d times:\n%s", text, lines, got)
			}
		}
		after(time.Minute, "first", "", 0)

		second := issue(t, "second", time.Now().Add(-day), time.Now().Add(14*day+2*time.Hour), nil)
		write(t, f.cert, second.cert)
		after(11*time.Second, "first", "", 0) // may be in the middle of a change
		write(t, f.key, second.key)
		after(11*time.Second, "second", "certificate replaced", 1)

		write(t, f.cert, second.cert[:100])
		after(time.Hour, "second", "new HTTPS certificate refused", 1)
		refused := p.Err()
		write(t, f.cert, second.cert)
		after(30*time.Minute, "second", "", 0)
		if refused == nil || p.Err() != nil {
			t.Errorf("Err returns %v for a file that is cut off, and %v for the mended one", refused, p.Err())
		}
		after(25*time.Hour, "second", "expires soon", 2)

		brief := issue(t, "brief", time.Now().Add(-day), time.Now().Add(time.Minute), nil)
		write(t, f.cert, brief.cert)
		write(t, f.key, brief.key)
		after(11*time.Second, "brief", "HTTPS certificate ", 2) // replaced, and expires soon
		after(25*time.Hour, "brief", "has expired", 2)

		third := issue(t, "third", time.Now().Add(-day), time.Now().Add(90*day), nil)
		write(t, f.cert, third.cert)
		write(t, f.key, third.key)
		after(time.Minute, "third", "certificate replaced", 1)
	})
}
