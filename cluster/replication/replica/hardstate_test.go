package replica

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/storage/raftlog"
)

// raft never takes back a promise, so the test passes the hard states in itself.
func TestHardStateNeverGoesBack(t *testing.T) {
	for name, c := range map[string]struct {
		term, vote, commit uint64
		stops              bool
	}{
		"higher commit index":       {5, 1, 11, false},
		"other vote in a new term":  {6, 2, 10, false},
		"lower term":                {4, 1, 10, true},
		"lower commit index":        {6, 1, 9, true},
		"other vote in the term":    {5, 2, 10, true},
		"no vote in the term again": {5, 0, 10, true},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if reason := recover(); (reason != nil) != c.stops {
					t.Errorf("panic: %v; want one: %t", reason, c.stops)
				}
			}()
			r := &Replica{term: 5, hard: raftlog.HardState{Term: 5, Vote: 1, Commit: 10}}
			r.addHardState(&raftpb.HardState{Term: &c.term, Vote: &c.vote, Commit: &c.commit}, &Ready{})
		})
	}
}
