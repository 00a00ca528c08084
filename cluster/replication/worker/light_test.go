package worker

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// Whichever replicas are light, sick, unindexed or short of disk space, a leadership stops moving. Light ones may be anywhere in the
// placement of an older build.
func TestLeadershipSettles(t *testing.T) {
	const voters = 3
	for traits := range 1 << (4 * voters) {
		s, pl := &meta.State{}, &placement{}
		conf, members := &raftpb.ConfState{}, make(map[replica.ID]replica.Member)
		for i := range voters {
			own, n := traits>>(4*i), meta.Node{ID: ring.NodeID(i + 1), Weight: 1000}
			if own&1 != 0 {
				n.Weight = 1
			}
			if own&2 != 0 {
				pl.lowDisk = append(pl.lowDisk, n.ID)
			}
			if own&4 != 0 {
				pl.advice.Sick = append(pl.advice.Sick, n.ID)
			}
			id := replica.MakeID(n.ID, 1)
			s.Nodes, s.MetaVoters = append(s.Nodes, n), append(s.MetaVoters, id)
			conf.Voters, members[id] = append(conf.Voters, uint64(id)), replica.Member{Active: true, Replicating: true, Unindexed: own&8 != 0}
		}
		s.Placement = [][]replica.ID{s.MetaVoters}
		pl.setState(s)
		for _, leader := range s.MetaVoters {
			for transfers := 0; leader != 0; transfers++ {
				if transfers > voters {
					t.Errorf("weights %v, low disks %v, sick %v, %v: the leadership moves for ever", pl.weights, pl.lowDisk, pl.advice.Sick, members)
					break
				}
				e := elections{node: leader.Node(), placement: pl}
				leader = replica.NextAction(leader, conf, members, 0, e.leadTarget(&group{id: 0})).Transfer
			}
		}
	}
}
