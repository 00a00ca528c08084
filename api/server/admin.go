package server

import (
	"context"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
)

// nodeRoutes are the routes that change the cluster's members, number of replicas and feature level.
func (s *Server) nodeRoutes() []route {
	const node = api.PathNodes + "/{id}/"
	return []route{
		{http.MethodPost, node + api.NodeDrain, s.nodeOperation(s.store.DrainNode)},
		{http.MethodDelete, node + api.NodeDrain, s.nodeOperation(s.store.RefillNode)},
		{http.MethodPost, node + api.NodeRemove, s.nodeOperation(s.store.RemoveNode)},
		{http.MethodPut, api.PathReplicas, s.putReplicas},
		{http.MethodPost, api.PathUpgrade + "/" + api.UpgradeHold, s.changeUpgrade(func(ctx context.Context) error { return s.store.HoldUpgrade(ctx, true) })},
		{http.MethodDelete, api.PathUpgrade + "/" + api.UpgradeHold, s.changeUpgrade(func(ctx context.Context) error { return s.store.HoldUpgrade(ctx, false) })},
		{http.MethodPost, api.PathUpgrade + "/" + api.UpgradeFinish, s.changeUpgrade(s.store.FinishUpgrade)},
	}
}

// changeUpgrade returns the handler for an operation on the feature level.
func (s *Server) changeUpgrade(change func(context.Context) error) echo.HandlerFunc {
	return func(c echo.Context) error {
		r := c.Request()
		if _, err := parseQuery(r.URL.RawQuery, noParams); err != nil {
			return err
		}
		ctx, cancel := s.withTimeout(r)
		defer cancel()
		if err := change(ctx); err != nil {
			return err
		}
		return c.NoContent(http.StatusNoContent)
	}
}

// nodeOperation returns the handler for an operation on a node. The response is the node's new state.
func (s *Server) nodeOperation(change func(context.Context, string) (api.Node, error)) echo.HandlerFunc {
	return func(c echo.Context) error {
		r := c.Request()
		if _, err := parseQuery(r.URL.RawQuery, noParams); err != nil {
			return err
		}
		ctx, cancel := s.withTimeout(r)
		defer cancel()
		c.Set(auditSubject, c.Param("id"))
		node, err := change(ctx, c.Param("id"))
		if err != nil {
			return err
		}
		return s.writeJSON(c, &node)
	}
}
