package secret

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"time"
)

const (
	// ServerName is a name in every HTTPS certificate of a cluster. Clients ask for it, whatever address they connect to.
	ServerName = "ringkv.internal"

	nodeName = "node.ringkv.internal" // in all certificates between nodes

	httpsValid = 365 * 24 * time.Hour // browsers accept up to 398 days
	httpsRenew = httpsValid / 2
)

// PeerTLS returns the configuration for both ends of connections between nodes: each proves that it has one of the secrets.
func PeerTLS(secrets []Secret) (*tls.Config, error) {
	der, key, err := secrets[0].nodeAuthority().issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: nodeName}, DNSNames: []string{nodeName}, NotBefore: noBegin(), NotAfter: noEnd(),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return nil, fmt.Errorf("create the node's certificate: %w", err)
	}
	trusted := pool(secrets, Secret.nodeAuthority)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: der, PrivateKey: key}},
		RootCAs:      trusted, ServerName: nodeName,
		ClientCAs: trusted, ClientAuth: tls.RequireAndVerifyClientCert,
		MinVersion:             tls.VersionTLS13,
		SessionTicketsDisabled: true,                                                   // a ticket would outlive its secret
		Time:                   func() time.Time { return noBegin().AddDate(1, 0, 0) }, // no clock decides
	}, nil
}

// ClientTLS returns the configuration for HTTPS to any node of the cluster.
func ClientTLS(secrets []Secret) *tls.Config {
	return &tls.Config{RootCAs: pool(secrets, Secret.clientAuthority), ServerName: ServerName, MinVersion: tls.VersionTLS12}
}

// httpsBackdate lets a client whose clock is behind accept a new certificate.
const httpsBackdate = 24 * time.Hour

// isCurrent reports whether a certificate of httpsCertificate still serves at a time. It does not if it ends soon, or if the clock has gone
// back by more than an hour since it was made: it may not have begun for clients.
func isCurrent(c *x509.Certificate, now time.Time) bool {
	return now.After(c.NotBefore.Add(httpsBackdate-time.Hour)) && now.Before(c.NotAfter.Add(-httpsRenew))
}

// httpsCertificate signs a certificate for HTTPS that is valid from the day before now. names are host names and IP addresses.
func httpsCertificate(s Secret, names []string, now time.Time) (*tls.Certificate, error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: ServerName}, DNSNames: []string{ServerName},
		NotBefore: now.Add(-httpsBackdate), NotAfter: now.Add(httpsValid),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if name != "" && name != ServerName {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	a := s.clientAuthority()
	der, key, err := a.issue(template)
	if err != nil {
		return nil, fmt.Errorf("create the HTTPS certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(der[0])
	if err != nil {
		return nil, fmt.Errorf("create the HTTPS certificate: %w", err)
	}
	return &tls.Certificate{Certificate: append(der, a.cert.Raw), PrivateKey: key, Leaf: leaf}, nil
}
