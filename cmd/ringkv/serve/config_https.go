package serve

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

const minIdleTimeout = 40 * time.Second // more than the 30 s for which the Go client keeps idle connections

// httpsConfig configures what a node serves to clients, and to whom.
type httpsConfig struct {
	TLSNames    []string // further host names and IP addresses of the HTTPS certificate
	TLSCert     string   // file with a certificate of one's own and its chain; empty: only the one that follows from the secret
	TLSKey      string   // file with its key
	AuditLog    string   // file for the audit log, - for standard error; empty: standard error with a secret, else none
	IdleTimeout time.Duration
	AllowOrigin []string // web pages that may use the API, scheme://host[:port]
	AllowHost   []string // host names, besides localhost and the node's own, that requests without a credential may be for
}

func (c *httpsConfig) flags(fs *pflag.FlagSet) {
	fs.StringSliceVar(&c.TLSNames, "tls-name", nil, "additional host name or IP for the HTTPS certificate that is derived from --secret-file; repeatable")
	fs.StringVar(&c.TLSCert, "tls-cert", "", "file with a certificate of your own for HTTPS, in PEM, followed by its chain; reread when it changes")
	fs.StringVar(&c.TLSKey, "tls-key", "", "file with the key of --tls-cert, in PEM")
	fs.StringVar(&c.AuditLog, "audit-log", "", "file to which a JSON line is appended for each admin action and refused request; - is standard error, the default with --secret-file")
	fs.DurationVar(&c.IdleTimeout, "idle-timeout", defaultIdleTimeout, "close client connections that are idle for this long; applies to the Redis port only if given; must exceed the idle timeout of your load balancer")
	fs.StringSliceVar(&c.AllowOrigin, "allow-origin", nil, "scheme://host[:port] of web pages that may use the API; repeatable")
	fs.StringSliceVar(&c.AllowHost, "allow-host", nil, "host name to accept in requests that need no token, besides localhost, IP addresses and the names in --advertise and --http; repeatable")
}

// check requires origins in the form that browsers send, and hosts without a port.
func (c *httpsConfig) check() error {
	if c.IdleTimeout < minIdleTimeout {
		return fmt.Errorf("--idle-timeout %v: want %v or more, because clients reuse idle connections", c.IdleTimeout, minIdleTimeout)
	}
	for _, origin := range c.AllowOrigin {
		u, err := url.Parse(origin)
		if err != nil || u.Host == "" || u.Scheme+"://"+u.Host != origin || strings.ToLower(origin) != origin {
			return fmt.Errorf("--allow-origin %q: want scheme://host or scheme://host:port in lower case, for example https://shop.example.com", origin)
		}
	}
	for _, host := range c.AllowHost {
		if err := checkHost("--allow-host", host); err != nil {
			return err
		}
	}
	return nil
}

// checkCertificate requires all that --tls-cert needs.
func (c *Config) checkCertificate() error {
	switch {
	case c.TLSCert == "" && c.TLSKey == "":
		return nil
	case c.TLSKey == "":
		return fmt.Errorf("--tls-cert %s needs its key: add --tls-key", c.TLSCert)
	case c.TLSCert == "":
		return fmt.Errorf("--tls-key %s needs its certificate: add --tls-cert", c.TLSKey)
	case c.SecretFile == "":
		return fmt.Errorf("--tls-cert needs --secret-file: only nodes with a secret serve HTTPS (ringkv secret --help)")
	}
	return nil
}
