package cluster

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
)

const refusedGossip = "refused the gossip of another cluster"

// n2 has started once without --join.
func TestOnlyMemberEndsIfJoinLeadsToAnotherCluster(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		first, alone := m.node("n1", 1), m.node("n2", 2)
		n2 := m.run(alone)
		put(t, n2, "k", "v")
		m.must("close", n2.Close())

		n2 = m.run(m.move(alone, 2, 1, 2))
		m.keepRunning(n2) // nobody answers at --join
		n1 := m.run(first)
		m.ends(n2, refusedGossip, "--join "+gossipOf(1), alone.DataDir)

		n2, err := Start(m.move(alone, 2, 9, 1)) // machine 9 does not answer
		if err == nil {
			m.must("close", n2.Close())
		}
		m.says(err, refusedGossip) // before it has served a request
		m.ends(start(t, m.move(alone, 3, 1)), refusedGossip)

		n2 = m.run(alone)
		if it, err := n2.Get(t.Context(), []byte("k"), false); err != nil || string(it.Value) != "v" {
			t.Errorf("without --join it has %q, %v", it.Value, err)
		}
		m.keepRunning(n1, n2)
	})
}

func TestOtherClusterEndsNoClusterThatHasOrHadMembersThere(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		log := &nodeLog{}
		first := m.node("n1", 1)
		first.Logger = log.logger()
		n1, other := m.run(first), m.run(m.node("other", 3))
		n2 := m.run(m.node("n2", 2, 1))
		m.must("close", n2.Close())
		m.must("close", n1.Close())

		n1 = start(t, m.move(first, 1, 2, 3))
		m.keepRunning(n1, other) // although its other member is down
		if !log.contains(refusedGossip) {
			t.Errorf("n1 has not met the other cluster:\n%s", log)
		}

		n2 = m.run(n2.cfg)
		eventually(t, func() error { _, err := n1.members.Remove(t.Context(), n2.ID()); return err })
		<-n2.Done()
		m.must("close", n2.Close())
		m.wait("n2 has left", func() bool { left, _ := n1.router.State().Node(n2.ID()); return left.State == meta.Left })
		reused := m.run(m.node("reused", 2))
		m.keepRunning(n1, other, reused)
		m.must("close", n1.Close())
		m.keepRunning(m.run(m.move(first, 1, 1, 2)), reused) // --join names only itself and its former member
	})
}
