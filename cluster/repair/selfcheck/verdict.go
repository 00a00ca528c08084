package selfcheck

import (
	"bytes"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
)

// This file decides which replicas of a group differ from the others, and whether they may be replaced. It is pure, so that
// the simulation decides as a node does.

// Answer is what a node found in its replica.
type Answer struct {
	Node   ring.NodeID `json:"node"`
	Hash   []byte      `json:"hash,omitempty"` // empty: it has none for the index in question
	Format int         `json:"format"`         // storage.HashFormat
	Build  string      `json:"build"`
}

// Result is the comparison of a group's replicas as of one index.
type Result struct {
	Compared int           // replicas with a hash; below 2 the comparison says nothing
	Unequal  []ring.NodeID // those that differ from the majority; if there is no majority, all; none if all are equal
	Majority []ring.NodeID // those that agree, if they are more than half of the voters and others differ
	// Replace reports whether the unequal replicas may be replaced by the state of the majority. Every voter must have answered, and
	// run the same build: otherwise the difference may lie in the builds, and the majority may be wrong after the next restart.
	Replace bool
}

// Compare compares the answers of a group with so many voters. It ignores hashes of another format than this build's.
func Compare(voters int, answers []Answer) Result {
	hashed := slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return len(a.Hash) == 0 || a.Format != storage.HashFormat })
	r := Result{Compared: len(hashed)}
	sameBuild := true
	for _, a := range hashed {
		sameBuild = sameBuild && a.Build == hashed[0].Build
		if same := withHash(hashed, a.Hash); 2*len(same) > voters {
			r.Majority = same
		}
	}
	if len(hashed) == 0 || len(withHash(hashed, hashed[0].Hash)) == len(hashed) {
		r.Majority = nil
		return r
	}
	for _, a := range hashed {
		if !slices.Contains(r.Majority, a.Node) {
			r.Unequal = append(r.Unequal, a.Node)
		}
	}
	r.Replace = r.Majority != nil && sameBuild && len(hashed) == voters
	return r
}

func withHash(answers []Answer, hash []byte) (nodes []ring.NodeID) {
	for _, a := range answers {
		if bytes.Equal(a.Hash, hash) {
			nodes = append(nodes, a.Node)
		}
	}
	return nodes
}
