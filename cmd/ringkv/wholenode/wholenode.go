// Package wholenode puts a node together: the member of the cluster, its coordinator of transactions, and its HTTP server. The binary and
// the tests use it, so that both run the same node.
package wholenode

import (
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/txn/service"
)

// Node is a member of a cluster that coordinates transactions.
type Node struct {
	*cluster.Node
	Txns *service.Service
}

// Start starts a node. It sets the hooks of cfg.
func Start(cfg cluster.Config) (*Node, error) {
	h := new(hooks)
	cfg.OnStuck, cfg.OnTxn = h.onStuck, h.onTxn
	n, err := cluster.Start(cfg)
	if err != nil {
		return nil, err
	}
	txns := StartTxns(n, cfg.Logger)
	h.service.Store(txns)
	return &Node{n, txns}, nil
}

// NewServer returns a server with all routes. The caller shuts it down before Close.
func (n *Node) NewServer(cfg server.Config, more ...server.Option) (*server.Server, error) {
	return server.NewForNode(cfg, n.Node, n.Txns, more...)
}

// Close lets running transactions end, and then stops the node.
func (n *Node) Close() error {
	n.Txns.Close()
	return n.Node.Close()
}
