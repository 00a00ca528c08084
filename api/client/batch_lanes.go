package client

import (
	"sync/atomic"
	"time"
)

// batchPause is how long no batch is sent to a node that has not understood one. The node may be upgraded meanwhile.
const batchPause = time.Minute

// lanes are the queues to a node for one kind of batch. Reads and writes are apart, because reads would wait for the disk with writes.
type lanes struct {
	reads, writes callQueue
	resumeAt      atomic.Int64 // time of the endpoint from which batches are sent again, after one was not understood
}

// lanes returns the queues for transactions, or those for single keys. Nodes up to 0.4.0 know only the latter.
func (e *endpoint) lanes(txns bool) *lanes {
	if txns {
		return &e.txnLanes
	}
	return &e.keyLanes
}

// takesBatches reports whether batches of transactions, or of single keys, are sent to e.
func (e *endpoint) takesBatches(txns bool) bool {
	at := e.lanes(txns).resumeAt.Load()
	return at == 0 || at <= e.now()
}

func (e *endpoint) pauseBatches(txns bool) { e.lanes(txns).resumeAt.Store(e.now() + int64(batchPause)) }
