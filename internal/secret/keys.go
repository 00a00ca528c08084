package secret

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"slices"
	"sync"
	"time"
)

// Keys are the secrets of a running node, which a rotation replaces, and what is derived from them. Its methods may be called from
// any goroutine.
type Keys struct {
	names []string // further names and addresses in the HTTPS certificate
	now   func() time.Time

	clients clients

	mu      sync.Mutex // guards the fields below
	secrets []Secret
	hashes  [][sha256.Size]byte // of the operator's credentials
	peers   *tls.Config         // nil: to be made
	https   *tls.Certificate    // nil: to be made
	fileErr error               // see Err
}

// NewKeys returns the keys of a node. names are the host names and IP addresses that its HTTPS certificate also has. now tells the
// time for the certificate's dates.
func NewKeys(secrets []Secret, names []string, now func() time.Time) *Keys {
	k := &Keys{names: names, now: now}
	k.Set(secrets)
	return k
}

// Set replaces the secrets. New connections use them. See ShouldEnd for those of clients that are open.
func (k *Keys) Set(secrets []Secret) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.secrets, k.hashes, k.peers, k.https = secrets, nil, nil, nil
	for _, s := range secrets {
		k.hashes = append(k.hashes, sha256.Sum256([]byte(s.Operator())))
	}
	k.clients.end(func(s Secret) bool { return slices.Contains(secrets, s) })
}

// Secrets returns the current secrets. The caller must not change them.
func (k *Keys) Secrets() []Secret {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.secrets
}

// Peers returns the configuration for the next connection between nodes, in either direction.
func (k *Keys) Peers() (*tls.Config, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.peers == nil {
		c, err := PeerTLS(k.secrets)
		if err != nil {
			return nil, err
		}
		k.peers = c
	}
	return k.peers, nil
}

// HTTPS returns the configuration of a server for clients. It renews its certificate by itself.
func (k *Keys) HTTPS() *tls.Config {
	return &tls.Config{
		GetCertificate: k.certificate,
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{"http/1.1"},

		SessionTicketsDisabled: true, // a ticket would outlive its secret
	}
}

func (k *Keys) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.clients.add(k.secrets[0], hello)
	now := k.now()
	if k.https != nil && isCurrent(k.https.Leaf, now) {
		return k.https, nil
	}
	c, err := httpsCertificate(k.secrets[0], k.names, now)
	if err != nil {
		return nil, err
	}
	k.https = c
	return c, nil
}

// IsOperator reports whether credential is the operator's.
func (k *Keys) IsOperator(credential string) bool {
	k.mu.Lock()
	hashes := k.hashes
	k.mu.Unlock()
	hash := sha256.Sum256([]byte(credential))
	found := 0
	for i := range hashes {
		found |= subtle.ConstantTimeCompare(hashes[i][:], hash[:])
	}
	return found == 1
}
