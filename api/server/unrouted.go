package server

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
)

// handleUnrouted answers requests without a matching route. echo passes them here as errors.
func (s *Server) handleUnrouted(c *echo.Context, _ error) {
	advice := "keys are at " + keyPath + ", and transactions at " + api.PathTxn
	if meant := s.meantPath(c.Request().URL.EscapedPath()); meant != "" {
		advice = "use " + meant
	}
	err := fmt.Errorf("%w: %s; %s lists all routes", api.ErrNoRoute, advice, api.PathOpenAPI)
	_ = s.wrap(s.metrics.unrouted, func(*echo.Context) error { return err })(c)
}

// pathPrefix matches what people put before the name of a resource. Paths below /v3 are etcd's: /v3/kv/put names no key.
var pathPrefix = regexp.MustCompile(`(?i)^/+(api/)?(v[12]/)?`)

// meantPath returns a path with a route that differs from path only in its prefix or a final slash, or else "".
func (s *Server) meantPath(path string) string {
	rest := pathPrefix.ReplaceAllString(path, "")
	if rest == "" {
		return ""
	}
	for _, prefix := range []string{"/v1/", "/v1/cluster/", "/v1/admin/", "/v1/auth/", "/"} {
		for _, candidate := range []string{prefix + rest, prefix + strings.TrimSuffix(rest, "/")} {
			c := s.echo.NewContext(&http.Request{Method: http.MethodGet, URL: &url.URL{Path: candidate}}, nil)
			s.echo.Router().Route(c) // a route matches all methods: see notAllowed
			if s.paths[c.Path()] != "" {
				return candidate
			}
		}
	}
	return ""
}

// notAllowed returns the handler for methods that a path does not support.
func notAllowed(path string, methods []string) echo.HandlerFunc {
	allow := []string{strings.Join(methods, ", ")}
	err := fmt.Errorf("%w: %s takes %s", api.ErrMethod, path, allow[0])
	switch path {
	case keyPath:
		err = fmt.Errorf("%w; write a key with PUT", err)
	case api.PathKV:
		err = fmt.Errorf("%w; PUT or DELETE a key at %s", err, keyPath)
	case indexPath: // it also matches the path of a query
		err = fmt.Errorf("%w; POST a query to %s, or GET %s", err, indexQueryPath, api.PathIndexes)
	case api.PathTxn + "/{id}":
		err = fmt.Errorf("%w; POST a transaction to %s", err, api.PathTxn)
	}
	return func(c *echo.Context) error {
		c.Response().Header()[api.HeaderAllow] = allow
		return err
	}
}
