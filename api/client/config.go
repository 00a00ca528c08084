package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/network"
)

// Config selects the cluster and sets limits. Zero fields take their defaults.
type Config struct {
	// Nodes are any nodes of the cluster, each as host:port or http URL. At least one is required. The client
	// discovers the others through it unless Direct is set. With several, the first request succeeds even if one of
	// them is down.
	Nodes []string

	// Direct sends requests to Nodes only, to the first one in the given order that responds. The client discovers no
	// other nodes. This suits short-lived programs, and networks in which the nodes' own addresses cannot be reached.
	Direct bool

	// SameCluster keeps the client at the first cluster that responds. By default it follows another cluster at one of Nodes once its own
	// no longer responds, as after a restore into new nodes. This suits a program whose requests belong together.
	SameCluster bool

	// NoMerge sends every call as a request of its own. By default, concurrent calls of Get, Put and Delete to one node share requests.
	// That takes far less CPU time on both sides.
	// Set it if a proxy or an HTTPClient must see each key, or each caller's context.
	NoMerge bool

	// MaxAttempts is how many times one request is sent at most. Attempts that wait for an index do not count. Default 10.
	MaxAttempts int

	// Backoff is the pause before the second attempt. It doubles for each further attempt, up to 1s, and a random
	// half of it is subtracted. After a refused connection, nodes that have not been tried are tried without a pause.
	// Default 25ms.
	Backoff time.Duration

	// DialTimeout is the time limit for a new connection, and for a node's response to a health check. Default 2s.
	DialTimeout time.Duration

	// ReadTimeout is the time limit for one attempt of a read; then another node is tried. For requests that may take
	// longer, it is how long a node may be silent before the client checks its health. Default 3s.
	ReadTimeout time.Duration

	// WriteTimeout is the time limit for one attempt of a write; then the outcome is unknown. Make it longer than the
	// nodes' own timeout (10s), because their response says more. Default 15s.
	WriteTimeout time.Duration

	// RefreshInterval is the age at which the client's copy of the ring is refreshed, in the background of the next
	// request. Failures refresh it at once. A client that only watches or waits for a lock refreshes it less often. Default 5s.
	RefreshInterval time.Duration

	// TLS, if set, makes the client use HTTPS. For the certificates that nodes make from the cluster's secret, use CAFile, or set
	// RootCAs to the output of `ringkv ca` and ServerName to "ringkv.internal". Not with HTTPClient, which has its own.
	TLS *tls.Config

	// CAFile is a file with the output of `ringkv ca`, or other authorities in PEM. It makes the client use HTTPS. The client reads it
	// again whenever it does not trust a node's certificate, so the cluster's secret can be replaced while the program runs. If
	// TLS.RootCAs is set too, the client begins with those. Not with HTTPClient.
	CAFile string

	// Token is sent with every request: an access token of the cluster. White space around it is ignored.
	Token string

	// TokenFile is a file with an access token. The client reads it again whenever a node refuses its token, also for a missing
	// permission, and repeats the request if the token has changed. So the token can be replaced while the program runs. If Token is set
	// too, the client begins with that.
	TokenFile string

	// SecretFile is a file with the cluster's secret, for the tools of operators: it has all rights. It takes the place of CAFile, Token
	// and TokenFile, and is read again as those files are. Not with HTTPClient.
	SecretFile string

	envFile, envToken string         // TokenFile and Token as ConfigFromEnv has set them
	envCA             string         // the file of RINGKV_CA
	envRoots          *x509.CertPool // a copy of TLS.RootCAs as ConfigFromEnv has set them

	// HTTPClient, if set, sends all requests in place of the client's own HTTP/1.1 transport. Use it for proxies; for
	// tracing and metrics, use Hook. It needs two to three times the CPU. Its Timeout and CheckRedirect apply.
	HTTPClient *http.Client

	// Name tells this program from others with the same token or address, in `ringkv top`, the dashboard and the log of slow requests.
	// It has up to 64 visible ASCII characters, without spaces.
	Name string

	// Hook, if set, is called once when a method with a context begins, on the caller's goroutine, however many requests and retries
	// follow. It returns the context for the call, which is ctx or derived from it, and a function that the client calls when the call
	// has ended. That function may be nil. Hook must be safe for concurrent use. Package otelringkv has a hook for OpenTelemetry.
	//
	// Each page of List and Query is a call, and so is each read of Entries and Follow. The loop over them, and the wait for new entries,
	// are not. Watch, Backup, Changes and a List with Snapshot end when their stream is open. Watcher.Next and background work, such as the
	// renewal of locks, do not reach the hook.
	Hook func(ctx context.Context, call *Call) (_ context.Context, ended func())

	// OnOutage, if set, is called with the last error once all attempts have failed for 5s, because no node was reached or could serve
	// them. It is called with nil when a node serves a request again. So a program learns why Follow or Watcher.Next yields nothing: both
	// retry without a limit. OnOutage must not block, and must be safe for concurrent use.
	OnOutage func(err error)

	// OnMisfits is called if the result of a listing, a query or a total lacks records that might match, but have a field that does not fit
	// its type. List and Query call it once, with the sum of their pages, when the loop over them ends in any way. It runs on the caller's
	// goroutine, and must be safe for concurrent use. The default writes a warning to the default logger of log/slog, but not for the same
	// key again within a minute.
	OnMisfits func(api.Misfits)

	// Network replaces the client's sockets in ringkv's own tests. Programs leave it nil.
	Network network.Sockets
}

