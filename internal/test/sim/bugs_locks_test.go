package sim_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/sim"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/command"
)

// TestChecksFindLockBugs injects bugs in client locks. The checks must find each, with the expected error.
func TestChecksFindLockBugs(t *testing.T) {
	tier.Long(t)
	for _, c := range []struct {
		name  string
		bugs  sim.Bugs
		says  string // expected parts of the error, separated by |
		seeds uint64 // within which the bug must be found
	}{
		{"fencing tokens are reused", sim.Bugs{Token: func(t command.Version) command.Version { return t%4 + 1 }}, "token", 20},
		{"writes without the lock condition", sim.Bugs{SkipLockCondition: true}, "token", 40},
		{"waiter IDs are reused", sim.Bugs{Command: repeatWaiterIDs}, "lock", 20},
		{"lock queues are lost with the leader", sim.Bugs{DropWaiters: true}, "was canceled|was not answered", 40},
		{"acquires are not repeated", sim.Bugs{NoAcquireRetry: true}, "was not answered|is held", 40},
		{"clocks jump ahead", sim.Bugs{Clock: jump}, "was lost at|ended at|was canceled", 60},
		{"clocks stop", sim.Bugs{Clock: freeze}, "is held|was not answered|is in doubt", 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := uint64(1); seed <= c.seeds; seed++ {
				rep := sim.Run(sim.Config{Seed: seed, Clients: 1, TxnClients: 1, LockClients: 12, Bugs: c.bugs})
				if rep.Err == nil {
					continue
				}
				first, _, _ := strings.Cut(rep.Err.Error(), "\n")
				if !containsAny(first, c.says) {
					t.Fatalf("found after %d seeds, but with another error: %s", seed, first)
				}
				t.Logf("after %d seeds: %s", seed, first)
				return
			}
			t.Fatalf("not found within %d seeds", c.seeds)
		})
	}
}

func containsAny(text, words string) bool {
	for w := range strings.SplitSeq(words, "|") {
		if strings.Contains(text, w) {
			return true
		}
	}
	return false
}

// changeAcquire applies change to a command if it is an acquire.
func changeAcquire(data []byte, change func(*command.Lease)) []byte {
	c, err := command.Decode(data)
	if err != nil || c.Kind != command.KindAcquireLease {
		return data
	}
	change(c.Lease)
	return command.Append(nil, &c)
}

// repeatWaiterIDs makes nodes use only four waiter IDs, which are the same in each process.
func repeatWaiterIDs(_ *rand.Rand, data []byte) []byte {
	return changeAcquire(data, func(l *command.Lease) { l.Waiter.Incarnation, l.Waiter.Number = 1, l.Waiter.Number%4+1 })
}

// jump moves the clocks of half of the nodes ahead every second, like a wall clock that is adjusted.
func jump(node int, now time.Duration) time.Duration {
	if node%2 == 1 {
		return now + 5*now.Truncate(time.Second)
	}
	return now
}

// freeze stops all clocks.
func freeze(_ int, now time.Duration) time.Duration { return min(now, 6*time.Second) }
