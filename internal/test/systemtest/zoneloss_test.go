package systemtest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const (
	zonedPartitions = 32
	zonedBytes      = 512 << 10 // in each partition, so a slow node receives two replicas a second
	// fastZone receives replicas at once, and the other zones slowly. So a partition that moves in two zones stays half moved for seconds.
	fastZone = "a"
	// outageLimit is far above the time of an election. A partition without a majority would stay down for ever.
	outageLimit = 30 * time.Second
)

// TestZoneIsKilledWhileReplicasMove grows a cluster in three zones from three to nine nodes, and regroups it. In each of five steps it kills
// a zone while replicas are being copied. The other zones must serve every partition, and have every acknowledged write.
func TestZoneIsKilledWhileReplicasMove(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	z := newZonedCluster(t)
	z.form()
	for _, step := range []struct {
		join []int // none: regroup
		kill string
		half bool // the kill waits for a half moved partition. In the other steps too few move twice to rely on that
	}{
		{[]int{4, 3}, fastZone, true},
		{[]int{5}, "c", false},
		{[]int{8, 6}, fastZone, false},
		{[]int{7}, "b", false},
		{nil, fastZone, true},
	} {
		before := z.placement()
		if step.join == nil {
			prints(z.Fleet, "the cluster is ", "regroup", "--no-wait")
		}
		for _, i := range step.join {
			z.join(i)
		}
		if step.half && step.join != nil {
			z.Ready(step.join[len(step.join)-1]) // the new node of the fast zone has its votes
		}
		moving := z.awaitCopies(before, step.half)
		t.Logf("killing zone %s of %d nodes while %d partitions move", step.kill, len(z.members), moving)
		z.restart(z.loseZone(step.kill))
		z.awaitEndOfMoves()
	}
	z.wantAcknowledged(z.client)
}

// TestZonesReturnDuringAnUpgrade kills each zone of a cluster in which zone b still runs the latest release. The other zones must serve
// every partition and take over the replicas. When the zone returns, it must get a replica of every partition again.
func TestZonesReturnDuringAnUpgrade(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	z := newZonedCluster(t, "--dead-after", "10s")
	z.Use(fleet.Released(t), 0, 1, 2, 4)
	z.form()
	for _, i := range []int{0, 2} {
		if err := z.Nodes[i].Stop(); err != nil {
			t.Fatal(err)
		}
		z.Use(fleet.Binary(t), i)
		z.start(i)
		z.Ready(i)
	}
	for _, i := range []int{3, 4, 5} {
		z.join(i)
	}
	z.awaitEndOfMoves()
	for _, zone := range []string{"a", "b", "c"} {
		z.awaitReplicasIn(zone, 1)
		lost := z.loseZone(zone)
		z.awaitReplicasIn(zone, 0)
		z.restart(lost)
		z.awaitReplicasIn(zone, 1)
		z.awaitEndOfMoves()
	}
	z.wantAcknowledged(z.client)
}

// zonedCluster is nine nodes whose zones are a, b, c, a and so on, and a client that writes to all partitions.
type zonedCluster struct {
	*fleet.Fleet
	client  *client.Client
	flags   []string // of every node
	members []int    // the nodes that have been started
	keys    []string // one of each partition

	mu           sync.Mutex // guards acknowledged
	acknowledged []string   // keys, each of which is its own value
}

func zoneOfNode(i int) string { return string("abc"[i%3]) }

func (z *zonedCluster) zoneOf(name string) string {
	return zoneOfNode(slices.IndexFunc(z.Nodes, func(n *fleet.Node) bool { return n.Name == name }))
}

func newZonedCluster(t *testing.T, flags ...string) *zonedCluster {
	return &zonedCluster{Fleet: fleet.New(t, 9), flags: flags, keys: fleet.KeysWithPrefix(t, "k", zonedPartitions)}
}

// form starts the first three nodes and the writer, and fills the partitions.
func (z *zonedCluster) form() {
	t := z.T
	z.client = connect(z.Fleet, client.Config{Nodes: z.Addrs()[:3]})
	for i := range 3 {
		z.join(i)
		z.Ready(i)
	}
	z.awaitEndOfMoves()
	value, rng := make([]byte, zonedBytes), seed.Rand(t)
	for i := range value {
		value[i] = byte(rng.Uint32()) // incompressible
	}
	for _, key := range z.keys {
		if _, err := z.client.Put(t.Context(), key, value); err != nil {
			t.Fatal(err)
		}
	}
	var writer sync.WaitGroup
	writer.Go(z.write)
	t.Cleanup(writer.Wait)
}

// write puts new keys until the test ends. A put may fail when its node is killed.
func (z *zonedCluster) write() {
	for i := 0; z.T.Context().Err() == nil; i++ {
		_ = z.put(z.T.Context(), z.client, fmt.Sprint("written/", i))
		z.Pause(10 * time.Millisecond)
	}
}

