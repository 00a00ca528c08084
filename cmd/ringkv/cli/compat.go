package cli

import (
	"cmp"
	"errors"

	"github.com/ringkv/ringkv/api"
)

// LacksRoute reports whether a node's build is older than the route of a request. Routes do not wait for a feature level, so a command
// learns that only by asking.
func LacksRoute(err error) bool { return errors.Is(err, api.ErrNoRoute) }

// UpgradeOf returns the feature level of a cluster, and when it rises. A build of level 0 does not report it.
func UpgradeOf(c *api.Cluster) *api.Upgrade { return cmp.Or(c.Upgrade, &api.Upgrade{}) }
