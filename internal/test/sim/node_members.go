package sim

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/check/register"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// errRetry is returned when a change of the cluster metadata failed or its outcome is unknown.
var errRetry = errors.New("try again later")

// operators is the client number under which nodes change the cluster metadata.
const operators = 100

// changeState changes the cluster metadata by compare-and-set through a node, like package membership.
func (w *world) changeState(gateway *node, fn func(*meta.State) (*meta.State, error), done func(error)) {
	c := &client{w: w, id: operators, seen: make(map[string]command.Version)}
	c.execute(gateway, ring.MetaPartition, meta.Key, register.Request{Kind: register.Get}, func(rep reply) {
		if rep.outcome != answered || !rep.found {
			done(errRetry)
			return
		}
		s, err := meta.Decode(rep.item.Value)
		if err == nil {
			s, err = fn(s)
		}
		if err != nil {
			if errors.Is(err, meta.ErrNoChange) {
				err = nil
			}
			done(err)
			return
		}
		w.replaceState(c, gateway, s, rep.item.Version, done)
	})
}

// readState reads the cluster metadata from its group, for a goroutine of the node.
func (n *node) readState(ctx context.Context) (*meta.State, error) {
	rep, err := n.sched.call(ctx, &request{kind: readKey, group: ring.MetaPartition, key: []byte(meta.Key)})
	if err != nil {
		return nil, err
	}
	return meta.Decode(rep.item.Value)
}

// awaitChange is changeState for a goroutine of the node.
func (n *node) awaitChange(ctx context.Context, fn func(*meta.State) (*meta.State, error)) error {
	result, err := await(ctx, n.sched, func(done func(error)) { n.w.changeState(n, fn, done) })
	return errors.Join(result, err)
}

func (w *world) replaceState(c *client, gateway *node, s *meta.State, old command.Version, done func(error)) {
	b, err := s.Encode()
	if err != nil {
		done(err)
		return
	}
	in := register.Request{Kind: register.Put, Value: string(b), Cond: register.IfVersion, Version: uint64(old)}
	c.execute(gateway, ring.MetaPartition, meta.Key, in, func(rep reply) {
		if rep.outcome != answered || rep.result.Status != command.StatusReplaced {
			done(errRetry)
			return
		}
		w.traceEvent("epoch", uint64(s.Epoch), 0)
		done(nil)
	})
}

// join creates a node that asks to join until it is admitted.
func (w *world) join(name string) {
	n := w.addNode(name, false)
	n.requestJoin()
}

func (n *node) requestJoin() {
	w := n.w
	var me meta.Node
	admit := func(s *meta.State) (next *meta.State, err error) {
		next, me, err = s.Admit(n.joinRequest(), w.alive)
		return next, err
	}
	w.changeState(w.randomNode(), admit, func(err error) {
		if err != nil {
			w.after(w.randomDuration(50*time.Millisecond, 500*time.Millisecond), n.requestJoin)
			return
		}
		n.id = me.ID
		w.stats.Joins++
		n.start()
	})
}

// alive returns what gossip would report about a member.
func (w *world) alive(id ring.NodeID) bool {
	n := w.nodeByID(id)
	return n != nil && n.worker != nil
}

// setDown marks a node as down or up through a random node.
func (w *world) setDown(id ring.NodeID, down bool) {
	w.changeState(w.randomNode(), func(s *meta.State) (*meta.State, error) { return s.SetDown(id, down) }, func(error) {})
}

// leaveCluster stops a removed node for good.
func (n *node) leaveCluster() {
	n.w.stats.NodesLeft++
	n.w.traceEvent("leave cluster", uint64(n.index), 0)
	n.enqueue(func(*worker.Worker) {
		n.diskLost, n.left = true, true
		n.w.after(0, func() {
			if n.worker != nil { // the turn may have failed
				n.stop()
			}
		})
	})
}

func (n *node) onLead(p ring.PartitionID, leader replica.ID, term uint64) {
	n.leaders[p] = leader.Node()
	if leader.Node() == n.id {
		n.w.stats.LeaderChanges++
		n.w.traceEvent("leads", uint64(n.index)<<32|uint64(p), term)
		n.announce(p)
		if n.w.cfg.Bugs.DropWaiters {
			n.dropWaiters(p)
		}
	}
}

// announce tells the other nodes that this one leads a group. The message may arrive late and is only a hint.
func (n *node) announce(p ring.PartitionID) {
	for _, o := range n.w.runningNodes() {
		if d, ok := n.w.net.transmit(n, o); ok && o != n {
			n.w.after(d, func() {
				if o.worker != nil {
					o.leaders[p] = n.id
				}
			})
		}
	}
}

// announceInterval is how often a node repeats which groups it leads, like package router. Without that, a node would never find a
// leader that the placement does not have, once it has missed or dropped the first announcement.
const announceInterval = time.Second

// keepAnnouncing repeats the node's announcements until its process ends.
func (n *node) keepAnnouncing() {
	n.sched.after(announceInterval, func() {
		for _, st := range n.worker.Status() {
			if st.Role == "leader" {
				n.announce(st.Partition)
			}
		}
		n.keepAnnouncing()
	})
}

func (w *world) changeMember(id ring.NodeID, fn func(*meta.State, ring.NodeID) (*meta.State, error)) {
	w.changeState(w.randomNode(), func(s *meta.State) (*meta.State, error) { return fn(s, id) }, func(error) {})
}
