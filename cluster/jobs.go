package cluster

import "github.com/ringkv/ringkv/storage/jobs"

// Jobs returns the board of this node's background jobs, for the jobs that the binary of this module runs beside the node.
func (n *Node) Jobs() *jobs.Board { return n.proc.Jobs }
