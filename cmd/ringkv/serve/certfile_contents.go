package serve

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/userfile"
)

// maxFileBytes is far more than a certificate with its chain has.
const maxFileBytes = 1 << 20

// contents are those of both files.
type contents struct {
	certPath, keyPath string
	cert, key         []byte
}

// read returns the contents of the files. It refuses a key that others than its owner can read.
func (p *certFiles) read() (*contents, error) {
	c := &contents{certPath: p.certPath, keyPath: p.keyPath}
	var err error
	if c.cert, err = readFile("certificate", p.certPath, false); err != nil {
		return nil, err
	}
	c.key, err = readFile("key", p.keyPath, true)
	return c, err
}

func readFile(what, path string, private bool) ([]byte, error) {
	info, err := os.Stat(path) // first, because opening a pipe could block
	if err != nil {
		return nil, unreadable(what, path, err)
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s file %s is not a regular file", what, path)
	}
	if private {
		if err := secret.CheckMode(what+" file", path, info); err != nil {
			return nil, err
		}
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, unreadable(what, path, err)
	}
	defer f.Close()
	text, err := userfile.ReadAll(f, maxFileBytes)
	if err != nil {
		return nil, unreadable(what, path, err)
	}
	return text, nil
}

func unreadable(what, path string, err error) error {
	switch {
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("%s file %s does not exist: check the path", what, path)
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("%s file %s cannot be read by the node's user: make that user its owner", what, path)
	}
	return fmt.Errorf("read the %s file %s: %w", what, path, err)
}

func (c *contents) hash() [sha256.Size]byte {
	cert, key := sha256.Sum256(c.cert), sha256.Sum256(c.key)
	return sha256.Sum256(append(cert[:], key[:]...))
}

// parse returns the certificate if it can be served at this time.
func (c *contents) parse(now time.Time) (*tls.Certificate, error) {
	certPEM, certs, err := blocks(c.certPath, c.cert)
	if err != nil {
		return nil, err
	}
	keyPEM, keys, err := blocks(c.keyPath, c.key)
	if err != nil {
		return nil, err
	}
	isKey := func(kind string) bool { return strings.HasSuffix(kind, "PRIVATE KEY") }
	switch {
	case !slices.Contains(certs, "CERTIFICATE") && slices.ContainsFunc(certs, isKey):
		return nil, fmt.Errorf("%s has a private key in place of a certificate: --tls-cert and --tls-key may be swapped", c.certPath)
	case !slices.Contains(certs, "CERTIFICATE"):
		return nil, fmt.Errorf("%s has no certificate in PEM, which begins with -----BEGIN CERTIFICATE-----", c.certPath)
	case !slices.ContainsFunc(keys, isKey):
		return nil, fmt.Errorf("%s has no private key in PEM, which begins with -----BEGIN PRIVATE KEY-----", c.keyPath)
	case slices.Contains(keys, "ENCRYPTED PRIVATE KEY") || bytes.Contains(keyPEM, []byte("\nProc-Type: 4,ENCRYPTED")):
		return nil, fmt.Errorf("the key in %s is encrypted: decrypt it with `openssl pkey`", c.keyPath)
	}
	cert, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil && strings.Contains(err.Error(), "does not match") {
		return nil, fmt.Errorf("the key in %s does not belong to the first certificate in %s: "+
			"name the key with which it was requested, and put the node's certificate before its chain", c.keyPath, c.certPath)
	}
	if err != nil {
		return nil, fmt.Errorf("%s with the key in %s: %w", c.certPath, c.keyPath, err)
	}
	const day = "2006-01-02 15:04 MST"
	if now.After(cert.Leaf.NotAfter) {
		return nil, fmt.Errorf("the certificate in %s expired on %s: renew it, or start without --tls-cert and --tls-key",
			c.certPath, cert.Leaf.NotAfter.Format(day))
	}
	if now.Before(cert.Leaf.NotBefore) {
		return nil, fmt.Errorf("the certificate in %s is valid from %s, but this machine's clock says %s: correct the clock, or wait",
			c.certPath, cert.Leaf.NotBefore.Format(day), now.UTC().Format(day))
	}
	return &cert, nil
}

// blocks returns the PEM blocks of a file in the strict form that crypto/tls reads, and their types.
func blocks(path string, text []byte) (strict []byte, types []string, err error) {
	all, err := userfile.PEM(text)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, block := range all {
		strict, types = append(strict, pem.EncodeToMemory(block)...), append(types, block.Type)
	}
	return strict, types, nil
}
