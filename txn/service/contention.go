package service

import (
	"cmp"
	"hash/maphash"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/line"
)

// contention knows the keys that this node's transactions over several groups write. It decides which groups are contended, which one is
// the last agent, and who waits at the coordinator (PROTOCOL.md, "Contention"). A wrong guess costs time only.
type contention struct {
	seed maphash.Seed

	mu      sync.Mutex           // guards the fields below, and all keyStates and tickets
	keys    map[uint64]*keyState // by the key's hash
	sweepAt int                  // the number of keys at which the calm ones are dropped
	issued  uint64               // number of the last ticket
	lines   line.Lines
	turns   turns
}

func newContention() *contention {
	return &contention{seed: maphash.MakeSeed(), keys: make(map[uint64]*keyState), turns: turns{changed: make(chan struct{}, 1)}}
}

const (
	contentionTime = 2 * time.Second // for which a key stays contended after a refusal, or an arrival that makes crowdSize writers or more
	crowdSize      = 3               // writers at a time that make a key contended; two meet by chance
	calmKeys       = 4096            // that are remembered, at least, before they are dropped

	hotScore   = 16 // a contended key is hot from this score on
	maxScore   = 64
	calmFactor = 3  // see ticket.score
	busyFactor = 16 // above the usual number of nodes: the Go SDK sends a node the transactions on the keys that it leads
)

// keyState is what this node knows of the use of a key.
type keyState struct {
	writers    int       // tickets that have not ended
	lastWriter uint64    // the number of the last one
	lastUse    int       // its index in the uses of that ticket
	calmAt     time.Time // until then it is contended
	score      int       // rises while the key is much more popular than the keys that are written with it
	line       line.Line
}

func (k *keyState) contended(now time.Time) bool {
	return k.writers >= crowdSize || now.Before(k.calmAt)
}

func (k *keyState) hot(now time.Time) bool { return k.score >= hotScore && k.contended(now) }

// keyUse is a key of a request.
type keyUse struct {
	*keyState
	key      []byte
	group    ring.PartitionID
	writes   bool
	compared bool    // it is written, and another writer would make a condition false; only if the ticket may fail by a read
	age      float64 // tickets since its previous writer; infinite if none is known
}

// issue notes the arrival of a request. The caller holds mu.
func (c *contention) issue(t *ticket, p *txn.Plan, now time.Time) {
	if len(c.keys) >= c.sweepAt {
		maps.DeleteFunc(c.keys, func(_ uint64, k *keyState) bool { return k.writers == 0 && !k.contended(now) })
		c.sweepAt = 2*len(c.keys) + calmKeys
	}
	c.issued++
	t.number, t.uses = c.issued, make([]keyUse, 0, len(p.Request.Then))
	for i := range p.Parts {
		part := &p.Parts[i]
		for _, ops := range [...][]command.TxnOp{part.Prepare.Then, part.Prepare.Else} {
			for j := range ops {
				c.use(t, part.Partition, ops[j].Key, ops[j].Kind.Exclusive(), false, now)
			}
		}
		for j := range part.Prepare.If {
			c.use(t, part.Partition, part.Prepare.If[j].Key, false, t.mayFailByRead && part.Prepare.If[j].Test.Traits().Compares, now)
		}
	}
	t.score(now)
}

// use adds a key to t. Reading makes no key contended, since readers share their locks.
func (c *contention) use(t *ticket, group ring.PartitionID, key []byte, writes, compares bool, now time.Time) {
	hash := maphash.Bytes(c.seed, key)
	k := c.keys[hash]
	if k == nil && writes {
		k = &keyState{}
		c.keys[hash] = k
	}
	if k != nil && k.lastWriter == t.number && compares {
		t.uses[k.lastUse].compared = true
	}
	if k == nil || k.lastWriter == t.number {
		return
	}
	age := math.Inf(1)
	if k.lastWriter > 0 {
		age = float64(t.number - k.lastWriter)
	}
	t.uses = append(t.uses, keyUse{keyState: k, key: key, group: group, writes: writes, age: age})
	if !writes {
		return
	}
	k.lastWriter, k.lastUse = t.number, len(t.uses)-1
	if k.writers++; k.writers >= crowdSize {
		k.calmAt = now.Add(contentionTime)
	}
}

// score gives a point to each key that t writes if t's keys in all other groups are calmFactor times as old, or busyFactor times if others
// want them too. Otherwise, and if t may have no last agent, as in 2pc and 3pc, it takes two points. That compares popularity without a
// clock. For example, the stock of an article was written by the previous order, and the buyer's wallet long before. The two accounts of a
// transfer are about equally old. One transaction of another shape changes nothing.
//
// The choice of a last agent must be steady. If some transactions lock a key and others make its group their last agent, they take their
// keys in opposite orders, and each deadlock stops the key until a holder counts as stuck.
func (t *ticket) score(now time.Time) {
	if len(t.uses) == 0 {
		return
	}
	youngest := slices.MinFunc(t.uses, func(a, b keyUse) int { return cmp.Compare(a.age, b.age) })
	limit := math.Inf(1)
	for _, u := range t.uses {
		switch {
		case u.group == youngest.group:
		case u.writers > 1 || u.contended(now):
			limit = min(limit, u.age/busyFactor)
		default:
			limit = min(limit, u.age/calmFactor)
		}
	}
	for _, u := range t.uses {
		switch {
		case !u.writes:
		case t.mayHaveLastAgent && u.age < limit:
			u.score = min(u.score+1, maxScore)
		default:
			u.score = max(u.score-2, 0)
		}
	}
}

// HotGroup implements line.Owner. It returns the group that would be the last agent of t: the highest one with a hot key.
func (t *ticket) HotGroup(now time.Time) (ring.PartitionID, bool) {
	for _, u := range slices.Backward(t.uses) {
		if t.mayHaveLastAgent && u.hot(now) {
			return u.group, true
		}
	}
	return 0, false
}

// chooseGroups sets t.contended and t.lastAgent. Rivals rarely write the keys of a ticket with a turn, so those do not count as contended.
func (t *ticket) chooseGroups(now time.Time) {
	if group, ok := t.HotGroup(now); ok {
		t.contended, t.lastAgent = []ring.PartitionID{group}, true
	}
	for _, u := range t.uses {
		hasTurn := u.writes && !t.turnAt.IsZero()
		if u.contended(now) && !hasTurn && !slices.Contains(t.contended, u.group) {
			t.contended = append(t.contended, u.group)
		}
	}
}

// refused notes that a group has refused an attempt. All keys of the transaction count as contended: it may have waited in the other
// groups, or never arrived there.
func (c *contention) refused(t *ticket, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range t.uses {
		u.calmAt = now.Add(contentionTime)
	}
}
