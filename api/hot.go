package api

// Hot is the body of GET /v1/cluster/hot. It has only keys and locks that the caller may read.
type Hot struct {
	Partitions   []PartitionLoad `json:"partitions"`   // ordered by id
	Keys         []ContendedKey  `json:"keys"`         // the most contended first, then the most requested
	Locks        []WaitedLock    `json:"locks"`        // that somebody holds, the longest queue first
	Transactions []OpenTxn       `json:"transactions"` // undecided for more than a second, the oldest first
	// Clients are the 20 that cause the most work, the busiest first.
	Clients     []ClientLoad `json:"clients,omitzero"`
	SilentNodes []string     `json:"silent_nodes,omitempty"` // did not answer, so their clients and keys are missing
}

// ClientLoad is what a client has asked of all nodes in the last 10 s, over both ports. The figures of a busy node come from samples.
type ClientLoad struct {
	// Name is that of its token, else its IP address. With the cluster's secret it is "operator@" and the address. The name that
	// the client gives itself follows in parentheses: "shop (checkout)".
	Name string `json:"name"`
	// Share is its part of the work of all clients, from 0 to 1. Work is estimated from requests, keys, bytes and the instructions of scripts.
	Share             float64 `json:"share"`
	RequestsPerSecond float64 `json:"requests_per_second"` // each Redis command is one, and so is a batch
	KeysPerSecond     float64 `json:"keys_per_second"`     // that were read, listed or written
	BytesPerSecond    float64 `json:"bytes_per_second"`    // of these keys and their values
	// WorkPerSecond is its work at the node where it has the most, in units of about 30 µs of CPU time. MaxWork limits that figure.
	WorkPerSecond float64 `json:"work_per_second,omitempty"`
	MaxWork       int64   `json:"max_work,omitempty"` // the limit of its token; 0 for none
	WaitMs        float64 `json:"wait_ms,omitempty"`  // the mean time that its requests have waited for admission or for that limit
}

// PartitionLoad is the load of a partition.
type PartitionLoad struct {
	ID                PartitionID `json:"id"`
	RequestsPerSecond float64     `json:"requests_per_second"` // in the last 10 s
	Keys              uint64      `json:"keys"`
	Bytes             uint64      `json:"bytes"` // of keys and values
}

// ContendedKey is a key for which transactions and writes wait, or one with many requests.
type ContendedKey struct {
	Key                string  `json:"key,omitempty"`
	KeyB64             string  `json:"key_b64,omitempty"`    // if it is not valid UTF-8
	RequestsPerSecond  float64 `json:"requests_per_second"`  // in the last 10 s, estimated from one request in 16; 0 if there were few
	ConflictsPerMinute float64 `json:"conflicts_per_minute"` // requests that waited for a transaction or their turn, or were refused
	WaitP99Ms          float64 `json:"wait_p99_ms"`          // of these
}

// WaitedLock is a lock with a holder, and the number of clients that wait for it.
type WaitedLock struct {
	Name    string `json:"name,omitempty"`
	NameB64 string `json:"name_b64,omitempty"` // if it is not valid UTF-8
	Owner   string `json:"owner"`
	TTLMs   int64  `json:"ttl_ms"`
	Waiting int    `json:"waiting"`
}

// OpenTxn is a transaction that is not decided in some partition.
type OpenTxn struct {
	ID    string `json:"id"`
	AgeMs int64  `json:"age_ms"`
	// WaitsFor is the key or the lock for which the transaction waits, "" if it waits for none or the caller may not read it.
	WaitsFor    string `json:"waits_for,omitempty"`
	WaitsForB64 string `json:"waits_for_b64,omitempty"` // if it is not valid UTF-8
	BlockedBy   string `json:"blocked_by,omitempty"`    // the transaction that holds it
}
