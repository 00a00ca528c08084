package server

import (
	"context"
	"fmt"
	"strconv"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
)

const maxReplicasBody = 1 << 10 // bytes

// replicaSetter is a Store whose number of replicas can change.
type replicaSetter interface {
	SetReplicas(ctx context.Context, n int) error
}

// putReplicas answers PUT /v1/admin/replicas.
func (s *Server) putReplicas(c echo.Context) error {
	r := c.Request()
	if _, err := parseQuery(r.URL.RawQuery, noParams); err != nil {
		return err
	}
	body, err := readSmallBody(r, maxReplicasBody)
	if err != nil {
		return err
	}
	req, err := api.DecodeReplication(body)
	if err != nil {
		return err
	}
	store, ok := s.store.(replicaSetter)
	if !ok {
		return fmt.Errorf("%w: this node's store has a fixed number", api.ErrReplicasRefused)
	}
	c.Set(auditSubject, strconv.Itoa(req.Replicas))
	ctx, cancel := s.withTimeout(r)
	defer cancel()
	if err := store.SetReplicas(ctx, req.Replicas); err != nil {
		return err
	}
	return s.writeJSON(c, &req)
}
