package executor

import (
	"sync/atomic"

	"github.com/ringkv/ringkv/ring"
)

// load counts the requests of each partition that this node has executed. The partitions share the counters by their lowest bits; a
// cluster has fewer than there are.
type load [4096]atomic.Uint32

func (l *load) count(p ring.PartitionID) { l[int(p)%len(l)].Add(1) }

// Requests is how many requests for a partition this node has executed since its start. The number wraps around.
func (e *Executor) Requests(p ring.PartitionID) uint32 { return e.load[int(p)%len(e.load)].Load() }
