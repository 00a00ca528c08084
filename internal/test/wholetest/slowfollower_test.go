//go:build unix

package wholetest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/repair/scrub"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

// slowFollower is a run in which one client writes more than the link to the last node carries. That node never leads.
type slowFollower struct {
	replicas            int
	roundTrip           time.Duration // of the slow link, which carries 512 KiB in that time
	room                int64         // is the free space of the other nodes before their logs
	writers, valueBytes int
	lightBytes          int
}

func drawSlowFollower(rng *rand.Rand) slowFollower {
	f := slowFollower{
		replicas:   pick(rng, 3, 3, 5),
		roundTrip:  pick(rng, 100*time.Millisecond, 200*time.Millisecond, 300*time.Millisecond),
		room:       pick[int64](rng, 100<<20, 200<<20),
		valueBytes: pick(rng, 3<<10, 16<<10, 128<<10, 512<<10, 1<<20),
	}
	// With less than 192 KiB in flight, the writers wait for the leader so much that the link may carry their load.
	f.writers = min(max(pick(rng, 16, 64, 256), 192<<10/f.valueBytes), 16<<20/f.valueBytes)
	f.lightBytes = pick(rng, 100, 1<<10, max(f.valueBytes/32, 100))
	return f
}

// TestRandomSlowFollowers gives the leader so little space that it has to slow the bulk writer, or to give the copy up.
func TestRandomSlowFollowers(t *testing.T) {
	tier.Search(t)
	for s := range seed.Series(t, 16) {
		t.Run(fmt.Sprint(s), func(t *testing.T) {
			f := drawSlowFollower(rand.New(rand.NewPCG(s, 0)))
			t.Logf("%+v", f)
			playPaced(t, shape{seed: s, nodes: f.replicas, partitions: 1}, 16, f.play)
		})
	}
}

// Few seeds draw the largest values together with the largest light writes.
func TestSlowFollowerBesideTheLargestValues(t *testing.T) {
	tier.Search(t)
	for name, roundTrip := range map[string]time.Duration{
		"the member replays entries of two sizes": 200 * time.Millisecond,
		"the leader gives the copy up":            300 * time.Millisecond,
	} {
		t.Run(name, func(t *testing.T) {
			f := slowFollower{replicas: 3, roundTrip: roundTrip, room: 200 << 20, writers: 16, valueBytes: 1 << 20, lightBytes: 32 << 10}
			playPaced(t, shape{partitions: 1}, 16, f.play)
		})
	}
}

func (f slowFollower) play(r *pacedRun) {
	const rate, steps = 8 << 20, 120
	slow := r.nodes[len(r.nodes)-1]
	for _, n := range r.nodes[:len(r.nodes)-1] {
		r.net.SetDistance(n.ip, slow.ip, f.roundTrip)
	}
	light := r.client(2)
	key, err := light.PutEphemeral(r.ctx, "{a}/service", make([]byte, 2<<10), 3*time.Second)
	r.must(err)
	lock, err := light.Lock(r.ctx, "{a}/lock", client.LockTTL(3*time.Second))
	r.must(err)
	r.writeBulk(r.client(1), f.writers, f.valueBytes, rate)
	put, failures := r.slowest(func() error {
		_, err := light.Put(r.ctx, "{a}/light", make([]byte, f.lightBytes))
		return err
	})
	var largest int64
	named, slowed := 0, 0
	for i := range steps {
		r.pass(500 * time.Millisecond)
		size := r.logBytes(r.leader)
		r.leader.disk.free.Store(minFreeBytes + f.room - size)
		largest = max(largest, size)
		if i%4 == 0 {
			text := r.healthText(r.leader)
			named += count(namesCopy(text, slow.name))
			slowed += count(strings.Contains(text, "slowed_writes"))
			if strings.Contains(text, "saturated") {
				r.fail("health blames a client: %.500s", text)
			}
		}
		if r.world.failed() {
			return
		}
	}
	r.t.Logf("slowest put %v, log of %d MiB, %d MiB written; health has named the copy %d times, and slowed writes %d times",
		time.Duration(put.Load()), largest>>20, r.written.Load()>>20, named, slowed)
	if d := time.Duration(put.Load()); d >= time.Second || failures.Load() > 0 {
		r.fail("the light client's slowest put took %v, and %d failed", d, failures.Load())
	}
	if until, _ := lock.ValidUntil(); key.Err() != nil || until.Before(time.Now()) {
		r.fail("the ephemeral key: %v; the lock is valid until %v", key.Err(), until)
	}
	if largest > f.room*3/4+keptForAnyMember {
		r.fail("the leader's log has grown to %d of %d MiB", largest>>20, f.room>>20)
	}
	if named < steps/4/2 {
		r.fail("health has named the copy in %d of %d answers", named, steps/4)
	}
}

// keptForAnyMember is what a log may take beside the entries for a copy: the partition's size, which the leader keeps for any member.
const keptForAnyMember = 16 << 20

func namesCopy(health, node string) bool {
	for _, sentence := range []string{" is receiving a copy of partition 0", " has a copy of partition 0", " has received ", " has installed "} {
		if strings.Contains(health, node+sentence) {
			return true
		}
	}
	return false
}

func count(is bool) int {
	if is {
		return 1
	}
	return 0
}

// The repair of TestRepairOnANearlyFullNodeSlowsNoWriter waits for space. Health says how much, and with that much it ends.
func TestRepairEndsWithTheSpaceThatHealthAsksFor(t *testing.T) {
	tier.Long(t)
	const partitionMiB, room = 8, 12 << 20
	playPaced(t, shape{partitions: 1}, partitionMiB, func(r *pacedRun) {
		n3 := r.nodes[2]
		n3.disk.free.Store(minFreeBytes + room)
		r.writeBulk(r.client(1), 4, 16<<10, 256<<10)
		r.pass(time.Second)
		partOf[scrub.Scrubber](n3.process, "scrubber").Report(0, fmt.Errorf("test: %w", engine.ErrCorrupt))
		r.pass(5 * time.Second)
		var lacks float64
		text := r.healthText(r.leader)
		_, amount, _ := strings.Cut(text, "The disk of n3 lacks ")
		if _, err := fmt.Sscanf(amount, "%f MB", &lacks); err != nil {
			r.fail("health says: %.500s", text)
			return
		}
		n3.disk.free.Store(minFreeBytes + room + int64((lacks+0.1)*1e6))
		r.timed("the repair", bound, func() error { return r.checkHealthy(r.leader) })
	})
}

// Each small write leaves the queue after half a second, but so many of them must not outrun the copy.
func TestCopyEndsBesideManySmallWrites(t *testing.T) {
	tier.Search(t)
	playPaced(t, shape{partitions: 1, copyRate: 1 << 20}, 24, func(r *pacedRun) {
		n3 := r.nodes[2]
		r.stopNodes(n3)
		for range 60 {
			_, err := r.leader.admin.Put(r.within(patience), "{a}/cold/0", make([]byte, 1<<20))
			r.must(err)
		}
		r.pass(5 * time.Second)
		r.leader.disk.free.Store(minFreeBytes + 48<<20)
		r.start(n3)
		r.pass(3 * time.Second)
		r.writeBulk(r.client(1), 384, 4000, 3<<20)
		r.timed("a copy of 24 s", time.Minute, func() error { return r.checkHealthy(r.leader) })
	})
}
