package executor

import "github.com/ringkv/ringkv/cluster/replication/worker"

// HurryPurges passes worker.Worker.HurryPurges on, without waiting.
func (e *Executor) HurryPurges() { e.Do((*worker.Worker).HurryPurges) }
