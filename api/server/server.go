package server

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/labstack/echo/v4"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server/http1"
	"github.com/ringkv/ringkv/cluster/deadline"
	"github.com/ringkv/ringkv/internal/budget"
)

// Server serves the HTTP API of a node. Create it with New. Serve and Shutdown run it on a listener; tests can call
// ServeHTTP directly.
type Server struct {
	cfg        Config
	store      Store
	txns       Transactor // nil only in tests
	watches    Watches    // nil only in tests
	monitor    Monitor    // nil only in tests
	tokens     tokenCache
	guesses    *guesses
	echo       *echo.Echo
	paths      map[string]string // of openapi.yaml, by echo's pattern
	origins    *origins
	auditLog   auditLog
	registry   *prometheus.Registry
	metrics    *metrics
	fixed      fixedHeaders
	clusterID  atomic.Pointer[[]string] // see clusterHeader
	buffers    sync.Pool                // of *[]byte, for responses
	memory     *budget.Budget
	backups    Backups                // nil without WithBackups
	diagnose   func() api.Diagnostics // nil without WithDiagnostics
	httpServer *http1.Server

	ctx         context.Context //nolint:containedctx // base context of all requests; ends when the context of Shutdown does
	cancel      context.CancelCauseFunc
	waitCtx     context.Context //nolint:containedctx // of watches, which never end by themselves, and of waits for locks; ends when Shutdown starts
	cancelWaits context.CancelFunc
	conns       conns
	turns       turns
	places      *places
	warnFull    sync.Once

	deadlines *deadline.ContextCache // of transactions
	contexts  *requestContexts       // of requests for single keys
}

// fixedHeaders are constant header values, allocated once. They must not be modified.
type fixedHeaders struct {
	noSniff, sandbox, noStore, noCache, noBuffering, json, ndjson, problem, yaml, eventStream, retryAfter, yes, no, uiPolicy, noReferrer []string
}

// Option is an optional part of a Server.
type Option func(*Server)

// WithTransactor enables transactions. Without it, their routes return 503 not_ready.
func WithTransactor(t Transactor) Option { return func(s *Server) { s.txns = t } }

// New returns a Server for store. It fails if cfg is invalid.
func New(cfg Config, store Store, options ...Option) (*Server, error) {
	memory := budgetOf(store)
	byDefault := cfg.MaxConns == 0
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("configure HTTP server: %w", err)
	}
	s := &Server{cfg: cfg, store: store, memory: memory, guesses: newGuesses(), paths: make(map[string]string), auditLog: auditLog{out: cfg.AuditLog}, fixed: newFixedHeaders()}
	for _, option := range options {
		option(s)
	}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	s.waitCtx, s.cancelWaits = context.WithCancel(s.ctx)
	s.deadlines, s.contexts = deadline.NewContextCache(s.ctx), newRequestContexts()
	s.places, s.turns = newPlaces(cfg.MaxConns), newTurns()
	if byDefault { // strangers keep their limit, or a burst of new connections would be closed instead of answered
		s.places.clientLimit = min(cfg.MaxConns, memory.Connections)
	}
	origins, err := newOrigins(&cfg)
	if err != nil {
		return nil, fmt.Errorf("configure HTTP server: %w", err)
	}
	s.origins = origins
	s.registry = s.newRegistry()
	s.metrics = newMetrics(promauto.With(s.registry), s.places.clientLimit)
	s.echo = s.newEcho()
	s.httpServer = http1.New(s.newHTTPServer(), isSimple)
	return s, nil
}

// newEcho creates the router. echo only routes: its request binding, logging and error documents are not used.
func (s *Server) newEcho() *echo.Echo {
	e := echo.New()
	e.IPExtractor = echo.ExtractIPDirect()
	e.HTTPErrorHandler = s.handleUnrouted
	s.addRoutes(e)
	return e
}

// withTimeout returns a context for the Store's part of r.
func (s *Server) withTimeout(r *http.Request) (context.Context, context.CancelFunc) {
	return context.WithTimeout(r.Context(), s.cfg.RequestTimeout)
}
