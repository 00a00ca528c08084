package replica_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

const lastIndex = 1000

// group is a group as its leader sees it. Members without an entry in members are up to date.
type group struct {
	t       *testing.T
	self    replica.ID
	conf    *raftpb.ConfState
	target  replica.Target
	members map[replica.ID]replica.Member
}

// TestReconfiguration runs the scripts in testdata/reconfigure. "next" prints the next action, "run" all of them: each change
// takes effect at once, and each learner catches up unless it is silent.
func TestReconfiguration(t *testing.T) {
	datadriven.RunTest(t, "testdata/reconfigure", func(t *testing.T, d *datadriven.TestData) string {
		g := parseGroup(t, d)
		switch d.Cmd {
		case "next":
			return describe(g.next()) + "\n"
		case "run":
			return g.run()
		}
		t.Fatalf("%s: unknown command %s", d.Pos, d.Cmd)
		return ""
	})
}

// raft still counts a voter as active whose node has just disconnected. The remaining voters must not depend on it.
func TestReconfigurationKeepsVoterAfterLossOfNode(t *testing.T) {
	peers := members(t, 3)
	elect(t, peers...)
	peers[0].SkipReconfigureDelay()
	peers[0].NodeDisconnected(peerID(1).Node())
	if peers[0].Reconfigure(replica.Target{Voters: []replica.ID{peerID(0), peerID(1)}}) {
		t.Error("it removes an active voter and keeps a dead one")
	}
	peers[0].SkipReconfigureDelay()
	if !peers[0].Reconfigure(replica.Target{Voters: []replica.ID{peerID(0), peerID(2)}}) {
		t.Error("it does not remove the dead voter")
	}
}

// raft does not leave a joint configuration during a leadership transfer. If the transfer fails, an idle group must still leave
// it.
func TestReconfigurationLeavesJointConfig(t *testing.T) {
	peers := members(t, 3)
	elect(t, peers...)
	target := replica.Target{Voters: []replica.ID{peerID(0)}}
	peers[0].SkipReconfigureDelay()
	if !peers[0].Reconfigure(target) || !peers[0].TransferLeadership() {
		t.Fatal("took no step")
	}
	settle(peers[0], peers[2]) // the transferee does not answer
	if len(peers[0].Conf().GetVotersOutgoing()) == 0 {
		t.Fatal("left the joint configuration during the transfer, so the test shows nothing")
	}
	for range 10 * electionTicks {
		peers[0].Tick()
		peers[0].Reconfigure(target)
		settle(peers[0], peers[2])
	}
	if !peers[0].AtTarget(target) {
		t.Errorf("configuration after the failed transfer: %v", peers[0].Conf())
	}
}

func (g *group) next() replica.Action {
	for _, list := range [][]uint64{g.conf.GetVoters(), g.conf.GetLearners(), g.conf.GetVotersOutgoing()} {
		for _, id := range list {
			if _, ok := g.members[replica.ID(id)]; !ok {
				g.members[replica.ID(id)] = replica.Member{Match: lastIndex, Active: true, Replicating: true}
			}
		}
	}
	return replica.NextAction(g.self, g.conf, g.members, lastIndex, g.target)
}

func (g *group) run() string {
	var out strings.Builder
	for range 20 {
		m := g.next()
		fmt.Fprintf(&out, "%s\n", describe(m))
		switch {
		case m.Transfer != 0:
			g.self = m.Transfer
		case m.Change == nil:
			fmt.Fprintf(&out, "voters %s learners %s leader %v\n", ids(g.conf.GetVoters()), ids(g.conf.GetLearners()), g.self)
			return out.String()
		default:
			g.apply(m.Change)
		}
	}
	return out.String() + "still walking\n"
}

