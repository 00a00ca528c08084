package service

import (
	"hash/maphash"
	"sync"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// contention remembers the keys on which transactions conflicted recently. A new transaction on such a key avoids a parallel
// prepare in its group from the first attempt on: that would probably be refused, and each refusal costs a log entry. A wrong guess
// costs time only.
//
// It also chooses the transactions that may have a last agent (PROTOCOL.md, section 3). That pays only if nearly all transactions
// on the key have one: the last agent would wait for the locks of others, while its transaction holds locks elsewhere.
type contention struct {
	mu   sync.Mutex              // guards keys
	keys map[uint64]contendedKey // by the key's hash
	seed maphash.Seed
}

type contendedKey struct {
	conflict time.Time // the last one
	use      time.Time // start of the last transaction
	suitable int       // latest transactions in a row that could have a last agent
	since    time.Time // when transactions on the key began to have last agents; zero: they have none
	ordinary time.Time // until then they have none, because a last agent waited too long
}

const (
	contentionTime   = 2 * time.Second // after the last conflict
	overlapTime      = 10 * time.Millisecond
	maxContendedKeys = 4096

	minSuitable  = 16               // transactions on a key before one has a last agent
	settleTime   = time.Second      // for locks of transactions that started before the first one with a last agent
	ordinaryTime = 30 * time.Second // after a last agent waited too long
)

// add records all keys that the plan may write: the transaction met a conflict. One group's conflict says nothing about the others,
// where the transaction may have waited, or never arrived. If two groups are contended and coordinators choose different last
// agents, these starve behind each other's prepares.
func (c *contention) add(p *txn.Plan, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keys == nil {
		c.keys, c.seed = make(map[uint64]contendedKey), maphash.MakeSeed()
	}
	if len(c.keys) > maxContendedKeys {
		clear(c.keys)
	}
	for i := range p.Parts {
		c.visit(&p.Parts[i], func(key uint64) {
			k := c.keys[key]
			k.conflict = now
			c.keys[key] = k
		})
	}
}

// assess returns the groups in which the plan may write a contended key, and whether one of them may be the last agent.
func (c *contention) assess(p *txn.Plan, now time.Time) (contended []ring.PartitionID, lastAgent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.keys) == 0 {
		return nil, false
	}
	var keys []uint64
	for i := range p.Parts {
		before := len(keys)
		c.visit(&p.Parts[i], func(key uint64) {
			k, known := c.keys[key]
			switch {
			case known && now.Sub(k.conflict) <= contentionTime:
				keys = append(keys, key)
			case known && now.After(k.ordinary):
				delete(c.keys, key)
			}
		})
		if len(keys) > before {
			contended = append(contended, p.Parts[i].Partition)
		}
	}
	if len(p.Parts) == 1 {
		return contended, false // it holds no locks
	}
	suitable := len(p.Parts) == 2 && len(contended) == 1 && p.Protocol != command.ThreePhase
	lastAgent = suitable
	for _, key := range keys {
		k := c.keys[key]
		lastAgent = k.start(suitable, now) && lastAgent
		c.keys[key] = k
	}
	return contended, lastAgent
}

// start notes the start of a transaction on k, and reports whether k's group may be its last agent. Transactions with last agents
// have no conflicts that show whether k is still contended. So one that starts within overlapTime of the last one counts as a
// conflict.
func (k *contendedKey) start(suitable bool, now time.Time) bool {
	overlaps := now.Sub(k.use) < overlapTime
	k.use = now
	if !suitable {
		k.suitable, k.since = 0, time.Time{}
		return false
	}
	k.suitable++
	if k.suitable <= minSuitable || now.Before(k.ordinary) {
		return false
	}
	if k.since.IsZero() {
		k.since = now
	}
	if overlaps {
		k.conflict = now
	}
	return true
}

// refused is called when the last agent of the plan has waited in vain several times: transactions of other coordinators hold
// locks on its keys.
func (c *contention) refused(p *txn.Plan, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range p.Parts {
		c.visit(&p.Parts[i], func(key uint64) {
			if k := c.keys[key]; !k.since.IsZero() && now.Sub(k.since) > settleTime {
				k.suitable, k.since, k.ordinary = 0, time.Time{}, now.Add(ordinaryTime)
				c.keys[key] = k
			}
		})
	}
}

// visit calls fn for each key that the part may write.
func (c *contention) visit(p *txn.Part, fn func(key uint64)) {
	for i := range p.Prepare.Then {
		fn(maphash.Bytes(c.seed, p.Prepare.Then[i].Key))
	}
	for i := range p.Prepare.Else {
		fn(maphash.Bytes(c.seed, p.Prepare.Else[i].Key))
	}
}
