package serve

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/userfile"
)

// This file serves a certificate from files that others write, such as an ACME client, and takes over new contents while
// the node runs. Contents that cannot be used never replace a certificate that can.

const (
	pollInterval = 10 * time.Second
	warnAhead    = 14 * 24 * time.Hour // of the expiry
	warnInterval = 24 * time.Hour
)

// certFiles is a certificate with its key. Certificate, Expires and Err may be called from any goroutine.
type certFiles struct {
	certPath, keyPath string
	log               *slog.Logger
	current           atomic.Pointer[tls.Certificate]
	fileErr           atomic.Pointer[error] // see Err

	// Only Watch uses the fields below.
	serving [sha256.Size]byte // hash of the contents that current was made of
	fault   userfile.Fault
	warned  time.Time // time of the last warning about the expiry
}

// loadCertFiles reads a certificate, followed by its chain if it has one, and its key, both in PEM. The error names the cause and the
// remedy.
func loadCertFiles(certPath, keyPath string, log *slog.Logger) (*certFiles, error) {
	p := &certFiles{certPath: certPath, keyPath: keyPath, log: log}
	c, err := p.read()
	if err != nil {
		return nil, err
	}
	cert, err := c.parse(time.Now())
	if err != nil {
		return nil, err
	}
	p.serving = c.hash()
	p.current.Store(cert)
	p.fileErr.Store(new(error))
	return p, nil
}

// Certificate returns the certificate to serve.
func (p *certFiles) Certificate() *tls.Certificate { return p.current.Load() }

// Expires returns when the served certificate expires.
func (p *certFiles) Expires() time.Time { return p.Certificate().Leaf.NotAfter }

// Err returns why Watch could not use the files at its last reading, or nil.
func (p *certFiles) Err() error { return *p.fileErr.Load() }

// Watch takes over new contents of the files, and warns before the certificate expires, until ctx ends. It compares contents, because
// dates and inodes tell nothing about files behind symbolic links, as Kubernetes and certbot make them.
func (p *certFiles) Watch(ctx context.Context) {
	p.warnOfExpiry()
	for range routine.Ticks(ctx, pollInterval) {
		p.fileErr.Store(new(p.reload()))
		p.warnOfExpiry()
	}
}

// reload replaces the certificate if the files have new contents that can be used. Others are logged if they are still there at the
// next poll: until then, the files may be in the middle of a change. It returns why the files cannot be used.
func (p *certFiles) reload() error {
	c, err := p.read()
	var cert *tls.Certificate
	if err == nil {
		if c.hash() == p.serving {
			p.fault.Clear()
			return nil
		}
		cert, err = c.parse(time.Now())
	}
	switch {
	case err == nil:
		p.serving, p.fault, p.warned = c.hash(), userfile.Fault{}, time.Time{}
		p.current.Store(cert)
		p.log.Info("HTTPS certificate replaced", "file", p.certPath, "expires", cert.Leaf.NotAfter)
	case p.fault.Due(err):
		p.log.Error("new HTTPS certificate refused, the old one stays in use", "error", err, "expires", p.Expires())
	}
	return err
}

func (p *certFiles) warnOfExpiry() {
	now := time.Now()
	left := p.Expires().Sub(now)
	justExpired := left <= 0 && p.warned.Before(p.Expires())
	if left > warnAhead || now.Sub(p.warned) < warnInterval && !justExpired {
		return
	}
	p.warned = now
	if left <= 0 {
		p.log.Error("HTTPS certificate has expired: replace the file", "file", p.certPath, "expired", p.Expires())
		return
	}
	p.log.Warn("HTTPS certificate expires soon: replace the file", "file", p.certPath, "expires", p.Expires(), "days_left", int(left/(24*time.Hour)))
}
