package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/ringkv/ringkv/api"
)

// The addresses in Config.Nodes define which cluster is the client's. An address that the client has learned from a node may lead to
// another cluster: loopback behind a tunnel, or an IP address that was reused. So requests to learned addresses name the cluster, and
// nodes of other clusters refuse them. A proxy may remove that name, so the client also asks who is there before it uses a connection.

// verifyCluster returns nil if get reaches a node of the cluster id, and an api.ErrWrongCluster if it reaches one of another cluster.
func verifyCluster(id string, auth *credential, get func(*request) (*response, error)) error {
	token := auth.token()
	resp, err := get(&request{method: http.MethodGet, target: api.PathHealth, token: token}) // costs the node less than the list of members
	if err != nil {
		return err
	}
	found := resp.cluster
	if found == "" { // a proxy has removed the header, or the node is no member yet
		if found, err = clusterFromMembers(auth, token, get); err != nil {
			return err
		}
	}
	if found != id {
		return wrongCluster(id, found)
	}
	return nil
}

func wrongCluster(own, found string) error {
	return fmt.Errorf("%w: %.64q instead of %q", api.ErrWrongCluster, found, own)
}

// dialOwn is dial for a learned address. It returns a connection on which a node of the cluster id has just responded.
func (t *leanTransport) dialOwn(ctx context.Context, e *endpoint, id string, deadline time.Time) (c *leanConn, err error) {
	limit := time.Now().Add(t.dialer.timeout)
	if deadline.Before(limit) {
		limit = deadline
	}
	err = verifyCluster(id, t.auth, func(req *request) (resp *response, err error) {
		if c != nil && !t.trusts(c) {
			_ = c.Close()
			c = nil
		}
		if c == nil {
			if c, err = t.dial(ctx, e, id, limit); err != nil {
				return nil, err
			}
		}
		resp, _, reusable, err := c.roundTrip(ctx, e, req)
		if !reusable {
			c = nil
		}
		return resp, err
	})
	if err == nil && c == nil { // a proxy that closes every connection after one response
		return t.dial(ctx, e, id, deadline)
	}
	if err == nil {
		err = c.SetDeadline(deadline)
	}
	if err != nil && c != nil {
		_ = c.Close()
	}
	return c, err
}

// doOwn is do for any address. An http.Client chooses the connection itself, so a learned address is verified on any connection: before
// the request if verify is set, and after a response without a cluster that came on a new connection.
func (t *httpTransport) doOwn(e *endpoint, req *http.Request, verify bool) (resp *http.Response, sent bool, err error) {
	id := e.clusterID()
	if id == "" {
		resp, used, err := t.do(req)
		return resp, used != noConn, err
	}
	if verify {
		if err := t.verify(req.Context(), e, id); err != nil {
			return nil, false, err
		}
	}
	req.Header[api.HeaderCluster] = []string{id}
	resp, used, err := t.do(req)
	if err != nil {
		return nil, used != noConn, err
	}
	switch found := resp.Header.Get(api.HeaderCluster); {
	case resp.StatusCode == http.StatusMisdirectedRequest:
		used, err = noConn, e.noteCluster(wrongCluster(id, found))
	case found == "" && used == newConn && !verify:
		err = t.verify(req.Context(), e, id)
	}
	if err != nil {
		_ = resp.Body.Close()
		return nil, used != noConn, err
	}
	return resp, true, nil
}

// verify is verifyCluster at e.
func (t *httpTransport) verify(ctx context.Context, e *endpoint, id string) error {
	ctx, cancel := context.WithTimeout(ctx, t.verifyTimeout)
	defer cancel()
	return e.noteCluster(verifyCluster(id, t.auth, func(r *request) (*response, error) {
		req, err := newHTTPRequest(ctx, e, r)
		if err != nil {
			return nil, err
		}
		resp, _, err := t.do(req) //nolint:bodyclose // readResponse closes it
		if err != nil {
			return nil, err
		}
		return readResponse(resp)
	}))
}

// clusterFromMembers returns the cluster of a node that does not send api.HeaderCluster. A proxy may remove that header, and
// a node that is no member yet omits it.
func clusterFromMembers(auth *credential, token string, get func(*request) (*response, error)) (string, error) {
	resp, err := get(&request{method: http.MethodGet, target: api.PathCluster, token: token})
	if err != nil {
		return "", err
	}
	if auth.replaced(token, resp.status) {
		return clusterFromMembers(auth, auth.token(), get)
	}
	var cluster api.Cluster
	if resp.status != http.StatusOK || json.Unmarshal(resp.body, &cluster) != nil {
		return "", fmt.Errorf("the node does not name its cluster: status %d", resp.status)
	}
	return cluster.ClusterID, nil
}
