package client

import (
	"sync/atomic"
	"time"
)

// batchPause is how long no batch is sent to an address that has not understood one. Its proxy may be reconfigured meanwhile.
const batchPause = time.Minute

// lanes are the queues to a node. Reads and writes are apart, because reads would wait for the disk with writes.
type lanes struct {
	reads, writes callQueue
	unconfirmed   callQueue    // reads that need no confirmation
	resumeAt      atomic.Int64 // time of the endpoint from which batches are sent again, after one was not understood
}

// takesBatches reports whether batches are sent to e.
func (e *endpoint) takesBatches() bool {
	at := e.lanes.resumeAt.Load()
	return at == 0 || at <= e.now()
}

func (e *endpoint) pauseBatches() {
	e.lanes.resumeAt.Store(e.now() + int64(batchPause))
}
