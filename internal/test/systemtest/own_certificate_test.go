package systemtest

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// company issues certificates for 127.0.0.1, as an authority outside the cluster.
type company struct{ secrets []secret.Secret }

// writeCertificate writes a new certificate with its chain, and its key.
func (c company) writeCertificate(t *testing.T, certPath, keyPath string) {
	t.Helper()
	c.writeOldCertificate(t, certPath, keyPath, 0)
}

// writeOldCertificate writes a certificate of some age. They are valid for a year.
func (c company) writeOldCertificate(t *testing.T, certPath, keyPath string, age time.Duration) {
	t.Helper()
	cert, err := secret.NewKeys(c.secrets, []string{"127.0.0.1"}, func() time.Time { return time.Now().Add(-age) }).HTTPS().GetCertificate(&tls.ClientHelloInfo{})
	if err != nil {
		t.Fatal(err)
	}
	var chain []byte
	for _, der := range cert.Certificate {
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	for path, text := range map[string][]byte{certPath: chain, keyPath: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// serial returns the serial number of the certificate that addr serves to clients that trust the company.
func (c company) serial(addr string) (string, error) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(secret.CA(c.secrets))
	conn, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12})
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].SerialNumber.String(), nil
}

// TestOwnCertificate serves a certificate of another authority and replaces it, while clients that trust the secret go on working.
func TestOwnCertificate(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	outside := company{[]secret.Secret{secret.New()}}
	certPath, keyPath := filepath.Join(t.TempDir(), "tls.crt"), filepath.Join(t.TempDir(), "tls.key")
	outside.writeCertificate(t, certPath, keyPath)
	f := newSecuredFleet(t, 1)
	f.Extra = []string{"--tls-cert", certPath, "--tls-key", keyPath}
	f.Start(0)
	f.Ready(0)
	c := f.Client()
	defer c.Close()
	if _, err := c.Put(t.Context(), "a", []byte("1")); err != nil {
		t.Errorf("a client that trusts the cluster's authority: %v", err)
	}
	first, err := outside.serial(f.Nodes[0].HTTP)
	if err != nil {
		t.Fatalf("a client that trusts the other authority: %v", err)
	}
	outside.writeCertificate(t, certPath, keyPath)
	f.Eventually("the new certificate is served", func() bool {
		serial, err := outside.serial(f.Nodes[0].HTTP)
		return err == nil && serial != first
	})
	if _, err := c.Put(t.Context(), "a", []byte("2")); err != nil {
		t.Error(err)
	}
}
