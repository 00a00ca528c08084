package secret

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"

	"github.com/ringkv/ringkv/internal/userfile"
)

// TrustCA returns the configuration for HTTPS to servers whose certificates are signed by one of the authorities in text, which is in
// PEM. If those are authorities of clusters, as `ringkv ca` prints them, it asks for ServerName, whatever the address is.
func TrustCA(text []byte) (*tls.Config, error) {
	cfg := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	ours := true
	blocks, err := userfile.PEM(text)
	if err != nil {
		return nil, err
	}
	for _, block := range blocks {
		cert, err := x509.ParseCertificate(block.Bytes)
		if block.Type != "CERTIFICATE" || err != nil {
			return nil, errors.New("it has something else than certificates in PEM")
		}
		cfg.RootCAs.AddCert(cert)
		ours = ours && strings.HasPrefix(cert.Subject.CommonName, clientAuthorityName)
	}
	if len(blocks) == 0 {
		return nil, errors.New("it has no certificate in PEM")
	}
	if ours {
		cfg.ServerName = ServerName
	}
	return cfg, nil
}