// apply changes the configuration as raft does once the change is committed and the joint configuration is left.
func (g *group) apply(cc *raftpb.ConfChangeV2) {
	for _, c := range cc.GetChanges() {
		id := c.GetNodeId()
		is := func(o uint64) bool { return o == id }
		g.conf.Voters = slices.DeleteFunc(g.conf.Voters, is)
		g.conf.Learners = slices.DeleteFunc(g.conf.Learners, is)
		switch c.GetType() {
		case raftpb.ConfChangeAddNode:
			g.conf.Voters = append(g.conf.Voters, id)
		case raftpb.ConfChangeAddLearnerNode:
			g.conf.Learners = append(g.conf.Learners, id)
		}
	}
	if len(g.conf.Voters) == 0 {
		g.t.Fatal("the last voter was removed")
	}
}

func describe(m replica.Action) string {
	if m.Transfer != 0 {
		return "transfer to " + m.Transfer.String()
	}
	if m.Change == nil {
		return "none"
	}
	var parts []string
	for _, c := range m.Change.GetChanges() {
		verb := map[raftpb.ConfChangeType]string{
			raftpb.ConfChangeAddNode: "voter", raftpb.ConfChangeAddLearnerNode: "learner", raftpb.ConfChangeRemoveNode: "remove",
		}[c.GetType()]
		parts = append(parts, verb+" "+replica.ID(c.GetNodeId()).String())
	}
	return strings.Join(parts, ", ")
}

func ids(list []uint64) string {
	var out []string
	for _, id := range slices.Sorted(slices.Values(list)) {
		out = append(out, replica.ID(id).String())
	}
	return "[" + strings.Join(out, " ") + "]"
}

// parseGroup parses arguments such as self=1.1 voters=(1.1,2.1) learners=(…) outgoing=(…) target=(…) readers=(…) lowdisk=(…)
// down=(…) removed=(…) any, and input lines such as "2.1 behind", "2.1 silent" or "2.1 probed".
// zones=abca puts nodes 1 and 4 into zone a.
func parseGroup(t *testing.T, d *datadriven.TestData) *group {
	g := &group{t: t, conf: &raftpb.ConfState{}, members: make(map[replica.ID]replica.Member)}
	for _, arg := range d.CmdArgs {
		if arg.Key == "zones" {
			g.target.Zones = parseZones(arg.Vals[0])
			continue
		}
		list := make([]replica.ID, len(arg.Vals))
		raw := make([]uint64, len(arg.Vals))
		for i, v := range arg.Vals {
			list[i] = parseID(t, v)
			raw[i] = uint64(list[i])
		}
		switch arg.Key {
		case "self":
			g.self = list[0]
		case "voters":
			g.conf.Voters = raw
		case "learners":
			g.conf.Learners = raw
		case "outgoing":
			g.conf.VotersOutgoing = raw
		case "target":
			g.target.Voters = list
		case "readers":
			g.target.Learners = list
		case "lowdisk":
			g.target.LowDisk = replica.Nodes(list)
		case "down":
			g.target.Down = replica.Nodes(list)
		case "removed":
			g.target.Removed = replica.Nodes(list)
		case "any":
			g.target.AnyLeader = true
		default:
			t.Fatalf("%s: unknown argument %s", d.Pos, arg.Key)
		}
	}
	for line := range strings.Lines(d.Input) {
		id, state, _ := strings.Cut(strings.TrimSpace(line), " ")
		m := replica.Member{Match: lastIndex, Active: state != "silent", Replicating: state != "probed"}
		if state == "behind" {
			m.Match = lastIndex - 65
		}
		g.members[parseID(t, id)] = m
	}
	return g
}

func parseZones(letters string) map[ring.NodeID]string {
	zones := make(map[ring.NodeID]string)
	for i, zone := range letters {
		zones[ring.NodeID(i+1)] = string(zone)
	}
	return zones
}

func parseID(t *testing.T, s string) replica.ID {
	t.Helper()
	var node, epoch uint32
	if _, err := fmt.Sscanf(s, "%d.%d", &node, &epoch); err != nil {
		t.Fatalf("id %q: %v", s, err)
	}
	return replica.MakeID(ring.NodeID(node), epoch)
}
