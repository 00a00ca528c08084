package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
)

const (
	maxPlanBody  = 64 << 10 // bytes
	maxPlanNodes = 100      // that join
	maxWeight    = 1000
)

// plan answers POST /v1/admin/plan, which changes nothing.
func (h *monitorHandler) plan(ctx context.Context, c *echo.Context) error {
	req, err := decodeBody(c.Request(), maxPlanBody, decodePlan)
	if err != nil {
		return err
	}
	plan, err := h.monitor.Plan(ctx, req)
	return reply(c, &plan, err)
}

func decodePlan(body []byte) (req api.PlanRequest, _ error) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	given := struct {
		*api.PlanRequest
		Replicas *int `json:"replicas"` // 0 is a bad number, not an absent one
	}{PlanRequest: &req}
	if err := d.Decode(&given); err != nil || d.More() {
		return req, &api.InvalidError{Where: "body", Detail: `must be like {"add":[{"name":"n4"}],"drain":["n2"],"remove":["n3"],"replicas":3}`}
	}
	if given.Replicas != nil {
		if req.Replicas = *given.Replicas; req.Replicas < 1 || req.Replicas > api.MaxReplicas {
			return req, &api.InvalidError{Where: "/replicas", Detail: fmt.Sprintf("must be 1 to %d", api.MaxReplicas)}
		}
	}
	switch others := len(req.Add)+len(req.Drain)+len(req.Remove)+req.Replicas > 0; {
	case !others && !req.Regroup:
		return req, &api.InvalidError{Where: "body", Detail: "names no node to add, drain or remove, no number of replicas, and no regroup"}
	case others && req.Regroup:
		return req, &api.InvalidError{Where: "/regroup", Detail: "cannot be combined with other changes; make those first"}
	}
	if len(req.Add) > maxPlanNodes {
		return req, &api.LimitError{What: "add", Limit: maxPlanNodes, Actual: int64(len(req.Add)), Unit: "nodes"}
	}
	for i, n := range req.Add {
		if n.Name == "" || len(n.Name) > cluster.MaxNameBytes {
			return req, &api.InvalidError{Where: fmt.Sprintf("/add/%d/name", i), Detail: fmt.Sprintf("must be 1 to %d bytes long", cluster.MaxNameBytes)}
		}
		if n.Weight < 0 || n.Weight > maxWeight {
			return req, &api.InvalidError{Where: fmt.Sprintf("/add/%d/weight", i), Detail: fmt.Sprintf("must be 1 to %d", maxWeight)}
		}
	}
	return req, nil
}
