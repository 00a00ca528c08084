// Package budget divides the memory of a node, and makes requests take their part before they allocate it. It only counts: it
// allocates nothing, and callers estimate what they need.
//
//   - A request that needs at most Small bytes takes nothing, and touches no state that it shares with others. The limit on
//     connections bounds such requests.
//   - A request waits for memory while its queue moves and its time lasts.
//   - Nodes cannot deadlock. A client's request may wait for the Peers pool of another node, but what holds that pool waits for no
//     other pool.
//   - Requests of one pool cannot deadlock: once only waiting requests hold it, the first of them goes on.
package budget

import (
	"cmp"
	"errors"
	"time"

	"github.com/ringkv/ringkv/internal/metric"
)

const (
	// MinBytes is the least memory for which a Budget is made.
	MinBytes = 512 << 20
	// Small is how many bytes a request may use without taking them.
	Small = 32 << 10
	// MaxStall is how long a request waits for memory in a queue that does not move.
	MaxStall = 2 * time.Second

	defaultBytes = 4 << 30
	// engineBytes is for what does not depend on requests: the engine's cache, filter, memtables and merges, and the raft groups.
	engineBytes = 192 << 20
	// connectionShare is the memory that allows one more client connection. A busy one with a small request uses up to a third of it.
	connectionShare = 128 << 10
)

var (
	// ErrExhausted is returned when other requests hold the memory that a request needs.
	ErrExhausted = errors.New("the node's memory for large requests is in use")
	// ErrTooLarge is returned when a request needs more memory than its pool has.
	ErrTooLarge = errors.New("the request needs more memory than the node has for it")
)

// Budget is the memory of one node, in shares. What they leave is for garbage and the kernel.
type Budget struct {
	Bytes int64 // of the whole node

	Clients *Pool // bodies and results of this node's clients
	Peers   *Pool // answers to other nodes, and copies of replicas
	Watches *Pool // events, until the last watcher has sent them
	Views   *Pool // flushed memtables that the views of snapshot streams keep alive

	// QueueBytes limits each of raft's queues: the writes that this node leads, the entries that it has received, and what it sends to
	// one node. They never wait for a pool, so that replication goes on whatever clients do.
	QueueBytes int
	// InflightBytes limits what one raft group reads from its log at once for a replica that catches up. All groups may do so together.
	InflightBytes uint64
	// CopyEntries limits the log entries that a leader keeps for a replica that it copies. Their index takes a sixteenth of the memory.
	CopyEntries uint64
	// TxnBytes limits the keys and values of unfinished transactions. They are apart from Clients, because they outlast their requests
	// while a partition is down.
	TxnBytes int
	// CacheBytes is how far the engine's cache may grow for many keys.
	CacheBytes int64
	// IndexBytes limits the cached parts of the indexes of the engine's tables.
	IndexBytes int64
	// Connections limits the connections of clients.
	Connections int
	// Backups limits the backups that this node sends at once, and Restores the restores and imports that it receives.
	Backups, Restores int
}

// New divides so many bytes, at least MinBytes. 0 means 4 GiB.
func New(bytes int64) *Budget {
	bytes = cmp.Or(bytes, defaultBytes)
	bytes = max(bytes, MinBytes)
	rest := bytes - engineBytes
	return &Budget{
		Bytes:   bytes,
		Clients: NewPool(rest / 4),
		// Longer queues than these would only add delay.
		Peers:         NewPool(min(rest/10, 128<<20)),
		Watches:       NewPool(min(rest/10, 1<<30)),
		Views:         NewPool(max(bytes/32, 32<<20)),
		QueueBytes:    int(min(rest/14, 64<<20)),
		InflightBytes: uint64(min(bytes/256, 16<<20)),
		CopyEntries:   uint64(bytes / 16 / 24),
		TxnBytes:      int(min(rest/10, 256<<20)),
		IndexBytes:    min(bytes/32, 4<<30),
		CacheBytes:    max(bytes-1<<30, 0) / 10, // the other shares leave nothing of the first GiB
		Connections:   int(min(bytes/connectionShare, 1<<30)),
		Backups:       int(min(bytes/(128<<20), 1<<10)),
		Restores:      int(min(bytes/(256<<20), 1<<10)),
	}
}

// Pools returns the pools by the names that metrics use.
func (b *Budget) Pools() map[string]*Pool {
	return map[string]*Pool{"clients": b.Clients, "peers": b.Peers, "watches": b.Watches, "views": b.Views}
}

// Metrics returns the metrics of the budget and its pools.
func (b *Budget) Metrics() []metric.Sample {
	all := []metric.Sample{metric.Gauge("ringkv_memory_limit_bytes", b.Bytes, "Memory of the node, as --memory-bytes says.")}
	for name, p := range b.Pools() {
		st := p.Stats()
		all = append(all,
			metric.Gauge("ringkv_memory_pool_bytes", p.Size(),
				"Share of the node's memory for large requests of clients, answers to other nodes, watch events, or views of snapshots.", "pool", name),
			metric.Gauge("ringkv_memory_used_bytes", p.Used(), "Bytes of the pool that are taken.", "pool", name),
			metric.Counter("ringkv_memory_waits_total", st.Waits, "Requests that had to wait for memory.", "pool", name),
			metric.Counter("ringkv_memory_refused_total", st.Refused, "Requests that waited for memory in vain.", "pool", name),
			metric.Counter("ringkv_memory_evicted_total", st.Evicted,
				"Slow clients that were cut off because others needed their memory.", "pool", name),
		)
	}
	return all
}
