package readindex

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// maxUncovered is how many groups a cover may leave out. With more, a joint read saves too little.
const maxUncovered = 16

// maxSlowTicks is how long joint reads wait for a node after it has become slow. On a busy machine that happens all the time, and a read
// of each group would add to the load.
const maxSlowTicks = 8

// stalled reports whether joint reads must do without a node.
func (p *peer) stalled() bool { return p.slowTicks >= maxSlowTicks }

// cover is a set of nodes that have confirmed the claims of nearly all groups that this node leads. While their TermVersions are
// unchanged, one response of each confirms all these groups, with no work for each group.
type cover struct {
	witnesses []witness
	uncovered []ring.PartitionID // groups for which this node and the witnesses are no majority
}

// witness is a node with the TermVersion at which it has confirmed claims.
type witness struct {
	peer    *peer
	version TermVersion
}

// failed reports whether the node has stalled, or has another TermVersion now.
func (w witness) failed() bool { return w.peer.stalled() || w.peer.version != w.version }

// jointRead is a read of all groups of a cover.
type jointRead struct {
	read
	witnesses []witness
}

// ReadAll starts one read of the groups that this node leads now, except for rest, each of which needs a Read. Its result has no term.
// If the result is ErrUnconfirmed, or ok is false and nothing was started, every group needs a Read. Those renew the claims.
func (t *Tracker) ReadAll(tag Tag) (rest []ring.PartitionID, ok bool) {
	if rest, ok = t.renewCover(); !ok {
		return nil, false
	}
	t.joint = append(t.joint, jointRead{read{tag: tag, after: t.lastNumber}, t.cover.witnesses})
	t.pending++
	if len(t.cover.witnesses) == 0 {
		t.completeJoint()
	}
	return rest, true
}

// renewCover makes t.cover current, and returns the groups that need a Read beside it. ok is false if it leaves out too many.
func (t *Tracker) renewCover() (rest []ring.PartitionID, ok bool) {
	if t.cover == nil || slices.ContainsFunc(t.cover.witnesses, witness.failed) {
		t.cover = t.newCover()
	}
	if len(t.cover.uncovered) > maxUncovered {
		return nil, false
	}
	rest = slices.Clone(t.cover.uncovered)
	for _, g := range t.lagging {
		if !slices.Contains(t.cover.uncovered, g.Group) {
			rest = append(rest, g.Group)
		}
	}
	return rest, true
}

// noteLag keeps a group in t.lagging exactly while a read of it must wait for the engine.
func (t *Tracker) noteLag(g *ledGroup, lags bool) {
	switch {
	case lags && g.lagPosition == 0:
		t.lagging = append(t.lagging, g)
		g.lagPosition = len(t.lagging)
	case !lags && g.lagPosition > 0:
		last := t.lagging[len(t.lagging)-1]
		t.lagging[g.lagPosition-1], last.lagPosition = last, g.lagPosition
		t.lagging, g.lagPosition = t.lagging[:len(t.lagging)-1], 0
	}
}

func (t *Tracker) newCover() *cover {
	groups := slices.SortedFunc(maps.Values(t.groups), func(a, b *ledGroup) int { return cmp.Compare(a.Group, b.Group) })
	c := &cover{}
	for _, g := range groups {
		before := len(c.witnesses)
		if !t.addWitnesses(c, g, g.Voters) || len(g.Outgoing) > 0 && !t.addWitnesses(c, g, g.Outgoing) {
			c.witnesses, c.uncovered = c.witnesses[:before], append(c.uncovered, g.Group)
		}
	}
	return c
}

// addWitnesses adds as few nodes to c as make a majority of the voters of g. It reports false if too few have a current claim.
func (t *Tracker) addWitnesses(c *cover, g *ledGroup, voters []uint64) bool {
	need := len(voters)/2 + 1
	if slices.Contains(voters, uint64(g.Replica)) {
		need--
	}
	var others, reserves []witness
	near := t.nearLimit(g, voters, need)
	for _, id := range g.otherVoters {
		p := t.peer(id.Node())
		switch w := (witness{p, p.version}); {
		case p.stalled() || !slices.Contains(voters, uint64(id)) || !g.isCurrent(id, p):
		case slices.Contains(c.witnesses, w):
			need--
		case p.roundTrip > near: // rather a Read of the group, which renews the claims at near nodes
		case p.askLast || p.slow:
			reserves = append(reserves, w)
		default:
			others = append(others, w)
		}
	}
	if others = append(others, reserves...); need > len(others) {
		return false
	}
	c.witnesses = append(c.witnesses, others[:max(need, 0)]...)
	return true
}

// selectWitnesses selects the nodes whose responses joint reads lack.
func (t *Tracker) selectWitnesses() {
	for i := range t.joint {
		for _, w := range t.joint[i].witnesses {
			if p := w.peer; p.lastResponse <= t.joint[i].after && !p.awaiting && !slices.Contains(t.targets, p) {
				t.targets = append(t.targets, p)
			}
		}
	}
}

// completeJoint ends the joint reads whose witnesses have all answered, and those of which one has failed.
func (t *Tracker) completeJoint() {
	t.joint = slices.DeleteFunc(t.joint, func(q jointRead) bool {
		switch {
		case slices.ContainsFunc(q.witnesses, witness.failed):
			t.finish(&q.read, Result{Err: ErrUnconfirmed})
		case slices.ContainsFunc(q.witnesses, func(w witness) bool { return w.peer.lastResponse <= q.after }):
			return false
		default:
			t.finish(&q.read, Result{})
		}
		return true
	})
}

// dropJoint fails all joint reads.
func (t *Tracker) dropJoint() {
	for i := range t.joint {
		t.finish(&t.joint[i].read, Result{Err: replica.ErrDropped})
	}
	t.joint = nil
}
