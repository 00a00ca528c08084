package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
)

// clusterHandler describes the members and the placement.
type clusterHandler struct{ store Store }

// cluster answers GET /v1/cluster.
func (h *clusterHandler) cluster(ctx context.Context, c *echo.Context) error {
	cluster, err := h.store.Cluster(ctx)
	cluster.Nodes = orEmpty(cluster.Nodes)
	return reply(c, &cluster, err)
}

// moves answers GET /v1/cluster/moves.
func (h *clusterHandler) moves(ctx context.Context, c *echo.Context) error {
	moves, err := h.store.Moves(ctx)
	return reply(c, &api.Moves{Moves: orEmpty(moves)}, err)
}

// ring answers GET /v1/ring. The entity tag is a hash of the body, because leaders change without a new epoch.
func (h *clusterHandler) ring(ctx context.Context, c *echo.Context) error {
	cond, err := parseReadCondition(c.Request().Header)
	if err != nil {
		return err
	}
	ring, err := h.store.Ring(ctx)
	if err != nil {
		return err
	}
	body := mustJSON(&ring)
	sum := sha256.Sum256(body)
	return answerTagged(c, &cond, hex.EncodeToString(sum[:8]), valueJSON, append(body, '\n'))
}

// answerTagged sends a body with an entity tag, unless the conditions lead to 304 or 412.
func answerTagged(c *echo.Context, cond *readCondition, tag string, contentType []string, body []byte) error {
	w := c.Response()
	status := cond.status(tag)
	if status == http.StatusPreconditionFailed {
		return detailed{api.ErrConditionFailed, "the current entity tag is \"" + tag + "\""}
	}
	w.Header()[api.HeaderETag] = []string{`"` + tag + `"`}
	if status == http.StatusNotModified {
		w.WriteHeader(status)
		return nil
	}
	return writeBody(c, http.StatusOK, contentType, body)
}

// locate answers GET /v1/ring/locate?key=.
func (h *clusterHandler) locate(c *echo.Context) error {
	q := parseQuery(c.Request().URL.RawQuery, locateParams)
	key := q.get(api.QueryKey)
	if err := cmp.Or(q.err, checkKey("query parameter key", len(key))); err != nil {
		return err
	}
	location, err := h.store.Locate([]byte(key))
	location.Key = []byte(key)
	return reply(c, &location, err)
}
