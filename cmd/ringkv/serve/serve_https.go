//go:build unix

package serve

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"time"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/storage/jobs"
)

// useCertificate adds the certificate of --tls-cert to s, which has what follows from the secret, and follows changes of its files.
func (c *clusterNode) useCertificate(cfg Config, s *server.Config, log *slog.Logger) error {
	if cfg.TLSCert == "" {
		return nil
	}
	pair, err := loadCertFiles(cfg.TLSCert, cfg.TLSKey, log)
	if err != nil {
		return fmt.Errorf("HTTPS certificate: %w", err)
	}
	s.TLS, s.CertificateExpiry = withOwnCertificate(s.TLS, pair), pair.Expires
	c.start(pair.Watch)
	c.jobs[jobs.Certificate] = pair.Err
	return nil
}

func (c *clusterNode) openAuditLog(cfg Config, s *server.Config) error {
	switch {
	case cfg.AuditLog == "-", cfg.AuditLog == "" && cfg.SecretFile != "":
		s.AuditLog = cfg.Stderr
		return nil
	case cfg.AuditLog == "":
		return nil
	}
	file, err := output.Append(cfg.AuditLog)
	if err != nil {
		return fmt.Errorf("open the audit log (--audit-log): %w", err)
	}
	queue := output.NewQueue(file, func(lines uint64) []byte {
		return fmt.Appendf(nil, "{\"time\":%q,\"msg\":\"audit\",\"action\":\"lines lost\",\"lines\":%d}\n", time.Now().UTC().Format(time.RFC3339Nano), lines)
	})
	s.AuditLog, s.AuditDropped = queue, queue.Dropped
	c.jobs[jobs.AuditLog] = func() error { return cmp.Or(queue.Err(), file.Err()) }
	c.stops = append(c.stops, func() {
		queue.Close(cli.FlushTimeout)
		_ = file.Close()
	})
	return nil
}

// withOwnCertificate returns a configuration that serves the certificate of pair. Clients that ask for secret.ServerName still get the
// one that follows from the secret: these are the operators' commands, and programs that trust the cluster's own authority.
func withOwnCertificate(derived *tls.Config, pair *certFiles) *tls.Config {
	c := derived.Clone()
	c.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if hello.ServerName == secret.ServerName {
			return derived.GetCertificate(hello)
		}
		return pair.Certificate(), nil
	}
	return c
}
