// Package listing reads pages of keys in byte order over all partitions: plain listings, folders, snapshots, and the list of consumer
// groups. It has their messages and their memory accounting. The rules, such as L2 and S4, are in cluster/requests/rangeread/DESIGN.md.
//
// As in package keys, a method whose name ends in Local runs on the node that answers. New registers those with the router, so it must
// be called before the transport starts. The package writes nothing. A Lister is safe for concurrent use.
package listing

import (
	"context"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// Config is what a Lister needs of its node. All fields but Views are required.
type Config struct {
	keys.Config
	Changes rangeread.ChangeLog
	Level   func() feature.Level // of the cluster
	Views   *budget.Pool         // counts what the views of snapshot streams keep alive; default: a small node's

	Context context.Context //nolint:containedctx // ends when the node stops
	Go      func(func())    // runs a goroutine that the node waits for before it closes the engine
}

// Item is a key as a read found it.
type Item = keys.Item
