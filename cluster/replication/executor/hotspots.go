package executor

import (
	"math/rand/v2"
	"time"

	"github.com/ringkv/ringkv/internal/load/hotkeys"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

const (
	// sampling is how many requests there are for one that is noted. The other ones only cost a random number.
	sampling = 16
	// hotWindow is the time that HotKeys looks back.
	hotWindow = 10 * time.Second
	// leastSamples is how many a key needs to be named: fewer say little about its load.
	leastSamples = 10
)

// sampler notes the keys of some requests that this node executes.
type sampler struct {
	log hotkeys.Log
	now func() time.Duration
}

// sampled leaves out the metadata, such as access tokens: no client may read their keys.
func (s *sampler) sampled(p ring.PartitionID) bool {
	return p != ring.MetaPartition && rand.Uint32()%sampling == 0
}

func (s *sampler) read(p ring.PartitionID, keys ...[]byte) {
	if !s.sampled(p) {
		return
	}
	now := s.now()
	for _, k := range keys {
		s.log.Add(k, now, 0)
	}
}

func (s *sampler) write(p ring.PartitionID, cmd []byte) {
	if !s.sampled(p) {
		return
	}
	now := s.now()
	// The state machine refuses commands that do not decode.
	_, _ = command.Inspect(cmd, func(space command.LockSpace, key []byte, _ bool) {
		if space == command.ItemSpace {
			s.log.Add(key, now, 0)
		}
	})
}

// HotKeys returns up to n keys with the most requests at this node in the last 10 s, the most first.
func (e *Executor) HotKeys(n int) []hotkeys.Key {
	keys := e.samples.log.Top(e.loop.now(), hotWindow, leastSamples, n)
	for i := range keys {
		keys[i].PerSecond *= sampling
	}
	return keys
}

// HeldLocks returns the names of up to n client locks of p that have a holder, in order, as this node's replica stands.
func (e *Executor) HeldLocks(p ring.PartitionID, n int) ([][]byte, error) {
	v := e.engine.View()
	defer v.Close()
	var names [][]byte
	start, end := layout.BucketRange(p, layout.BucketLease)
	err := v.Scan(start, end, true, func(k, _ []byte) (bool, error) {
		names = append(names, append([]byte(nil), k[layout.PrefixBytes:]...))
		return len(names) < n, nil
	})
	return names, err
}
