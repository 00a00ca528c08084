package cluster

import (
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/storage/command"
)

// methods are the requests that nodes send to each other: how each travels, and which part of the node executes it. Package router
// has the numbers.
type methods struct {
	members router.Method[struct{}, worker.Members]
	backup  router.Method[backupRequest, []byte]
	restore router.Method[[]byte, command.Result]
}

// registerMethods fills the table, and has the router answer other nodes by it. Requests whose answer depends on more than their own
// encoding are registered by their owners.
func (n *Node) registerMethods() {
	r, m := n.router, &n.methods
	m.members = router.Register(r, router.NumberMembers,
		router.EncodeNothing, router.DecodeNothing, encodeMembers, decodeMembers, n.groups.membersLocal)
	m.backup = router.Register(r, router.NumberBackup,
		encodeJSON[backupRequest], decodeJSON[backupRequest], router.SameBytes, router.DecodeBytes, n.backupViews.handle)
	m.restore = router.RegisterCommand(r, router.NumberRestore, n.restores.stepLocal)
}
