package cli

import (
	"cmp"

	"github.com/ringkv/ringkv/api"
)

// UpgradeOf returns the feature level of a cluster, and when it rises. A build of level 0 does not report it.
func UpgradeOf(c *api.Cluster) *api.Upgrade { return cmp.Or(c.Upgrade, &api.Upgrade{}) }
