package selfcheck

import (
	"context"

	"github.com/ringkv/ringkv/ring"
)

// question is what a leader sends to a voter, as JSON: it asks for a hash, or tells the outcome of a comparison.
type question struct {
	Index   uint64   `json:"index"` // of the entry as of which the replicas are compared
	Outcome *outcome `json:"outcome,omitempty"`
}

// outcome is the result of a comparison.
type outcome struct {
	Unequal  []ring.NodeID `json:"unequal,omitempty"`
	Majority []ring.NodeID `json:"majority,omitempty"`
	Replace  bool          `json:"replace,omitempty"`
}

// answer is a voter's answer, as JSON. Without a hash and a flag, the voter has none for this index and will not get one.
type answer struct {
	Answer
	Behind  bool `json:"behind,omitempty"`  // the entry is not applied yet
	Hashing bool `json:"hashing,omitempty"` // the hash is not ready yet
}

func (c *Checker) answer(ctx context.Context, p ring.PartitionID, q question) (answer, error) {
	if q.Outcome != nil {
		c.note(p, q.Index, q.Outcome)
		return answer{}, nil
	}
	return c.hashOf(ctx, p, q.Index), nil
}
