package keys

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// A follower forwards its gets while the leader's confirmations are late. Large values then fill the stream that the confirmations
// share, so those stay late, and each get costs twice the CPU time. So a get of a large value tries the follower again.
const (
	largeValue    = 128 << 10
	largeGetPause = 10 * time.Millisecond
	largeGetTries = 20
)

// getLargeAsFollower repeats GetAsFollower while the leader is late, if this node's replica has a large value for the key. It leaves
// half of the time of ctx for forwarding the get.
func (s *Store) getLargeAsFollower(ctx context.Context, p ring.PartitionID, key []byte) (item Item, ok bool, err error) {
	if !s.cfg.Executor.LeaderLate(p) || !s.seemsLarge(p, key) {
		return Item{}, false, nil
	}
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	for try := 0; try < largeGetTries && !ok && s.cfg.Executor.LeaderLate(p) && routine.Sleep(ctx, largeGetPause); try++ {
		item, ok, err = s.GetAsFollower(ctx, p, key)
	}
	return item, ok, err
}

// seemsLarge looks at the length of a value in this node's replica, which may be outdated. It does not read the value.
func (s *Store) seemsLarge(p ring.PartitionID, key []byte) (large bool) {
	v := s.cfg.Engine.View()
	defer v.Close()
	_, _ = storage.GetIf(v, p, key, func(length int64) error { // the get itself reports errors
		large = length >= largeValue
		return engine.ErrTooLarge
	})
	return large
}
