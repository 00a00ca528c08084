package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/ringkv/ringkv/api"
)

// This file has the fallbacks for nodes of older builds.

// levelOfKeysForWrites is the cluster's feature level from which no node ignores an idempotency key of a single write. Nodes of older
// builds do: a repeated write would then happen twice.
const levelOfKeysForWrites = 2

// requireKeysForWrites returns an error unless all nodes honour idempotency keys of single writes. It asks until the answer is yes, because
// the level never falls. Errors: *Error; ErrUpgradePending.
func (c *Client) requireKeysForWrites(ctx context.Context) error {
	if c.upgraded.Load() {
		return nil
	}
	cluster, err := c.Cluster(ctx)
	switch {
	case err != nil:
		return err
	case cluster.Upgrade == nil || cluster.Upgrade.Level < levelOfKeysForWrites:
		return ErrUpgradePending
	}
	c.upgraded.Store(true)
	return nil
}

// clusterFromMembers returns the cluster of a node that does not send api.HeaderCluster. That header came without a feature level, so
// builds up to level 5 may lack it.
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

// withoutEcho removes repetitions of "outcome unknown" that follow each other. Nodes of earlier releases send them, at any level.
func withoutEcho(text string) string {
	once := api.ErrUnknownOutcome.Error() + ": "
	for strings.Contains(text, once+once) {
		text = strings.ReplaceAll(text, once+once, once)
	}
	return text
}