func (cfg Config) withDefaults() Config {
	cfg.Token = strings.TrimSpace(cfg.Token)
	cfg.MaxAttempts = cmp.Or(cfg.MaxAttempts, 10)
	cfg.Backoff = cmp.Or(cfg.Backoff, 25*time.Millisecond)
	cfg.DialTimeout = cmp.Or(cfg.DialTimeout, 2*time.Second)
	cfg.ReadTimeout = cmp.Or(cfg.ReadTimeout, 3*time.Second)
	cfg.WriteTimeout = cmp.Or(cfg.WriteTimeout, 15*time.Second)
	cfg.RefreshInterval = cmp.Or(cfg.RefreshInterval, 5*time.Second)
	if cfg.OnMisfits == nil {
		cfg.OnMisfits = new(misfitLog).warn
	}
	return cfg
}

// usesTLS reports whether the client's own transports use HTTPS.
func (cfg *Config) usesTLS() bool { return cfg.TLS != nil || cfg.CAFile != "" || cfg.SecretFile != "" }

func (cfg Config) validate() error {
	switch {
	case len(cfg.Nodes) == 0:
		return errors.New("no nodes given")
	case cfg.TLS != nil && cfg.HTTPClient != nil:
		return errors.New("TLS and HTTPClient are both set: configure TLS in the HTTPClient")
	case cfg.usesTLS() && cfg.HTTPClient != nil:
		return errors.New("HTTPClient is set beside CAFile or SecretFile: configure TLS in the HTTPClient, and use Token or TokenFile")
	case cfg.MaxAttempts < 1:
		return errors.New("MaxAttempts is negative")
	case min(cfg.Backoff, cfg.DialTimeout, cfg.ReadTimeout, cfg.WriteTimeout, cfg.RefreshInterval) < 0:
		return errors.New("a duration is negative")
	case len(cfg.Name) > api.MaxClientNameBytes || strings.ContainsFunc(cfg.Name, func(r rune) bool { return r <= ' ' || r > '~' }):
		return fmt.Errorf("the Name %.80q is invalid: use up to %d visible ASCII characters, without spaces", cfg.Name, api.MaxClientNameBytes)
	}
	return checkToken(cfg.Token)
}

// parseNode splits an element of Config.Nodes into scheme and host:port.
func (cfg *Config) parseNode(node string) (scheme, addr string, err error) {
	raw := node
	switch {
	case strings.Contains(raw, "://"):
	case cfg.usesTLS():
		raw = "https://" + raw
	default:
		raw = "http://" + raw
	}
	u, err := url.Parse(raw)
	if err != nil {
		return "", "", fmt.Errorf("node %q: %w", node, err)
	}
	switch {
	case u.Scheme != "http" && u.Scheme != "https":
		return "", "", fmt.Errorf("node %q: scheme %q is not http or https", node, u.Scheme)
	case u.Scheme == "https" && !cfg.usesTLS() && cfg.HTTPClient == nil:
		return "", "", fmt.Errorf("node %q: https needs the cluster's certificate authority: set Config.TLS or RINGKV_CA, "+
			"or give a command --ca or --secret-file", node)
	case u.Scheme == "http" && cfg.usesTLS():
		return "", "", fmt.Errorf("node %q: want https, because Config.TLS, CAFile or SecretFile is set", node)
	case u.Hostname() == "" || u.Port() == "":
		return "", "", fmt.Errorf("node %q: want host:port", node)
	case u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return "", "", fmt.Errorf("node %q: want host:port and nothing else", node)
	}
	return u.Scheme, u.Host, nil
}

// dialable reports whether addr, as reported by a node, names one host. 0.0.0.0 and :: do not.
func dialable(addr string) bool {
	u, err := url.Parse("http://" + addr)
	if err != nil || u.Hostname() == "" || u.Port() == "" {
		return false
	}
	ip, err := netip.ParseAddr(u.Hostname())
	return err != nil || !ip.IsUnspecified()
}
