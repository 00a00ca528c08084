package server

import (
	"errors"
	"net"
	"net/http"
	"syscall"

	"github.com/ringkv/ringkv/api/server/conns"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// WithBackups, WithClusterID and WithTraffic give a server without a node one part of a node.

func WithBackups(b Backups) Option          { return func(s *Server) { s.backups = b } }
func WithClusterID(id func() string) Option { return func(s *Server) { s.ownCluster = id } }
func WithTraffic(b *traffic.Board) Option   { return func(s *Server) { s.traffic = b } }

// Memory returns the server's budget.
func (s *Server) Memory() *budget.Budget { return s.bodies.memory }

// ServeAsSockets is Serve for a listener of package memnet. Serve would leave all its connections without TLS to net/http.
func (s *Server) ServeAsSockets(l net.Listener) error {
	secure := func(conn net.Conn) net.Conn { return s.cfg.secure(virtualSocket{conn.(*conns.Open)}) }
	if err := s.httpServer.Serve(s.conns.Listen(l, secure)); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// virtualSocket has the methods that package http1 needs of a socket. A peek never finds that the client has disconnected.
type virtualSocket struct{ *conns.Open }

func (s virtualSocket) CloseWrite() error {
	return s.Conn.(interface{ CloseWrite() error }).CloseWrite()
}

func (virtualSocket) SyscallConn() (syscall.RawConn, error) { return noDescriptor{}, nil }

type noDescriptor struct{ syscall.RawConn }

func (noDescriptor) Control(func(uintptr)) error { return nil }
