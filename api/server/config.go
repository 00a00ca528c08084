package server

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/storage/disk"
)

// DefaultIdleTimeout is the default of Config.IdleTimeout. It is longer than the 60 to 600 s for which load balancers
// keep idle connections. If the server closed one first, just as a request is sent, the load balancer would answer
// 502.
const DefaultIdleTimeout = 15 * time.Minute

// Config configures a Server. Zero fields take their defaults.
type Config struct {
	MaxValueBytes  int64         // 1 to 1 GiB; default 1 MiB
	RequestTimeout time.Duration // for the Store, after the body has arrived; default 10 s
	PageBytes      int           // of keys and values, after which a page of a listing ends; default 4 MiB

	ReadHeaderTimeout time.Duration // default 5 s
	ReadTimeout       time.Duration // for a request with its body; default 30 s
	WriteTimeout      time.Duration // from the end of the header to the end of the response, or for each page of a stream; default 60 s
	IdleTimeout       time.Duration // between two requests on a connection; default DefaultIdleTimeout, and none on the Redis port
	MaxHeaderBytes    int           // default 32 KiB: three escaped keys and a cursor
	MaxConns          int           // open connections of clients, beside up to 1,024 of strangers; default: half of the process's file limit, or what memory allows

	// Local says that only programs of this machine or of a private network may send requests that need no credential. Such a request
	// is then refused unless it is for an IP address, localhost or one of AllowedHosts, because a web page could point its own host name
	// to this address.
	Local        bool
	AllowedHosts []string
	// AllowedOrigins are the origins (scheme://host[:port]) whose web pages may read responses and change data. Pages
	// of other origins may not.
	AllowedOrigins []string

	// TLS, if set, makes the server serve HTTPS only.
	TLS *tls.Config
	// CertificateExpiry returns when the certificate of TLS expires, for a metric; nil: no such metric.
	CertificateExpiry func() time.Time
	// AcceptPlain makes the server also serve HTTP without TLS, while a cluster turns its security on or off. Those requests need no
	// credential, unless they are for access tokens.
	AcceptPlain bool
	// Authenticate reports whether a credential permits all requests. Every request but /healthz and /readyz then needs one. Default:
	// no request needs any.
	Authenticate func(credential string) bool
	// ShouldEnd reports whether the connection of the client at an address, as in http.Request.RemoteAddr, should end after the response.
	// Default: never.
	ShouldEnd func(addr string) bool

	// AuditLog gets a JSON line for each action of an administrator and each refused request. Each call of Write has whole lines. It must
	// not block. nil: no audit log.
	AuditLog     io.Writer
	AuditDropped func() uint64 // number of lost lines, for a metric; nil: no such metric

	Logger     *slog.Logger  // default: discards
	LogDropped func() uint64 // number of lost log lines, for a metric; nil: no such metric
}

func (c Config) withDefaults() Config {
	c.MaxValueBytes = cmp.Or(c.MaxValueBytes, api.DefaultMaxValueBytes)
	c.RequestTimeout = cmp.Or(c.RequestTimeout, 10*time.Second)
	c.PageBytes = cmp.Or(c.PageBytes, 4<<20)
	c.ReadHeaderTimeout = cmp.Or(c.ReadHeaderTimeout, 5*time.Second)
	c.ReadTimeout = cmp.Or(c.ReadTimeout, 30*time.Second)
	c.WriteTimeout = cmp.Or(c.WriteTimeout, time.Minute)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, DefaultIdleTimeout)
	c.MaxHeaderBytes = cmp.Or(c.MaxHeaderBytes, 32<<10)
	c.MaxConns = cmp.Or(c.MaxConns, disk.MaxFiles()/2)
	if c.TLS != nil {
		c.TLS = c.TLS.Clone()
		c.TLS.DynamicRecordSizingDisabled = true // otherwise the first responses are split, and each part costs a system call
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return c
}

// validate returns an error for the first invalid field. Call it after withDefaults.
func (c *Config) validate() error {
	switch {
	case c.MaxValueBytes < 1 || c.MaxValueBytes > 1<<30:
		return fmt.Errorf("MaxValueBytes %d is not between 1 and %d", c.MaxValueBytes, 1<<30)
	case c.PageBytes < 1:
		return fmt.Errorf("PageBytes %d is not positive", c.PageBytes)
	case c.MaxHeaderBytes < 1:
		return fmt.Errorf("MaxHeaderBytes %d is not positive", c.MaxHeaderBytes)
	case c.MaxConns < 1:
		return fmt.Errorf("MaxConns %d is not positive", c.MaxConns)
	}
	for _, d := range []time.Duration{c.RequestTimeout, c.ReadHeaderTimeout, c.ReadTimeout, c.WriteTimeout, c.IdleTimeout} {
		if d < 0 {
			return fmt.Errorf("timeout %s is negative", d)
		}
	}
	if c.WriteTimeout <= c.RequestTimeout {
		return fmt.Errorf("WriteTimeout %s must be longer than RequestTimeout %s, or responses would be cut off", c.WriteTimeout, c.RequestTimeout)
	}
	return nil
}
