package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/ringkv/ringkv/api"
)

// Cluster returns the members and settings of the cluster, as one node knows them. Errors: *Error.
func (c *Client) Cluster(ctx context.Context) (api.Cluster, error) {
	return fetch[api.Cluster](ctx, c, getCall("cluster", api.PathCluster))
}

// Health says what is wrong in the cluster, what that means for clients, and what to do. It needs the right "monitor". Errors: *Error.
func (c *Client) Health(ctx context.Context) (api.Health, error) {
	return fetch[api.Health](ctx, c, getCall("health", api.PathProblems))
}

// Stats returns the load of all nodes in the last minutes, 1 to 60. Errors: as Health.
func (c *Client) Stats(ctx context.Context, minutes int) (api.Stats, error) {
	return fetch[api.Stats](ctx, c, getCall("stats", api.PathStats+"?"+api.QueryMinutes+"="+strconv.Itoa(minutes)))
}

// Hot returns what is busy, large or stuck. It has only keys and locks that the client may read. Errors: as Health.
func (c *Client) Hot(ctx context.Context) (api.Hot, error) {
	return fetch[api.Hot](ctx, c, getCall("hot", api.PathHot))
}

// Plan returns what a change of the nodes or of the number of replicas would move. Nothing changes. Errors: as Health, and those of the change itself:
// api.ErrNodeNotFound, api.ErrLastNode, api.ErrNameTaken, and those of SetReplicas and Regroup.
func (c *Client) Plan(ctx context.Context, r api.PlanRequest) (api.Plan, error) {
	return post[api.Plan](ctx, c, &call{op: "plan", replayable: true}, api.PathPlan, &r)
}

// Diagnostics returns what the node that answers tells about itself for a bug report. To ask a certain one, use a client with
// Config.Direct and only that node. It needs the right "admin". Errors: *Error.
func (c *Client) Diagnostics(ctx context.Context) (api.Diagnostics, error) {
	return fetch[api.Diagnostics](ctx, c, getCall("diagnostics", api.PathDiagnostics))
}

// Moves returns the partitions whose replicas are not on the nodes of their placement yet, for example because a node
// was added or is being drained. Errors: *Error.
func (c *Client) Moves(ctx context.Context) ([]api.Move, error) {
	v, err := fetch[api.Moves](ctx, c, getCall("moves", api.PathMoves))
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
	return fetch[api.Node](ctx, c, changeCall(op, method, api.PathNodes+"/"+url.PathEscape(id)+"/"+what, nil))
}

// SetReplicas changes the number of replicas of every partition to n, 1 to api.MaxReplicas. It returns once the change is recorded;
// Moves lists what is left to do, and Cluster has the number. Asking for the present number succeeds. Errors: *Error with
// ErrReplicasRefused or ErrChangeUnderWay.
func (c *Client) SetReplicas(ctx context.Context, n int) error {
	return c.change(ctx, "set replicas", http.MethodPut, api.PathReplicas, fmt.Appendf(nil, `{"replicas":%d}`, n))
}

// Regroup moves replicas so that each node has few peers, and returns what moves. It returns once the change is recorded; Moves lists what
// is left to do. If little would be gained, as in a retry, nothing changes and the Plan has no moves. Errors: *Error with
// ErrRegroupRefused or ErrChangeUnderWay.
func (c *Client) Regroup(ctx context.Context) (api.Plan, error) {
	return fetch[api.Plan](ctx, c, changeCall("regroup", http.MethodPost, api.PathRegroup, nil))
}

// HoldUpgrade forbids raising the cluster's feature level, or allows it again. Errors: *Error.
func (c *Client) HoldUpgrade(ctx context.Context, hold bool) error {
	method := http.MethodPost
	if !hold {
		method = http.MethodDelete
	}
	return c.change(ctx, "hold upgrade", method, api.PathUpgrade+"/"+api.UpgradeHold, nil)
}

// FinishUpgrade raises the cluster's feature level now. After that, nodes cannot return to an older build. Errors:
// *Error with api.ErrOldBuilds.
func (c *Client) FinishUpgrade(ctx context.Context) error {
	return c.change(ctx, "finish upgrade", http.MethodPost, api.PathUpgrade+"/"+api.UpgradeFinish, nil)
}

// Ring returns the replicas and the leader of every partition, as one node knows them. Errors: *Error.
func (c *Client) Ring(ctx context.Context) (api.Ring, error) {
	return fetch[api.Ring](ctx, c, getCall("ring", api.PathRing))
}

// Locate returns the partition of key, its replicas and its leader. Errors: *Error.
func (c *Client) Locate(ctx context.Context, key string) (api.Location, error) {
	full := c.space.full(key)
	cl := getCall("locate", api.PathRingLocate+"?"+url.Values{api.QueryKey: {full}}.Encode())
	cl.onKey, cl.key, cl.routingKey = true, key, full
	v, err := fetch[api.Location](ctx, c, cl)
	if err == nil {
		v.Key = []byte(key)
	}
	return v, err
}
