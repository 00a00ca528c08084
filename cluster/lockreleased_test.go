package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/storage/engine"
)

// lateEngine lets a reader wait just after it has opened its view.
type lateEngine struct {
	executor.Engine
	late *atomic.Bool
}

func (e lateEngine) View() engine.View {
	v := e.Engine.View()
	if e.late.Load() {
		time.Sleep(4 * scenePause)
	}
	return v
}

// The commit is applied just after each reader has opened a view. One that looks at the locks only then finds none, and the old value.
func TestEveryReadWhileALockIsReleased(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var late atomic.Bool
		s := &scene{t: t, timeout: time.Minute}
		s.testCluster = newTestCluster(t, 1, func(cfg *Config) {
			cfg.Partitions = scenePartitions
			cfg.readEngine = func(e executor.Engine) executor.Engine { return lateEngine{e, &late} }
		})
		s.leader, s.at, s.p = s.nodes[0], s.nodes[0], s.nodes[0].Ring().Partition([]byte(firstKey))
		s.fill()
		txn := s.lockForPuts()
		late.Store(true)
		s.readAll(outcome{pair: found{firstKey: "new", secondKey: "new"}}, func() { late.Store(false); txn.commit() })
	})
}
