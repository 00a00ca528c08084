package api

// PathLost is the path of the keys that all replicas have lost. To give some up, a slash and the id of their Loss follow.
const PathLost = "/v1/admin/lost"

// Losses is the body of GET /v1/admin/lost.
type Losses struct {
	Losses []Loss `json:"losses"` // one for each partition with a damaged replica
}

// Loss is what a damaged partition has lost on all its replicas. It is also the body of the response to DELETE /v1/admin/lost/{id}.
type Loss struct {
	Partition PartitionID `json:"partition"`
	// Refusal says why nothing can be given up now, and what helps. The other fields are then empty.
	Refusal string `json:"refusal,omitempty"`

	ID       string `json:"id,omitempty"` // changes with what is lost
	Keys     uint64 `json:"keys"`         // that become absent
	KeptKeys uint64 `json:"kept_keys"`
	// SalvageKeys is about how many of Keys "ringkv salvage" would save, some with older values. Only a preview counts them.
	// Salvage may find more in raft logs and on other nodes.
	SalvageKeys uint64 `json:"salvage_keys,omitempty"`
	// Ranges contain all lost keys, unless MoreRanges is set. They may also contain keys that are kept, and keys of other partitions.
	Ranges     []LostRange `json:"ranges,omitempty"`
	MoreRanges bool        `json:"more_ranges,omitempty"`

	Locks           bool `json:"locks,omitempty"`            // held locks may become free, and waits for them end
	IdempotencyKeys bool `json:"idempotency_keys,omitempty"` // a repeated request may be executed again
	Transactions    bool `json:"transactions,omitempty"`     // those under way may take effect in other partitions only
	// Outdated are the names of nodes whose replicas are not used, because nothing shows which of their keys are current, or they
	// are being removed and do not answer.
	Outdated []string `json:"outdated,omitempty"`
}

// LostRange is the keys from Start on and before End. An empty bound is none.
type LostRange struct {
	Start []byte `json:"start_b64,omitempty"`
	End   []byte `json:"end_b64,omitempty"`
}
