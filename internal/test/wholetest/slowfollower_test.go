//go:build unix

package wholetest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/tier"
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
	f.writers = min(pick(rng, 16, 64, 256), 16<<20/f.valueBytes)
	f.lightBytes = pick(rng, 100, 2<<10, max(f.valueBytes/32, 100))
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

// With little space on n3, the leader keeps the entries until n3 is repaired. Here n3's own log takes its space too.
func TestRepairOnANearlyFullNodeEnds(t *testing.T) {
	tier.Long(t)
	const partitionMiB = 32
	playPaced(t, shape{partitions: 1, copyRate: 1 << 20}, partitionMiB, func(r *pacedRun) {
		n3 := r.nodes[2]
		r.writeBulk(r.client(1), 16, 64<<10, 2<<20)
		r.repairWithLittleRoom(partitionMiB, 0)
		r.pass(time.Second)
		before := r.logBytes(n3)
		r.pass(12 * time.Second)
		if grown := r.logBytes(n3) - before; grown > 8<<20 {
			r.fail("the log of n3 has grown by %d MiB during its repair", grown>>20)
		}
		r.kill(r.any(func(n *node) bool { return n != n3 && n != r.leader }), false)
		_, err := r.leader.admin.Put(r.within(patience), "{a}/needs n3", nil)
		r.must(err)
		r.timed("the repair", time.Minute, func() error {
			if text := r.healthText(r.leader); strings.Contains(text, "damaged_replicas") {
				return fmt.Errorf("health says: %.300s", text)
			}
			return nil
		})
	})
}
