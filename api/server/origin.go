package server

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
)

// origins decides which web pages may use the API. Other programs send no origin, and are always accepted.
type origins struct {
	allowed    []string // scheme://host[:port], as browsers send it
	protection *http.CrossOriginProtection
	local      bool     // see Config.Local
	hosts      []string // host names that requests may be for if local is set, besides localhost
}

func newOrigins(cfg *Config) (*origins, error) {
	o := &origins{allowed: cfg.AllowedOrigins, protection: http.NewCrossOriginProtection(), local: cfg.Local, hosts: cfg.AllowedHosts}
	for _, origin := range cfg.AllowedOrigins {
		if err := o.protection.AddTrustedOrigin(origin); err != nil {
			return nil, fmt.Errorf("allowed origin %q: want scheme://host[:port]: %w", origin, err)
		}
	}
	return o, nil
}

// check refuses requests that change data and come from a web page of another origin. If the API is local and r needs no credential, it
// also refuses a request for an unknown host name, which a web page could have pointed to this address. The error is an api.ErrForbidden.
func (o *origins) check(r *http.Request, needsCredential bool) error {
	if err := o.protection.Check(r); err != nil {
		return fmt.Errorf("%w: web pages of %s may not change data; permit an origin with --allow-origin",
			api.ErrForbidden, cmp.Or(r.Header.Get("Origin"), "another site"))
	}
	if !o.local || needsCredential {
		return nil
	}
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if !o.isAllowedHost(host) {
		return fmt.Errorf("%w: this node does not serve host name %q; use its IP address, or add the name to its --allow-host (RINGKV_ALLOW_HOST)",
			api.ErrForbidden, host)
	}
	return nil
}

// isAllowedHost reports whether host is an IP address, localhost or an allowed name.
func (o *origins) isAllowedHost(host string) bool {
	if strings.EqualFold(host, "localhost") || host == "" { // HTTP/1.0 clients may omit the host; browsers never do
		return true
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return true
	}
	return slices.ContainsFunc(o.hosts, func(name string) bool { return strings.EqualFold(name, host) })
}

// The headers of answers to pages of allowed origins, beside those of preflight requests.
const (
	headerVary          = "Vary"
	headerAllowOrigin   = "Access-Control-Allow-Origin"
	headerExposeHeaders = "Access-Control-Expose-Headers"
)

// exposed lists the response headers that pages of allowed origins may read.
const exposed = "ETag, " + api.HeaderPartition + ", " + api.HeaderTTLMs + ", " + api.HeaderExisted + ", " + api.HeaderIndex + ", " +
	api.HeaderCluster + ", " + api.HeaderIdempotencyReplayed + ", " + api.HeaderRetryAfter + ", " + api.HeaderOtherClients

// allowCrossOrigin adds the CORS headers for pages of allowed origins. It reports whether r was a preflight request,
// which it has then answered.
func (o *origins) allowCrossOrigin(w http.ResponseWriter, r *http.Request) (answered bool) {
	if len(o.allowed) == 0 {
		return false
	}
	h := w.Header()
	h.Add(headerVary, "Origin")
	origin := r.Header.Get("Origin")
	if !slices.Contains(o.allowed, origin) {
		return false
	}
	h.Set(headerAllowOrigin, origin)
	h.Set(headerExposeHeaders, exposed)
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" {
		return false
	}
	h.Set("Access-Control-Allow-Methods", "GET, HEAD, PUT, PATCH, POST, DELETE")
	if wanted := r.Header.Get("Access-Control-Request-Headers"); wanted != "" {
		h.Set("Access-Control-Allow-Headers", wanted)
	}
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return true
}
