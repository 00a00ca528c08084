package server

import "github.com/ringkv/ringkv/internal/budget"

// Memory returns the server's budget.
func (s *Server) Memory() *budget.Budget { return s.bodies.memory }
