package cluster

import (
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// startEmpty starts a node without its volume, and returns its log.
func (r *roster) startEmpty(i int, changes ...func(*Config)) *nodeLog {
	r.t.Helper()
	c, log := r.configs[i], &nodeLog{}
	c.DataDir, c.Logger = filepath.Join(r.t.TempDir(), "empty"), log.logger()
	for _, change := range changes {
		change(&c)
	}
	r.startWith(i, c)
	return log
}

// wantWaits expects that a node logs all of texts, and is not admitted.
func (r *roster) wantWaits(i int, log *nodeLog, texts ...string) {
	r.t.Helper()
	n := r.running[i]
	for _, text := range texts {
		r.wait("the log to say: "+text, func() bool { return n.proc.IsMember() || log.contains(text) })
	}
	if n.proc.IsMember() || n.Err() != nil {
		r.t.Fatalf("the empty n%d is member %d; it stopped with: %v", i, n.ID(), n.Err())
	}
}

// Two of five nodes start at once without their volumes. Partition 1 is on both, so neither is replaced. With their volumes they are
// the members that they were.
func TestEmptyNodesWaitWhileAPartitionNeedsTheirDisks(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 5)
		s := r.firstState(5)
		place(s, 0, 1, 2, 4)
		place(s, 1, 3, 4, 5)
		r.found(s)
		r.start(1, 2, 3, 4, 5)
		r.awaitReady()
		r.stop(4, 5)
		four, five := r.startEmpty(4), r.startEmpty(5)
		r.wantWaits(4, four, "partition 1 has no majority without it", "--force-replace "+s.Nodes[3].UUID)
		r.wantWaits(5, five, "partition 1 has no majority without it", "--force-replace "+s.Nodes[4].UUID)

		r.stop(4, 5)
		r.start(4, 5)
		r.awaitReady()
		r.awaitLeaders(4)
		if now := r.state(1); len(now.Nodes) != 5 || len(now.Present()) != 5 {
			t.Errorf("members: %+v", now.Nodes)
		}
	})
}

// With one or two replicas every partition needs each of its nodes. Only the old node's UUID overrides that.
func TestForceReplaceGivesUpTheOldDisk(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, nodes := range map[string][][]int{"one replica": {{3}, {1}}, "two replicas": {{3, 1}, {1, 2}}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				r := newRoster(t, 3, func(_ int, c *Config) { c.Replicas = len(nodes[0]) })
				s := r.firstState(3)
				place(s, 0, nodes[0]...)
				place(s, 1, nodes[1]...)
				r.found(s)
				r.start(1, 2)
				log := r.startEmpty(3, func(c *Config) { c.ForceReplace = s.Nodes[1].UUID })
				r.wantWaits(3, log, "partition 0 has no majority without it")
				r.stop(3)
				r.startEmpty(3, func(c *Config) { c.ForceReplace = s.Nodes[2].UUID })
				r.wait("the new n3 is admitted", r.running[3].proc.IsMember)
				if old, _ := r.state(1).Node(3); old.State != meta.Left {
					t.Errorf("the old n3 is %s", old.State)
				}
				if len(nodes[0]) > 1 { // another replica knows the members of the group
					r.wait("health says why the partition is unavailable", func() bool {
						h, err := r.running[1].Health(t.Context())
						return err == nil && len(h.Problems) == 1 &&
							h.Summary == "1 of 2 partitions is unavailable because nodes with replicas were replaced."
					})
				}
			})
		})
	}
}

// Partition 0 is lost for good with the old n3. It never had a replica on n4, so n4 can still be removed.
func TestRemovalEndsBesideALostPartition(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 4, func(_ int, c *Config) { c.Replicas = 2 })
		s := r.firstState(4)
		place(s, 0, 3, 1)
		place(s, 1, 2, 4)
		r.found(s)
		r.start(1, 2, 4)
		r.startEmpty(3, func(c *Config) { c.ForceReplace = s.Nodes[2].UUID })
		r.wait("the new n3 is admitted", r.running[3].proc.IsMember)
		r.change(1, func(s *meta.State) (*meta.State, error) { return s.Remove(4) })
		r.wait("n4 stops", func() bool { return r.running[4].proc.Done().Err() != nil })
		r.stop(4)
		r.wait("n4 has left", func() bool { n4, _ := r.state(1).Node(4); return n4.State == meta.Left })
	})
}

// Nothing can be overridden if the metadata group needs the old disk, and the log does not offer it.
func TestEmptyNodeSaysThatTheMetadataGroupNeedsItsDisk(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 2)
		r.found(r.firstState(2))
		r.start(1)
		log := r.startEmpty(2)
		r.wantWaits(2, log, "the metadata group and partitions 0, 1 have no majority without it", "ringkv salvage")
		if log.contains("--force-replace") {
			t.Error("the log offers --force-replace")
		}
	})
}

// Partition 1 has lost its majority, but has no replica on n3. So n3 is replaced.
func TestLostDiskIsReplacedBesideAnotherOutage(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 5)
		s := r.firstState(5)
		place(s, 0, 1, 2, 3)
		place(s, 1, 1, 4, 5)
		r.found(s)
		r.start(1, 2)
		r.startEmpty(3)
		r.wait("the new n3 is admitted", r.running[3].proc.IsMember)
	})
}