func (z *zonedCluster) put(ctx context.Context, c *client.Client, key string) error {
	if _, err := c.Put(ctx, key, []byte(key)); err != nil {
		return err
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.acknowledged = append(z.acknowledged, key)
	return nil
}

func (z *zonedCluster) start(i int) {
	z.Extra = append([]string{"--partitions", fmt.Sprint(zonedPartitions), "--zone", zoneOfNode(i)}, z.flags...)
	if zoneOfNode(i) != fastZone {
		z.Extra = append(z.Extra, "--copy-bytes-per-second", "1MiB")
	}
	z.Start(i)
}

// join starts a new node, and waits for its admission. So the nodes get the same IDs and replicas in every run.
func (z *zonedCluster) join(i int) {
	z.start(i)
	z.members = append(z.members, i)
	z.Eventually("the admission of "+z.Nodes[i].Name, func() bool {
		cluster, err := z.client.Cluster(z.T.Context())
		return err == nil && len(cluster.Nodes) == len(z.members)
	})
}

func (z *zonedCluster) placement() []api.Partition {
	ring, err := z.client.Ring(z.T.Context())
	if err != nil {
		z.T.Fatal(err)
	}
	return ring.Partitions
}

// awaitCopies waits until a copy is under way, and returns the number of partitions that move. With half, a partition with a new
// replica in the fast zone must still lack one in another zone.
func (z *zonedCluster) awaitCopies(before []api.Partition, half bool) int {
	copying := func(m api.Move) bool {
		return m.BytesPerSecond > 0 && m.BytesDone < m.Bytes
	}
	halfMoved := func(m api.Move) bool {
		arrived := func(name string) bool {
			return z.zoneOf(name) == fastZone && slices.Contains(m.From, name) && !slices.Contains(before[m.Partition].Replicas, name)
		}
		return m.ToNode != "" && z.zoneOf(m.ToNode) != fastZone && m.BytesDone < m.Bytes && slices.ContainsFunc(m.To, arrived)
	}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); z.Pause(50 * time.Millisecond) {
		moves, err := z.client.Moves(z.T.Context())
		if err != nil || !slices.ContainsFunc(moves, copying) {
			continue
		}
		if !half || slices.ContainsFunc(moves, halfMoved) {
			return len(moves)
		}
	}
	z.T.Fatal("the moves never reached the point at which the zone is to be killed")
	return 0
}

func (z *zonedCluster) awaitEndOfMoves() {
	z.Ready(z.members...)
	z.Eventually("the end of all moves", func() bool {
		moves, err := z.client.Moves(z.T.Context())
		return err == nil && len(moves) == 0
	})
}

// awaitReplicasIn waits until every partition has three replicas, of which n are in the zone.
func (z *zonedCluster) awaitReplicasIn(zone string, n int) {
	differs := func(p api.Partition) bool {
		inZone := slices.DeleteFunc(slices.Clone(p.Replicas), func(name string) bool { return z.zoneOf(name) != zone })
		return len(p.Replicas) != 3 || len(inZone) != n
	}
	z.Eventually(fmt.Sprintf("zone %s has %d replicas of every partition", zone, n), func() bool {
		ring, err := z.client.Ring(z.T.Context())
		return err == nil && len(ring.Partitions) == zonedPartitions && !slices.ContainsFunc(ring.Partitions, differs)
	})
}

// loseZone kills a zone, checks the others, and returns the nodes that it has killed.
func (z *zonedCluster) loseZone(zone string) (lost []int) {
	var survivors []string
	for _, i := range z.members {
		if zoneOfNode(i) != zone {
			survivors = append(survivors, z.Nodes[i].HTTP)
			continue
		}
		lost = append(lost, i)
		z.Nodes[i].Kill()
	}
	c := connect(z.Fleet, client.Config{Nodes: survivors, Direct: true})
	z.wantAllPartitions(c, zone)
	z.wantAcknowledged(c)
	return lost
}

func (z *zonedCluster) restart(nodes []int) {
	for _, i := range nodes {
		z.start(i)
	}
}

// wantAllPartitions requires a put and a get in every partition.
func (z *zonedCluster) wantAllPartitions(c *client.Client, lost string) {
	ctx, cancel := context.WithTimeout(z.T.Context(), outageLimit)
	defer cancel()
	round := time.Now().UnixNano()
	var probes errgroup.Group
	for p, tag := range z.keys {
		probes.Go(func() error {
			key := fmt.Sprintf("written/{%s}/%d", tag, round)
			err := z.putAndGet(ctx, c, key)
			for err != nil && ctx.Err() == nil {
				z.Pause(100 * time.Millisecond)
				err = z.putAndGet(ctx, c, key)
			}
			if err != nil {
				z.T.Errorf("partition %d has stopped without zone %s: %v", p, lost, err)
			}
			return err
		})
	}
	if probes.Wait() != nil {
		z.T.FailNow()
	}
}

func (z *zonedCluster) putAndGet(ctx context.Context, c *client.Client, key string) error {
	if err := z.put(ctx, c, key); err != nil {
		return err
	}
	_, err := c.Get(ctx, key)
	return err
}

// wantAcknowledged requires all writes that have been acknowledged so far.
func (z *zonedCluster) wantAcknowledged(c *client.Client) {
	z.mu.Lock()
	want := slices.Clone(z.acknowledged)
	z.mu.Unlock()
	have := make(map[string]string)
	for item, err := range c.List(z.T.Context(), client.ListOptions{Prefix: "written/"}) {
		if err != nil {
			z.T.Fatalf("list the writes: %v", err)
		}
		have[item.Key] = string(item.Value)
	}
	for _, key := range want {
		if have[key] != key {
			z.T.Fatalf("the acknowledged write of %s is lost: it has the value %q", key, have[key])
		}
	}
	z.T.Logf("all %d acknowledged writes are there", len(want))
}
