package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/ringkv/ringkv/api"
)

// Cluster returns the members and settings of the cluster, as one node knows them. Errors: *Error.
func (c *Client) Cluster(ctx context.Context) (api.Cluster, error) {
	var v api.Cluster
	return v, c.getJSON(ctx, "cluster", "", api.PathCluster, &v)
}

// Health says what is wrong in the cluster, what that means for clients, and what to do. It needs the right "monitor". Nodes of
// older builds answer api.ErrNoRoute. Errors: *Error.
func (c *Client) Health(ctx context.Context) (api.Health, error) {
	var v api.Health
	return v, c.getJSON(ctx, "health", "", api.PathProblems, &v)
}

// Stats returns the load of all nodes in the last minutes, 1 to 60. Errors: as Health.
func (c *Client) Stats(ctx context.Context, minutes int) (api.Stats, error) {
	var v api.Stats
	return v, c.getJSON(ctx, "stats", "", api.PathStats+"?"+api.QueryMinutes+"="+strconv.Itoa(minutes), &v)
}

// Hot returns what is busy, large or stuck. It has only keys and locks that the client may read. Errors: as Health.
func (c *Client) Hot(ctx context.Context) (api.Hot, error) {
	var v api.Hot
	return v, c.getJSON(ctx, "hot", "", api.PathHot, &v)
}

// Plan returns what a change of the nodes or of the number of replicas would move. Nothing changes. Errors: as Health, and those of the change itself:
// api.ErrNodeNotFound, api.ErrLastNode, api.ErrNameTaken, and those of SetReplicas.
func (c *Client) Plan(ctx context.Context, r api.PlanRequest) (api.Plan, error) {
	var v api.Plan
	body, err := json.Marshal(&r)
	if err != nil {
		return v, &Error{Op: "plan", Err: err}
	}
	return v, c.decodeJSON(ctx, &call{op: "plan", replayable: true, req: request{method: http.MethodPost, target: api.PathPlan, body: body}}, &v)
}

// Diagnostics returns what the node that answers tells about itself for a bug report. To ask a certain one, use a client with
// Config.Direct and only that node. It needs the right "admin". Errors: *Error.
func (c *Client) Diagnostics(ctx context.Context) (api.Diagnostics, error) {
	var v api.Diagnostics
	return v, c.getJSON(ctx, "diagnostics", "", api.PathDiagnostics, &v)
}

// Moves returns the partitions whose replicas are not on the nodes of their placement yet, for example because a node
// was added or is being drained. Errors: *Error.
func (c *Client) Moves(ctx context.Context) ([]api.Move, error) {
	var v api.Moves
	err := c.getJSON(ctx, "moves", "", api.PathMoves, &v)
	return v.Moves, err
}

// DrainNode moves all replicas off the node with this id (api.Node.ID) or name. It returns at once; Moves lists what is left
// to do. The node stays a member and continues to answer requests. Errors: *Error with api.ErrNodeNotFound, or
// api.ErrLastNode if too few other nodes run to take the replicas.
func (c *Client) DrainNode(ctx context.Context, id string) (api.Node, error) {
	return c.changeNode(ctx, "drain node", http.MethodPost, id, api.NodeDrain)
}

// RefillNode cancels DrainNode and RemoveNode: the node gets replicas again. It fails once the node has left the
// cluster. Errors: as DrainNode.
func (c *Client) RefillNode(ctx context.Context, id string) (api.Node, error) {
	return c.changeNode(ctx, "refill node", http.MethodDelete, id, api.NodeDrain)
}

// RemoveNode drains a node, which then stops and leaves the cluster for good. A dead node leaves when the other nodes
// have replaced its replicas. It returns at once. Errors: as DrainNode.
func (c *Client) RemoveNode(ctx context.Context, id string) (api.Node, error) {
	return c.changeNode(ctx, "remove node", http.MethodPost, id, api.NodeRemove)
}

func (c *Client) changeNode(ctx context.Context, op, method, id, what string) (api.Node, error) {
	var v api.Node
	target := api.PathNodes + "/" + url.PathEscape(id) + "/" + what
	return v, c.decodeJSON(ctx, &call{op: op, write: true, replayable: true, req: request{method: method, target: target}}, &v)
}

// SetReplicas changes the number of replicas of every partition to n, 1 to api.MaxReplicas. It returns once the change is recorded;
// Moves lists what is left to do, and Cluster has the number. Asking for the present number succeeds. Errors: *Error with
// ErrReplicasRefused, ErrChangeUnderWay or api.ErrUpgradePending; api.ErrNoRoute from nodes of older builds.
func (c *Client) SetReplicas(ctx context.Context, n int) error {
	body := fmt.Appendf(nil, `{"replicas":%d}`, n)
	_, err := c.do(ctx, &call{op: "set replicas", write: true, replayable: true, req: request{method: http.MethodPut, target: api.PathReplicas, body: body}})
	return err
}

// HoldUpgrade forbids raising the cluster's feature level, or allows it again. Errors: *Error.
func (c *Client) HoldUpgrade(ctx context.Context, hold bool) error {
	method := http.MethodPost
	if !hold {
		method = http.MethodDelete
	}
	return c.changeUpgrade(ctx, method, api.UpgradeHold)
}

// FinishUpgrade raises the cluster's feature level now. After that, nodes cannot return to an older build. Errors:
// *Error with api.ErrOldBuilds.
func (c *Client) FinishUpgrade(ctx context.Context) error {
	return c.changeUpgrade(ctx, http.MethodPost, api.UpgradeFinish)
}

func (c *Client) changeUpgrade(ctx context.Context, method, what string) error {
	_, err := c.do(ctx, &call{op: what + " upgrade", write: true, replayable: true, req: request{method: method, target: api.PathUpgrade + "/" + what}})
	return err
}

// Ring returns the replicas and the leader of every partition, as one node knows them. Errors: *Error.
func (c *Client) Ring(ctx context.Context) (api.Ring, error) {
	var v api.Ring
	return v, c.getJSON(ctx, "ring", "", api.PathRing, &v)
}

// Locate returns the partition of key, its replicas and its leader. Errors: *Error.
func (c *Client) Locate(ctx context.Context, key string) (api.Location, error) {
	var v api.Location
	if err := c.space.check(key); err != nil {
		return v, &Error{Op: "locate", Key: key, Err: err}
	}
	query := url.Values{api.QueryKey: {c.space.full(key)}}
	err := c.getJSON(ctx, "locate", key, api.PathRingLocate+"?"+query.Encode(), &v)
	if err == nil {
		v.Key = []byte(key)
	}
	return v, err
}

// getJSON gets target and decodes the response into v.
func (c *Client) getJSON(ctx context.Context, op, key, target string, v any) error {
	return c.decodeJSON(ctx, &call{op: op, key: key, routingKey: c.space.bound(key), req: request{method: http.MethodGet, target: target}}, v)
}

func (c *Client) decodeJSON(ctx context.Context, cl *call, v any) error {
	resp, err := c.do(ctx, cl)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(resp.body, v); err != nil {
		return &Error{Op: cl.op, Key: cl.key, Err: fmt.Errorf("%w: %w", errMalformed, err)}
	}
	return nil
}
