package backups

import (
	"context"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// restoreTarget is the cluster that a Restorer writes to. Tests have one that loses, repeats and delays commands.
type restoreTarget interface {
	// partitions is 0 while the node is no member. Then no other method may be called.
	partitions() int
	id() string
	ring() *ring.Ring
	// apply has the leader of p apply a KindRestore or a KindSuspend. It may be applied more than once, and after the return.
	apply(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error)
	writeMeta(ctx context.Context, w keys.Write) error
}

// routedTarget is the restoreTarget of a node.
type routedTarget struct {
	router *router.Router
	store  *keys.Store
	method router.Method[[]byte, command.Result]
}

func newRoutedTarget(cfg Config) *routedTarget {
	t := &routedTarget{router: cfg.Router, store: cfg.Store}
	t.method = router.RegisterCommand(cfg.Router, router.NumberRestore, t.applyLocal)
	return t
}

func (t *routedTarget) partitions() int {
	if s := t.router.State(); s != nil {
		return s.Partitions
	}
	return 0
}

func (t *routedTarget) id() string { return t.router.State().ClusterID }

func (t *routedTarget) ring() *ring.Ring { return t.router.Ring() }

func (t *routedTarget) apply(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	return router.Call(ctx, t.router, &t.method, p, router.Options{Repeatable: true}, cmd)
}

// applyLocal executes a step on this node.
func (t *routedTarget) applyLocal(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	if k := command.KindOf(cmd); k != command.KindRestore && k != command.KindSuspend {
		return command.Result{}, router.ErrMalformed
	}
	return t.store.ApplyLocal(ctx, p, cmd)
}

func (t *routedTarget) writeMeta(ctx context.Context, w keys.Write) error {
	_, err := t.store.WriteMeta(ctx, w)
	return err
}
